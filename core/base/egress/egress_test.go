package egress

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestAddressesAreRestricted(t *testing.T) {
	g := Guard{Allowed: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}}
	for want, hosts := range map[bool]string{
		true: "203.0.113.7 2001:db8::1 10.1.2.3 ::ffff:10.1.2.3",
		false: "10.2.0.1 172.16.0.1 192.168.0.1 100.65.0.1 127.0.0.2 169.254.169.254 0.0.0.0 0.1.2.3 :: " +
			"::1 fd00::1 fe80::1%lo fec0::1%lo " +
			"::ffff:192.168.0.1 64:ff9b::a00:1 2002:a00:1::",
	} {
		for host := range strings.FieldsSeq(hosts) {
			if err := g.Check(netip.MustParseAddr(host)); (err == nil) != want {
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
