package hosting

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

func TestRelaysAreSpreadAndSeldomMove(t *testing.T) {
	pool := network.Pool{netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("fd00::/40"),
		netip.MustParsePrefix("192.0.2.64/26")}
	hosts := make([]records.Host, 300)
	for n := range hosts {
		hosts[n] = records.Host{ID: fmt.Sprint(n), State: records.HostUp, Address: "10.0.0.1", CanRelay: true}
	}
	hosts[0].NoIPv6, hosts[1].LANs = true, []string{"192.0.2.0/24"}
	choose := func(hosts []records.Host, old map[netip.Prefix]string) map[netip.Prefix]string {
		c := relayCandidates{lans: map[netip.Prefix]bool{}}
		for _, h := range hosts {
			c.add(&h)
		}
		return c.choose(pool, old)
	}
	relays, busy := choose(hosts, choose(hosts[:2], nil)), map[string]bool{}
	for block, host := range relays {
		busy[fmt.Sprint(host, block.Addr().Is6())] = true
		if block.Overlaps(pool[2]) || host == "0" && block.Addr().Is6() {
			t.Errorf("host %s relays %s", host, block)
		}
	}
	if len(relays) != 512 || len(busy) != 512 || relays[netip.MustParsePrefix("100.127.192.0/18")] == "" {
		t.Fatalf("the relays are %v, want a host for each of 256 blocks of each family", relays)
	}
	hosts[7].State = records.HostLost
	for block, host := range choose(hosts, relays) {
		if (host != relays[block]) != (relays[block] == "7") {
			t.Errorf("after the loss of host 7, %s has the relay %s, before it had %s", block, host, relays[block])
		}
	}
	hosts[1].State = records.HostLost
	if got := choose(hosts[1:2], relays); !maps.Equal(got, relays) {
		t.Errorf("without a host that is up the relays are %v, want no change", got)
	}
}
