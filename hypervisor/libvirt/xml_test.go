package libvirt

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestDomainHasTheRequestedTopology(t *testing.T) {
	for _, accel := range []hypervisor.Accel{hypervisor.AccelKVM, hypervisor.AccelTCG} {
		d := new(Driver)
		d.host.accel = accel
		domain := testutil.MustGet(d.domainXML(&hypervisor.Spec{Name: "vm", VCPUs: 6, ThreadsPerCore: 2}))(t)
		const want = `<topology sockets="1" cores="3" threads="2">`
		if got := testutil.MustGet(domain.Marshal())(t); !strings.Contains(got, want) {
			t.Errorf("with %s, the domain lacks %s:\n%s", accel, want, got)
		}
	}
}

func TestBoardHasTheAssetTag(t *testing.T) {
	boards := smbios(&hypervisor.Spec{Identity: hypervisor.Identity{Asset: "i-1"}}).BaseBoard
	if len(boards) != 1 || boards[0].Entry[0].Name != "asset" || boards[0].Entry[0].Value != "i-1" {
		t.Errorf("the boards are %+v, want one with the asset tag i-1", boards)
	}
}
