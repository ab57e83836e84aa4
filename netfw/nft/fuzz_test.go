package nft

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables/userdata"
)

func FuzzComment(f *testing.F) {
	f.Add(userdata.AppendString(nil, userdata.TypeComment, "text"))
	f.Add([]byte{0, 200, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		if c := comment(b); len(c) > len(b) {
			t.Errorf("%q out of %q", c, b)
		}
		_, _, _ = parseRule(b)
	})
}

// Merged rules allow exactly what the separate rules allowed.
func FuzzMerge(f *testing.F) {
	f.Add([]byte{0, 80, 0, 90, 10, 1, 2, 3, 8, 0, 91, 0, 95, 10, 0, 0, 0, 24}, uint16(85), uint32(0x0a010203))
	f.Fuzz(func(t *testing.T, b []byte, port uint16, peer uint32) {
		var rules []Rule
		for ; len(b) >= 9 && len(rules) < 40; b = b[9:] {
			from, to := int(b[0])<<8|int(b[1]), int(b[2])<<8|int(b[3])
			if from > to {
				from, to = to, from
			}
			rules = append(rules, Rule{
				Protocol: TCP, From: from, To: to,
				CIDR: netip.PrefixFrom(netip.AddrFrom4([4]byte(b[4:8])), int(b[8])%33),
			})
		}
		a := netip.AddrFrom4([4]byte{byte(peer >> 24), byte(peer >> 16), byte(peer >> 8), byte(peer)})
		want := slices.ContainsFunc(rules, func(r Rule) bool {
			return r.From <= int(port) && int(port) <= r.To && r.CIDR.Masked().Contains(a)
		})
		key := string([]byte{byte(port >> 8), byte(port)})
		got := false
		for _, r := range compileRules(rules, true) {
			got = got || allows(t, r, string(a.AsSlice()), key)
		}
		if got != want {
			t.Errorf("%v: %s port %d is %v", rules, a, port, got)
		}
	})
}
