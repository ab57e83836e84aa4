//go:build system

package netfw_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// connectionPath is a destination address and the namespace from which it is dialled.
type connectionPath struct {
	from *link.Namespace
	addr string
}

// closed checks, concurrently, that no connection can be opened on any of the paths.
func closed(t *testing.T, ways ...connectionPath) {
	var all sync.WaitGroup
	for _, w := range ways {
		all.Go(func() {
			if _, ok := reachesFrom(w.from, w.addr); ok {
				t.Errorf("%s reaches %s", w.from.Name, w.addr)
			}
		})
	}
	all.Wait()
}

// An ACL decides the same for guests on its own host and on others.
// https://docs.aws.amazon.com/vpc/latest/userguide/vpc-network-acls.html
func TestACLsAcrossHosts(t *testing.T) {
	r := newRegion(t, Call{Masquerade: true})
	web, mate := r.guest(0, "vpc-1", "10.2.0.10", "203.0.113.5", "sg-1"), r.guest(1, "vpc-1", "10.2.0.11", "", "sg-1")
	near, far := r.guest(0, "vpc-1", "10.1.0.10", "", "sg-1"), r.guest(2, "vpc-1", "10.1.0.11", "", "sg-1")
	ends := connection(t, far.ns, web.ns, web.ip(), 90)
	acl := netfw.ACL{
		Ingress: []netfw.ACLEntry{
			{Rule: cidr(netfw.TCP, 81, 81, "10.1.0.0/24")}, {Rule: cidr(netfw.TCP, 80, 81, "0.0.0.0/0"), Allow: true},
		},
		Egress: []netfw.ACLEntry{{Rule: cidr(netfw.TCP, 1024, 65535, "0.0.0.0/0"), Allow: true}},
	}
	r.acls = map[string]netfw.ACL{"subnet-2": acl}
	r.apply()
	seenAs(t, near.ns, "10.2.0.10:80", near.ip())
	seenAs(t, far.ns, "10.2.0.10:80", far.ip())
	seenAs(t, r.lan, "203.0.113.5:81", farAddr)
	closed(t, connectionPath{near.ns, "10.2.0.10:81"}, connectionPath{far.ns, "10.2.0.10:81"},
		connectionPath{web.ns, "10.1.0.10:80"}, connectionPath{web.ns, "10.1.0.11:80"})
	if carry(ends[0], ends[1], []byte("x"), 50*time.Millisecond) == nil {
		t.Error("an open connection passes")
	}

	// Replies need an ACL entry. Traffic within the subnet and to the resolver needs none.
	r.acls["subnet-2"] = netfw.ACL{Ingress: acl.Ingress}
	web.host.kill()
	web.host.start()
	r.apply()
	closed(t, connectionPath{near.ns, "10.2.0.10:80"}, connectionPath{far.ns, "10.2.0.10:80"},
		connectionPath{r.lan, "203.0.113.5:80"})
	seenAs(t, mate.ns, "10.2.0.10:81", mate.ip())
	if output := in(t, web.ns, "busybox", "nslookup", "-type=a", "ip-10-1-0-11.internal",
		"10.1.0.2"); !strings.Contains(output, far.ip()) {
		t.Errorf("DNS: %s", output)
	}

	r.acls = nil
	web.host.kill()
	web.host.start()
	r.apply()
	for _, g := range []*clusterGuest{web, mate} {
		seenAs(t, far.ns, g.ip()+":81", far.ip())
		if left := g.host.inside("vpc-1", "nft list ruleset"); strings.Contains(left, "ao_") {
			t.Errorf("left:\n%s", left)
		}
	}
}
