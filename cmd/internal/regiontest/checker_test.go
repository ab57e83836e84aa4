package regiontest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Digest stands for a set of interfaces with their addresses and hosts.
type Digest struct{ Count, Sum uint64 }

func (d Digest) with(id string, address, host netip.Addr) Digest {
	text := host.AppendTo(append(address.AppendTo(append(make([]byte, 0, 128), id...)), ' '))
	return Digest{d.Count + 1, d.Sum + xxhash.Sum64(text)}
}

// Mirror is a mirrored volume as one of its two hosts sees it.
type Mirror struct{ Instance, Host, MirrorHost string }

// HostState is what a host runs and knows. A dead host has only ID, VMs and History.
type HostState struct {
	ID      string
	Dead    bool
	VMs     []string          // whose guests execute
	VPCs    map[string]Digest // what the kernel has
	Mirrors map[string]Mirror // by volume
	History map[string][]Span
}

// State returns an error if a live host differs from its own records.
func (k *Rack) State(n int, s *HostState) error {
	ctx, h := context.Background(), k.host(n)
	*s = HostState{h.id, h.stop == nil, nil, map[string]Digest{}, map[string]Mirror{}, map[string][]Span{}}
	vms, err := h.vms.List(ctx)
	h.vms.lock()
	guarded := maps.Clone(h.vms.guarded)
	for vm, spans := range h.vms.history {
		s.History[vm] = slices.Clone(spans)
	}
	h.vms.mu.Unlock()
	for _, vm := range vms {
		if vm.State == hypervisor.StateRunning && !guarded[vm.Name] {
			s.VMs = append(s.VMs, vm.Name)
		} else if vm.State.On() && !s.Dead {
			return fmt.Errorf("the guest of %s is paused", vm.Name)
		}
	}
	if err != nil || s.Dead {
		return err
	}
	networks, _ := h.kernel.state()
	for id, n := range networks {
		var d Digest
		for _, e := range n.Interfaces {
			d = d.with(e.ID, e.Addresses[0].IP, h.address)
		}
		for _, e := range n.Remote {
			d = d.with(e.ID, e.Addresses[0].IP, e.Host)
		}
		if d.Count > 0 {
			s.VPCs[id] = d
		}
	}
	return h.compute.Records.HostView(ctx, h.id, func(v kv.View) error { return s.compare(v, guarded) })
}

// Sync returns nil once the share of a host is current.
func (k *Rack) Sync(n int, _ *bool) error {
	h := k.host(n)
	return h.compute.Records.HostView(context.Background(), h.id, func(kv.View) error { return nil })
}

// compare checks that the VMs are assigned to the host, and that those with mirrors are fenced. It adds the mirrors.
func (s *HostState) compare(v kv.View, guarded map[string]bool) error {
	for _, vm := range s.VMs {
		if _, err := v.Get(records.AssignmentRow(s.ID, vm)); err != nil {
			return fmt.Errorf("the assignment of %s: %w", vm, err)
		}
	}
	return records.Scan(v, records.VolumePrefix, func(_ []byte, d *records.Volume) error {
		if !d.Mirrored || d.Host != s.ID && d.MirrorHost != s.ID {
			return nil
		}
		s.Mirrors[d.ID] = Mirror{d.Instance, d.Host, d.MirrorHost}
		if _, runs := slices.BinarySearch(s.VMs, d.Instance); !runs {
			return nil
		}
		i, _, err := records.GetInstance(v, d.Account, d.Instance)
		if _, fenced := guarded[d.Instance]; err == nil && !(fenced && i.Fenced && d.Protected() && d.Host == s.ID) {
			err = fmt.Errorf("%s is behind the fence: %t, recorded so: %t; its volume is on %s, and in sync on %q: %t",
				i.ID, fenced, i.Fenced, d.Host, d.MirrorHost, d.InSync)
		}
		return err
	})
}

// instance is an instance as DescribeInstances shows it.
type instance struct {
	id, state  string
	interfaces []iface
}

type iface struct{ id, vpc, address string }

// parseInstances reads a response of DescribeInstances. encoding/xml would take minutes for a large region.
func parseInstances(text []byte) (all []instance) {
	var path []byte
	var i instance
	var e iface
	for {
		content, rest, ok := bytes.Cut(text, []byte("<"))
		if !ok {
			return all
		}
		var tag []byte
		if tag, text, _ = bytes.Cut(rest, []byte(">")); tag[0] != '/' {
			if tag[len(tag)-1] != '/' && tag[0] >= 'a' { // neither empty, nor the declaration or the root
				path = append(append(path, '/'), tag...)
			}
			continue
		}
		switch string(bytes.TrimPrefix(path, []byte("/reservationSet/item/instancesSet/"))) {
		case "item":
			all, i = append(all, i), instance{}
		case "item/instanceId":
			i.id = string(content)
		case "item/instanceState/name":
			i.state = string(content)
		case "item/networkInterfaceSet/item":
			i.interfaces, e = append(i.interfaces, e), iface{}
		case "item/networkInterfaceSet/item/networkInterfaceId":
			e.id = string(content)
		case "item/networkInterfaceSet/item/vpcId":
			e.vpc = string(content)
		case "item/networkInterfaceSet/item/privateIpAddress":
			e.address = string(content)
		}
		path = path[:max(0, bytes.LastIndexByte(path, '/'))]
	}
}

// errIllegal marks a finding that waiting cannot repair.
var errIllegal = errors.New("illegal")

