package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// A new address is announced several times: a message may be lost, and the previous host may still reply for a moment.
const (
	announcements    = 5
	announceInterval = 250 * time.Millisecond
)

// MovedFunc reports whether an address may have moved to another host. claimed is when another host last announced it,
// or zero if none has since this host did.
type MovedFunc func(addr netip.Addr, claimed time.Time) bool

// Announcer advertises a set of addresses as belonging to this host, by ARP (RFC 826, RFC 5227) and neighbour
// discovery. The process replies, not the kernel, so that a host whose process is dead does not claim addresses that
// have moved. It is safe for concurrent use.
type Announcer struct {
	mayHaveMoved MovedFunc
	done         context.Context
	stop         context.CancelFunc
	work         sync.WaitGroup

	mu      sync.Mutex
	sockets map[socketKey]announceSocket
	held    map[netip.Addr]int       // link indexes
	claimed map[netip.Addr]time.Time // when each held address was claimed; see MovedFunc
}

type socketKey struct {
	index int
	ipv6  bool
}

// NewAnnouncer returns an Announcer without addresses. It does not reply for an address while mayHaveMoved returns
// true. The caller closes it.
func NewAnnouncer(ctx context.Context, mayHaveMoved MovedFunc) *Announcer {
	a := &Announcer{mayHaveMoved: mayHaveMoved, sockets: map[socketKey]announceSocket{},
		held: map[netip.Addr]int{}, claimed: map[netip.Addr]time.Time{}}
	a.done, a.stop = context.WithCancel(context.WithoutCancel(ctx))
	return a
}

// Hold makes the Announcer reply for exactly the given addresses and delegated prefixes (each represented by its
// constraint.PrefixKey), on the links with the given indexes, and announces the new ones.
func (a *Announcer) Hold(want map[netip.Addr]int) (failed error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.held, func(addr netip.Addr, index int) bool { return want[addr] != index })
	// Link indexes start at 1, so 0 means that the address is absent.
	maps.DeleteFunc(a.claimed, func(addr netip.Addr, _ time.Time) bool { return want[addr] == 0 })
	var fresh []netip.Addr
	for addr, index := range want {
		if a.held[addr] != 0 || a.done.Err() != nil {
			continue
		}
		if err := a.listen(socketKey{index, addr.Is6()}); err != nil {
			failed = fmt.Errorf("announce %s: %w", addr, err)
		} else {
			a.held[addr] = index
			if a.claimed[addr].IsZero() { // changing links must not take an address back from another host
				fresh = append(fresh, addr)
			}
		}
	}
	if len(fresh) > 0 {
		a.work.Go(func() { a.announce(fresh) })
	}
	return failed
}

// listen opens a socket, unless it is open or the link is not Ethernet. The caller holds the lock.
func (a *Announcer) listen(k socketKey) error {
	if a.sockets[k] != nil {
		return nil
	}
	l, err := net.InterfaceByIndex(k.index)
	if err != nil || len(l.HardwareAddr) != 6 {
		return err
	}
	listen := listenARP
	if k.ipv6 {
		listen = listenDiscovery
	}
	s, err := listen(l)
	if err != nil {
		return fmt.Errorf("packet socket on %s, which needs CAP_NET_RAW: %w", l.Name, err)
	}
	a.sockets[k] = s
	a.work.Go(func() { a.serve(s, k.index) })
	return nil
}

// claim clears another host's claim on an address, and returns the socket to announce it on, or nil.
func (a *Announcer) claim(addr netip.Addr) announceSocket {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.claimed, addr)
	return a.sockets[socketKey{a.held[addr], addr.Is6()}]
}

// serve replies to requests for held addresses on one link, and records when another host announces one of them.
func (a *Announcer) serve(s announceSocket, index int) {
	for a.done.Err() == nil {
		addr, reply := s.read(a.done)
		a.mu.Lock()
		// The address is not held itself, but may lie in a delegated prefix that is.
		if a.held[addr] == 0 {
			addr = constraint.PrefixKey(addr)
		}
		held, claimed := a.held[addr] == index, a.claimed[addr]
		// A nil reply means that the message was another host's announcement.
		if held && reply == nil {
			a.claimed[addr] = time.Now()
		}
		a.mu.Unlock()
		if held && reply != nil && !a.mayHaveMoved(addr, claimed) {
			reply()
		}
	}
}

func (a *Announcer) announce(addrs []netip.Addr) {
	for range announcements {
		for _, addr := range addrs {
			if s := a.claim(addr); s != nil {
				s.announce(addr)
			}
		}
		select {
		case <-a.done.Done():
			return
		case <-time.After(announceInterval):
		}
	}
}

// Close stops replying.
func (a *Announcer) Close() error {
	a.stop()
	var err error
	a.mu.Lock()
	for _, c := range a.sockets {
		err = errors.Join(err, c.Close())
	}
	a.mu.Unlock()
	a.work.Wait()
	return err
}
