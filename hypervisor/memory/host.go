package memory

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Host holds the VMs of one simulated host.
type Host struct {
	dir string // state directory; empty if VMs are not persisted

	mu       sync.Mutex
	vms      map[string]*vm
	watchers map[*watcher]bool
	listed   map[string][]hypervisor.VM // keyed by owner: the result of List, until a VM changes
}

// vm is the record of a VM. A record in Host.vms is never changed, only replaced.
type vm struct {
	Owner  string
	State  hypervisor.State
	Reason hypervisor.Reason
	// Next is the spec for the VM's next start, and Live the spec it is running with, or nil while it is off. Records
	// share specs, so only the copies returned by specs may be modified.
	Next, Live *hypervisor.Spec

	events []hypervisor.Event // to be sent when this record replaces the previous record
}

// NewHost returns a host without VMs.
func NewHost() *Host { return &Host{vms: map[string]*vm{}, watchers: map[*watcher]bool{}} }

// OpenHost returns a host that also writes each VM to a file in dir, and loads the VMs already saved there. Only one
// host at a time may use the directory.
func OpenHost(dir string) (*Host, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	h := NewHost()
	h.dir = dir
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if v := new(vm); json.Unmarshal(text, v) == nil && v.Next != nil && path == h.path(v.Next.Name) {
			h.vms[v.Next.Name] = v
		} else if err := os.Remove(path); err != nil { // a partial file left by an interrupted write or a power failure
			return nil, err
		}
	}
	return h, nil
}

func (h *Host) path(name string) string { return filepath.Join(h.dir, name+".json") }

// put replaces the record of a VM and sends its events. The caller holds h.mu.
func (h *Host) put(v *vm) error {
	name := v.Next.Name
	if h.dir != "" {
		text, err := json.Marshal(v)
		if err != nil {
			return err
		}
		tmp := h.path(name) + ".tmp"
		if err := os.WriteFile(tmp, text, 0o600); err != nil {
			return err
		}
		if err := os.Rename(tmp, h.path(name)); err != nil {
			return err
		}
	}
	h.vms[name], h.listed = v, nil
	for _, e := range v.events {
		h.send(v, e)
	}
	v.events = nil
	return nil
}

// remove removes a VM. The caller holds h.mu.
func (h *Host) remove(v *vm) error {
	if h.dir != "" {
		if err := os.RemoveAll(h.path(v.Next.Name)); err != nil {
			return err
		}
	}
	delete(h.vms, v.Next.Name)
	h.listed = nil
	h.send(v, hypervisor.Event{Kind: hypervisor.EventUndefined})
	return nil
}

func (v *vm) clone() *vm {
	return &vm{Owner: v.Owner, State: v.State, Reason: v.Reason, Next: v.Next, Live: v.Live}
}

func cloneSpec(s *hypervisor.Spec) *hypervisor.Spec {
	if s == nil {
		return nil
	}
	c := *s
	c.NICs, c.Disks = slices.Clone(s.NICs), nil
	for _, d := range s.Disks {
		c.Disks = append(c.Disks, cloneDisk(d))
	}
	return &c
}

// cloneDisk returns a deep copy without the encryption key, which must not reach the state files.
func cloneDisk(d hypervisor.Disk) hypervisor.Disk {
	d.Key, d.Layers = "", slices.Clone(d.Layers)
	if d.Backing != nil {
		d.Backing = new(*d.Backing)
	}
	if d.NBD != nil {
		d.NBD = new(*d.NBD)
	}
	return d
}

// specs replaces Next and, if set, Live with private copies and returns them, so that the caller can modify their
// devices.
func (v *vm) specs() []*hypervisor.Spec {
	if v.Next, v.Live = cloneSpec(v.Next), cloneSpec(v.Live); v.Live == nil {
		return []*hypervisor.Spec{v.Next}
	}
	return []*hypervisor.Spec{v.Next, v.Live}
}

func (v *vm) setState(state hypervisor.State, reason hypervisor.Reason) {
	switch {
	case v.State == state:
		return
	case !state.On():
		v.Live = nil
	case v.Live == nil:
		v.Live = v.Next
	}
	v.State, v.Reason = state, reason
	v.events = append(v.events, hypervisor.Event{Kind: hypervisor.EventState, State: state, Reason: reason})
}

func (v *vm) requireOn() error {
	if !v.State.On() {
		return fmt.Errorf("%w: the VM is off", hypervisor.ErrState)
	}
	return nil
}

func (v *vm) describe() hypervisor.VM {
	return hypervisor.VM{Name: v.Next.Name, UUID: v.Next.UUID, State: v.State, Reason: v.Reason}
}

// maxBacklog is how many events a watcher may fall behind before an EventResync replaces them.
const maxBacklog = 256

type watcher struct {
	driver *Driver
	events chan hypervisor.Event
}

// Watch implements hypervisor.Driver.
func (d *Driver) Watch(ctx context.Context) <-chan hypervisor.Event {
	h, w := d.host, &watcher{d, make(chan hypervisor.Event, maxBacklog)}
	w.events <- hypervisor.Event{Kind: hypervisor.EventResync, Time: time.Now()}
	h.mu.Lock()
	defer h.mu.Unlock()
	if d.closed {
		close(w.events)
		return w.events
	}
	h.watchers[w] = true
	context.AfterFunc(ctx, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.unwatch(w)
	})
	return w.events
}

// unwatch removes a watcher and closes its channel. It is idempotent. The caller holds h.mu.
func (h *Host) unwatch(w *watcher) {
	if h.watchers[w] {
		delete(h.watchers, w)
		close(w.events)
	}
}

// send sends an event to the watchers of a VM's owner, and never blocks. The caller holds h.mu.
func (h *Host) send(v *vm, e hypervisor.Event) {
	e.VM, e.Time = v.Next.Name, time.Now()
	for w := range h.watchers {
		if w.driver.owner != v.Owner {
			continue
		}
		if len(w.events) < maxBacklog {
			w.events <- e
			continue
		}
		for len(w.events) > 0 {
			select {
			case <-w.events:
			default: // the watcher took the last event
			}
		}
		w.events <- hypervisor.Event{Kind: hypervisor.EventResync, Time: e.Time}
	}
}
