package cli

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/diskspace"
	"github.com/aureole-cloud/aureole/netfw/link"
)

func TestDoctorJudgesDisks(t *testing.T) {
	for _, tc := range []struct {
		free int64
		kind uint32
		want string
	}{
		{200 << 20, unix.EXT4_SUPER_MAGIC, problem}, {1 << 30, unix.EXT4_SUPER_MAGIC, warning},
		{50 << 30, unix.TMPFS_MAGIC, warning}, {50 << 30, unix.NFS_SUPER_MAGIC, warning},
		{50 << 30, unix.EXT4_SUPER_MAGIC, passed},
	} {
		f := judgeDisk("/data", diskspace.Space{Free: tc.free, Size: 100 << 30}, tc.kind)
		if f.Result != tc.want || (f.Fix == "") != (tc.want == passed) {
			t.Errorf("%d bytes free on type %#x: %+v, want %s, with a fix unless ok", tc.free, tc.kind, f, tc.want)
		}
	}
}

func TestDoctorFindsAFirewallThatDropsForwardedPackets(t *testing.T) {
	const chains = `table ip filter {
	chain INPUT {
		type filter hook input priority filter; policy drop;
	}
	chain FORWARD {
		type filter hook forward priority filter; policy POLICY;
	}
}
`
	if f := judgeFirewall(strings.Replace(chains, "POLICY", "accept", 1), "au"); f.Result != passed {
		t.Errorf("with the policy accept: %+v, want it to pass", f)
	}
	f := judgeFirewall(strings.Replace(chains, "POLICY", "drop", 1), "xy")
	if f.Result != warning || !strings.Contains(f.What, `"ip filter"`) || !strings.Contains(f.Fix, "xyu+") {
		t.Errorf("with the policy drop: %+v, want a warning that names the table and the uplinks", f)
	}
}

func TestDoctorSaysWhoReachesPublicAddresses(t *testing.T) {
	host := &link.Topology{Routers: []netip.Addr{netip.MustParseAddr("192.168.1.1")},
		Subnets: []link.Subnet{{Prefix: netip.MustParsePrefix("192.168.1.0/24"), Card: "eth1"}}}
	for pool, want := range map[string]string{
		"192.168.1.0/27": "include 192.168.1.1", "192.168.1.192/27": "of eth1", "100.65.0.0/16": "on no LAN",
	} {
		if f := judgePool(config.Config{PublicAddresses: []string{pool}}, host); !strings.Contains(f.What, want) {
			t.Errorf("the pool %s: %+v, want %q", pool, f, want)
		}
	}
}
