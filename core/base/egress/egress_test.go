package egress

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestAddressesAreRestricted(t *testing.T) {
	g := Guard{Allowed: []Rule{{Range: netip.MustParsePrefix("10.1.0.0/16")}}}
	for want, hosts := range map[bool]string{
		true: "203.0.113.7 2001:db8::1 10.1.2.3 ::ffff:10.1.2.3",
		false: "10.2.0.1 172.16.0.1 192.168.0.1 100.65.0.1 127.0.0.2 169.254.169.254 0.0.0.0 0.1.2.3 :: " +
			"::1 fd00::1 fe80::1%lo fec0::1%lo " +
			"::ffff:192.168.0.1 64:ff9b::a00:1 2002:a00:1:: 2001:0:a00:1::f5ff:fffe",
	} {
		for host := range strings.FieldsSeq(hosts) {
			if err := g.Check(netip.AddrPortFrom(netip.MustParseAddr(host), 80)); (err == nil) != want {
				t.Errorf("Check(%s) = %v, want allowed = %v", host, err, want)
			}
		}
	}
}

func TestNameIsCheckedByTheAddressThatIsDialed(t *testing.T) {
	if _, err := (Guard{}).DialContext(t.Context(), "tcp", "localhost:1"); !errors.Is(err, ErrRefused) {
		t.Errorf("dialing localhost: %v, want ErrRefused", err)
	}
}

func TestMisspelledRestrictionsAreRejected(t *testing.T) {
	for _, rest := range []string{";", ";ports=1", ";port=0", ";port=65536", ";purpose=all", ";account=1", " port=1"} {
		if r, err := ParseRule("10.0.0.0/8" + rest); err == nil {
			t.Errorf("%q is read as %v, want an error", rest, r)
		}
	}
}