// census is what all hosts run and know.
type census struct {
	mu      sync.Mutex
	hosts   []HostState    // only ID, Dead and VPCs
	hostOf  map[uint64]int // by the hash of a VM's name
	mirrors map[Mirror]int // how many hosts have each
	known   int            // interfaces, summed over the hosts

	// What the store says.
	running int
	vpcs    map[string]Digest
	members []map[string]bool // the VPCs of each host
}

// survey asks all hosts, and returns an error if a guest executes on two of them, or ever has.
func (r *region) survey() (*census, error) {
	c := &census{
		hosts: make([]HostState, r.size), hostOf: map[uint64]int{}, mirrors: map[Mirror]int{},
		vpcs: map[string]Digest{}, members: make([]map[string]bool, r.size),
	}
	history := map[string][]Span{}
	err := inParallel(r.size, func(n int) error {
		var s HostState
		if err := r.racks[n%len(r.racks)].Call("Rack.State", n, &s); err != nil {
			return fmt.Errorf("the host %s: %w", addressOf(n), err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.hosts[n], c.members[n] = HostState{ID: s.ID, Dead: s.Dead, VPCs: s.VPCs}, map[string]bool{}
		for _, vm := range s.VMs {
			if other, twice := c.hostOf[xxhash.Sum64String(vm)]; twice {
				return fmt.Errorf("%s runs on %s and on %s", vm, addressOf(other), addressOf(n))
			}
			c.hostOf[xxhash.Sum64String(vm)] = n
		}
		for _, m := range s.Mirrors {
			c.mirrors[m]++
		}
		for _, d := range s.VPCs {
			c.known += int(d.Count)
		}
		for vm, spans := range s.History {
			history[vm] = append(history[vm], spans...)
		}
		return nil
	})
	for vm, spans := range history {
		slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
		for n, later := range spans[1:] {
			if later.From < spans[n].Until {
				err = fmt.Errorf("%s has run twice at a time: %v", vm, spans)
			}
		}
	}
	return c, err
}

// stranded has the numbers of two dead hosts: those of an instance and of its mirror.
type stranded struct{ host, mirror int }

// addAccount adds what the store has of an account. paused has the guests that rightly do not execute.
func (c *census) addAccount(instances []instance, paused map[string]stranded) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	given := map[iface]bool{}
	for _, i := range instances {
		if i.state == "terminated" || i.state == "stopped" {
			continue
		}
		on, found := c.hostOf[xxhash.Sum64String(i.id)]
		c.running++
		switch at, waits := paused[i.id]; {
		case waits && !found && i.state == "running":
			on = at.host
		case waits && !found && i.state == "pending": // it was recovered before its mirror's host was known to be lost
			on = at.mirror
		case !found || i.state != "running":
			return fmt.Errorf("%s is %s, and its guest executes: %t", i.id, i.state, found)
		}
		for _, e := range i.interfaces {
			if given[iface{"", e.vpc, e.address}] {
				return fmt.Errorf("%w: %s was given out twice in %s", errIllegal, e.address, e.vpc)
			}
			given[iface{"", e.vpc, e.address}], c.members[on][e.vpc] = true, true
			c.vpcs[e.vpc] = c.vpcs[e.vpc].with(e.id, netip.MustParseAddr(e.address), addressOf(on))
		}
	}
	return nil
}

// check returns an error unless the store has a number of running instances and no address twice in a VPC; exactly
// their guests execute, each on its own host; each mirror is in sync on a second live host; and each live host knows
// exactly the interfaces of its VPCs, with their addresses and hosts. The census is valid even with an error.
func (r *region) check(count int, paused map[string]stranded) (*census, error) {
	c, err := r.survey()
	if err != nil {
		return c, err
	}
	if len(c.hostOf) != count-len(paused) {
		return c, fmt.Errorf("%d guests execute, want %d", len(c.hostOf), count-len(paused))
	}
	for m, hosts := range c.mirrors {
		if hosts != 2 {
			return c, fmt.Errorf("%d live hosts have the mirrored volume %+v, want 2", hosts, m)
		}
	}
	if err := inParallel(len(r.accounts), func(n int) error {
		defer r.accounts[n].disconnect()
		body, err := r.accounts[n].call("DescribeInstances", "")
		return cmp.Or(err, c.addAccount(parseInstances(body), paused))
	}); err != nil {
		return c, err
	}
	if c.running != count {
		return c, fmt.Errorf("%d instances are running, want %d", c.running, count)
	}
	for n, h := range c.hosts {
		want := map[string]Digest{}
		for vpc := range c.members[n] {
			want[vpc] = c.vpcs[vpc]
		}
		if !h.Dead && !maps.Equal(h.VPCs, want) {
			return c, fmt.Errorf("the host %s has the interfaces\n%v\nwant\n%v", addressOf(n), h.VPCs, want)
		}
	}
	return c, nil
}

// settle repeats check until the hosts have caught up.
func (r *region) settle(count int, paused map[string]stranded) (c *census, err error) {
	_ = poll(func() error {
		if c, err = r.check(count, paused); errors.Is(err, errIllegal) {
			return nil
		}
		return err
	})
	return c, err
}

func (r *region) awaitConsistent(count int) *census {
	r.t.Helper()
	c, err := r.settle(count, nil)
	if err != nil {
		r.t.Fatalf("the hosts do not agree with the store: %v", err)
	}
	return c
}
