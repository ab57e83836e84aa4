package cli

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/netfw/hostfw"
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
		f := diagnoseDisk("/data", diskspace.Space{Free: tc.free, Size: 100 << 30}, tc.kind)
		if f.Result != tc.want || (f.Fix == "") != (tc.want == passed) {
			t.Errorf("%d bytes free on type %#x: %+v, want %s, with a fix unless ok", tc.free, tc.kind, f, tc.want)
		}
	}
}

func TestDoctorJudgesWhetherPacketsPass(t *testing.T) {
	out, ufw := []link.Way{{}}, []hostfw.Program{hostfw.UFW}
	for _, tc := range []struct {
		mode         string
		serving      bool
		active       []hostfw.Program
		blocked      []link.Way
		result, says string
	}{
		{"open", true, ufw, nil, passed, "beside ufw"},
		{"open", false, ufw, out, warning, "Start the server"},
		{"open", true, ufw, out, problem, "see its log"},
		{"check", false, ufw, out, problem, "--host-firewall open"},
		{"open", false, nil, out, problem, `iifname "xyu*" accept`},
	} {
		f := diagnoseForwarding(config.Config{HostPrefix: "xy", HostFirewall: tc.mode}, tc.serving, tc.active,
			tc.blocked)
		if f.Result != tc.result || !strings.Contains(f.What+f.Fix, tc.says) {
			t.Errorf("%+v: %+v", tc, f)
		}
	}
}

func TestDoctorSaysWhoReachesPublicAddresses(t *testing.T) {
	host := &link.Topology{Routers: []netip.Addr{netip.MustParseAddr("192.168.1.1")},
		Subnets: []link.Subnet{{Prefix: netip.MustParsePrefix("192.168.1.0/24"), Interface: "eth1"}}}
	for pool, want := range map[string]string{
		"192.168.1.0/27": "include 192.168.1.1", "192.168.1.192/27": "of eth1", "100.65.0.0/16": "not on a LAN",
	} {
		if f := diagnosePool(config.Config{PublicAddresses: []string{pool}}, host); !strings.Contains(f.What, want) {
			t.Errorf("the pool %s: %+v, want %q", pool, f, want)
		}
	}
}
