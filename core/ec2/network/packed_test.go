package network

import (
	"bytes"
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestUnusualInterfacesAreReadAsStored(t *testing.T) {
	usual, set := launch(t, open(t), InterfaceSpec{}), newInterfaceSet()
	for name, change := range map[string]func(*Interface){
		"usual":          func(*Interface) {},
		"short id":       func(n *Interface) { n.ID = "eni-12345678" },
		"upper case":     func(n *Interface) { n.ID = "eni-0ABCDEF0123456789" },
		"short instance": func(n *Interface) { n.Attachment.Instance = "i-1" },
		"detached":       func(n *Interface) { n.Attachment = nil },
		"no time":        func(n *Interface) { n.Created = time.Time{} },
		"other MAC":      func(n *Interface) { n.MAC = "0A-00-00-00-00-01" },
		"no address":     func(n *Interface) { n.Addresses = nil },
		"group twice":    func(n *Interface) { n.Groups = append(n.Groups, n.Groups...) },
		"IPv6":           func(n *Interface) { n.IPv6 = []netip.Addr{netip.MustParseAddr("fd00::5")} },
	} {
		want := usual.edit()
		want.ID = ids.New(ids.NetworkInterface)
		change(want)
		testutil.Must(t, set.put(want.ID, schema.Encode(want), 7))
		if got := set.lookup(want.ID); got.rev != 7 || !bytes.Equal(schema.Encode(got.v), schema.Encode(want)) {
			t.Errorf("%s: read %+v at revision %d, want %+v at 7", name, got.v, got.rev, want)
		}
	}
	if n := len(set.ofInstance(usual.Attachment.Instance)); n != 8 || len(set.ofInstance("i-1")) != 1 {
		t.Errorf("the instances have %d and %d interfaces, want 8 and 1", n, len(set.ofInstance("i-1")))
	}
	for page := set.after(alice, "", 3); len(page) > 0; page = set.after(alice, page[len(page)-1].ID, 3) {
		for _, n := range page {
			set.remove(n.ID)
		}
	}
	if len(set.byID)+len(set.byInstance)+len(set.byContent)+len(set.inGroup)+len(set.routed)+len(set.ipv6) > 0 {
		t.Errorf("after all pages were removed, the set has %+v, want nothing", set)
	}
}

// BenchmarkOpen measures the start of a node, and its memory, with 500 accounts of two VPCs and 100 interfaces.
func BenchmarkOpen(b *testing.B) {
	const accounts, each = 500, 100
	s, ctx, block := open(b), b.Context(), netip.MustParsePrefix("10.0.0.0/16")
	for k := range accounts {
		account := fmt.Sprintf("%012d", k)
		v := testutil.MustGet(s.CreateVPC(ctx, account, VPCSpec{CIDR: block}))(b)
		sub := testutil.MustGet(s.CreateSubnet(ctx, account, SubnetSpec{VPC: v.ID, CIDR: block}))(b)
		testutil.Must(b, s.inTx(ctx, account, func(tx *Tx) (err error) {
			for n := 0; n < each && err == nil; n++ {
				_, err = tx.CreateInterface(
					InterfaceSpec{Subnet: sub.ID, Attach: &Attach{Instance: ids.New(ids.Instance)}})
			}
			return err
		}))
	}
	b.Run("all interfaces", func(b *testing.B) { benchmarkOpen(b, s.conf, accounts*each) })
	c := s.conf
	c.CachedRecords, c.Replica = each, s.store
	b.Run("on demand", func(b *testing.B) { benchmarkOpen(b, c, accounts*each) })
	b.Run("first call of an account", func(b *testing.B) {
		for cold, k := openWith(b, c), 0; b.Loop(); k++ {
			testutil.Must(b, cold.Ensure(ctx, fmt.Sprintf("%012d", k%accounts)))
		}
	})
}

func benchmarkOpen(b *testing.B, c Config, interfaces float64) {
	var last *Service
	for b.Loop() {
		last = testutil.MustGet(Open(b.Context(), c))(b)
		last.Close()
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties pools
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	with := heap()
	last.mu.state = nil
	b.ReportMetric((with-heap())/interfaces, "live-B/interface")
}
