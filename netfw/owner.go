//go:build linux

package netfw

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// All objects with a prefix belong to one server. While that server runs, it holds a lock on the prefix. While it is
// down, its namespaces show the owner, and their guests keep the prefix taken. Without a server and without a running
// guest, the objects are leftovers for whoever takes the prefix next.

// ownerMark returns the alias of the loopback interface in the namespaces of this Host.
func (h *Host) ownerMark() string { return alias(h.cfg.Prefix, "of", "server:"+h.cfg.Owner) }

// claim locks the prefix, unless it belongs to another server.
func (h *Host) claim() (err error) {
	const advice = "give each server of a host its own --host-prefix"
	// The name of an abstract socket is unique in the host's network namespace, and is free when its process ends.
	h.lock, err = net.ListenPacket("unixgram", "@aureole/prefix/"+h.cfg.Prefix)
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("%w: a running server uses the prefix %q; %s", ErrForeign, h.cfg.Prefix, advice)
	}
	if err != nil {
		return fmt.Errorf("lock the prefix: %w", err)
	}
	names, err := link.Namespaces(h.cfg.Prefix + "-")
	for _, name := range names {
		var owner string
		if owner, err = h.otherOwner(name); err == nil && owner != "" {
			err = fmt.Errorf("%w: guests of %s run in the namespace %s; start the server on their data directory, "+
				"or %s",
				ErrForeign, owner, name, advice)
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		return errors.Join(err, h.lock.Close())
	}
	return nil
}

// otherOwner identifies the server whose guests run in a namespace. It returns an empty string if there are no guests,
// or if they are this server's.
func (h *Host) otherOwner(name string) (string, error) {
	ns, err := link.OpenNamespace(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer ns.Close()
	links, err := link.Links(ns)
	if err != nil || !slices.ContainsFunc(links, func(l netlink.Link) bool {
		// The links of load balancers and NAT gateways have the names of taps too, and always a carrier.
		return l.Type() == "tuntap" && strings.HasPrefix(l.Attrs().Name, h.cfg.Prefix+"t") && carrier(l)
	}) {
		return "", err
	}
	switch mark, err := ns.Mark(); {
	// Older versions left no mark. Assume that such guests are this server's if it has any running.
	case err != nil, mark == h.ownerMark(), mark == "" && h.cfg.HasGuests:
		return "", err
	case mark == "":
		return "a server of an older version", nil
	default:
		return "the server " + mark[strings.LastIndexByte(mark, ':')+1:], nil
	}
}
