package config

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// HostService is a port of this host that instances may reach.
type HostService struct {
	UDP bool
	At  netip.AddrPort // the unspecified address means all addresses of the machine
}

// ParseHostService parses [ADDRESS:]PORT[/tcp|/udp].
func ParseHostService(s string) (HostService, error) {
	at, proto, _ := strings.Cut(s, "/")
	h := HostService{UDP: proto == "udp"}
	bad := fmt.Errorf("%q is not a port such as 3142, 123/udp or 192.0.2.1:3142", s)
	if strings.Contains(s, "/") && proto != "udp" && proto != "tcp" {
		return h, bad
	}
	if !strings.Contains(at, ":") {
		at = "0.0.0.0:" + at
	}
	var err error
	// The last test rejects a port with leading zeros.
	if h.At, err = netip.ParseAddrPort(at); err != nil || h.At.Port() == 0 ||
		strconv.Itoa(int(h.At.Port())) != at[strings.LastIndexByte(at, ':')+1:] {
		return h, bad
	}
	return h, nil
}
