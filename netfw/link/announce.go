package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/arp"
	"github.com/vishvananda/netlink"
)

// A new address is announced several times: a message may be lost, and the former host may still reply for a moment.
const (
	announcements    = 5
	announceInterval = 250 * time.Millisecond
)

// MovedFunc reports whether an address may have moved to another host. claimed is when another host last announced it,
// or zero if none has since this host did.
type MovedFunc func(addr netip.Addr, claimed time.Time) bool

// Announcer attracts the packets for some addresses to this host, by ARP (RFC 826, RFC 5227). The process replies, not
// the kernel, so that a host whose process is dead does not claim addresses that have moved. It is safe for concurrent
// use.
type Announcer struct {
	fallback     int // index of the link for addresses that are in no subnet of the host
	mayHaveMoved MovedFunc
	done         context.Context
	stop         context.CancelFunc
	work         sync.WaitGroup

	mu      sync.Mutex
	clients map[int]*arp.Client        // by link index
	held    map[netip.Addr]*arp.Client // nil for an address on a link without ARP
	claimed map[netip.Addr]time.Time   // of held addresses; see MovedFunc
}

// NewAnnouncer returns an Announcer without addresses. It announces each address on the link whose subnet contains it,
// or else on the link with the index fallback. It does not reply for an address while mayHaveMoved returns true. The
// caller closes it.
func NewAnnouncer(ctx context.Context, fallback int, mayHaveMoved MovedFunc) *Announcer {
	a := &Announcer{fallback: fallback, mayHaveMoved: mayHaveMoved, clients: map[int]*arp.Client{},
		held:    map[netip.Addr]*arp.Client{},
		claimed: map[netip.Addr]time.Time{}}
	a.done, a.stop = context.WithCancel(context.WithoutCancel(ctx))
	return a
}

// Hold makes the Announcer reply for exactly the given addresses, and announces the new ones.
func (a *Announcer) Hold(want map[netip.Addr]bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.held, func(addr netip.Addr, _ *arp.Client) bool { return !want[addr] })
	maps.DeleteFunc(a.claimed, func(addr netip.Addr, _ time.Time) bool { return !want[addr] })
	var fresh []netip.Addr
	for addr := range want {
		if _, ok := a.held[addr]; !ok {
			fresh = append(fresh, addr)
		}
	}
	if len(fresh) == 0 || a.done.Err() != nil {
		return nil
	}
	subnets, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("addresses of the host: %w", err)
	}
	a.work.Go(func() { a.announce(fresh) }) // begins when the lock is free
	for _, addr := range fresh {
		index := a.fallback
		if k := slices.IndexFunc(subnets, func(s netlink.Addr) bool { return s.Contains(ip(addr)) }); k >= 0 {
			index = subnets[k].LinkIndex
		}
		c, err := a.client(index)
		if err != nil {
			return fmt.Errorf("announce %s: %w", addr, err)
		}
		a.held[addr] = c
	}
	return nil
}

// client returns the socket on a link, or nil if the link is no Ethernet. The caller holds the lock.
func (a *Announcer) client(index int) (*arp.Client, error) {
	if c, ok := a.clients[index]; ok {
		return c, nil
	}
	l, err := net.InterfaceByIndex(index)
	if err != nil || len(l.HardwareAddr) != 6 {
		return nil, err
	}
	c, err := arp.Dial(l)
	if err != nil {
		return nil, fmt.Errorf("ARP socket on %s, which needs CAP_NET_RAW: %w", l.Name, err)
	}
	a.clients[index] = c
	a.work.Go(func() { a.serve(c) })
	return c, nil
}

// claim returns the socket on which an address is to be announced, or nil.
func (a *Announcer) claim(addr netip.Addr) *arp.Client {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.claimed, addr)
	return a.held[addr]
}

// observe records the announcement of a held address by another host, and reports whether the message is a request for
// a held address.
func (a *Announcer) observe(c *arp.Client, p *arp.Packet) (isRequest bool, claimed time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.Operation != arp.OperationRequest || a.held[p.TargetIP] != c {
		return false, claimed
	}
	if isRequest = p.SenderIP != p.TargetIP; !isRequest && !bytes.Equal(p.SenderHardwareAddr, c.HardwareAddr()) {
		a.claimed[p.TargetIP] = time.Now()
	}
	return isRequest, a.claimed[p.TargetIP]
}

func (a *Announcer) serve(c *arp.Client) {
	for a.done.Err() == nil {
		p, _, err := c.Read()
		if err != nil { // a malformed message, or a link that went down. The next read waits again.
			continue
		}
		if isRequest, claimed := a.observe(c, p); isRequest && !a.mayHaveMoved(p.TargetIP, claimed) {
			_ = c.Reply(p, c.HardwareAddr(), p.TargetIP) // after a failure, the peer repeats its request
		}
	}
}

func (a *Announcer) announce(addrs []netip.Addr) {
	all := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	for range announcements {
		for _, addr := range addrs {
			c := a.claim(addr)
			if c == nil {
				continue
			}
			if p, err := arp.NewPacket(arp.OperationRequest, c.HardwareAddr(), addr, make(net.HardwareAddr, 6),
				addr); err == nil {
				_ = c.WriteTo(p, all) // a failure is treated like a lost packet
			}
		}
		select {
		case <-a.done.Done():
			return
		case <-time.After(announceInterval):
		}
	}
}

// Close stops replying to ARP requests.
func (a *Announcer) Close() error {
	a.stop()
	var err error
	a.mu.Lock()
	for _, c := range a.clients {
		err = errors.Join(err, c.Close())
	}
	a.mu.Unlock()
	a.work.Wait()
	return err
}
