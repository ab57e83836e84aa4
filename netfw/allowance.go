//go:build linux

package netfw

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// Fair sharing of the conntrack tables
//
// The kernel tracks a limited number of connections in each namespace, and refuses new ones when a table is full. All
// instances of a network share its table. All accounts share the table of the host, and the host needs it too.
//
// The kernel can count connections by sender (ct count), but then walks the list of a sender's connections for each new
// one. So this process counts instead. It reads the size of each table several times a second, which costs one system
// call. Only a table that is large enough for an owner to have reached its limit is scanned in full; such a scan is
// called a census. An owner is an instance in a network's table, and an account in the host's table.
//
//   - A connection is charged to the guest that opened it. If no guest here did, it is charged to the guest that has
//     accepted it. So packets that nobody replies to do not use up the limit of their target; the kernel evicts their
//     entries.
//   - An owner at its limit gets no new connections, and keeps those that it has.
//   - An owner can exceed its limit between two counts. If the guests then hold more than their budget, the census
//     deletes each owner's excess entries.

const (
	// defaultConnections is the size of the tables if the kernel has no limit. It is the kernel's usual default.
	defaultConnections = 262_144
	// countInterval is the time between two readings of the size of a table.
	countInterval = 200 * time.Millisecond
	// A census is repeated after censusInterval at the latest, and after urgentInterval if the table has reached the
	// guests' budget, or has shrunk while an owner is at its limit.
	censusInterval, urgentInterval = 10 * time.Second, time.Second
)

// budget returns how many entries of a table all guests may hold together.
func budget(size int) int { return size * 3 / 4 }

// allowance returns how many connections an instance may have in its network's table.
func allowance(size int) int { return size / 4 }

// share returns the per-account connection limit for the host's table. It is chosen so that, with every account capped
// at the limit, one more share of the budget stays free. So one busy account gets half of the budget, two get a third
// each, and a new account can still connect.
func share(size int, used map[string]int) int {
	free, left := budget(size), len(used)
	// Accounts below an equal share keep what they use. The others split the rest.
	for _, n := range slices.Sorted(maps.Values(used)) {
		if n*(left+1) >= free {
			break
		}
		free, left = free-n, left-1
	}
	return free / (left + 1)
}

// census holds the monitoring state of one conntrack table. Only the goroutine that watches the table uses it.
type census struct {
	counter link.FlowCounter
	kind    string // kind of the owners, for the log
	taken   time.Time
	count   int             // the size of the table at the last census
	lowest  int             // the lowest size since
	full    map[string]bool // the owners that are at their limit
	logged  time.Time
}

// due reports whether a census is needed. No owner can be at its limit in a table with fewer than floor entries.
func (c *census) due(size, floor int) (bool, error) {
	count, err := c.counter.Value()
	if err != nil {
		return false, err
	}
	c.lowest = min(c.lowest, count)
	waiting, age := len(c.full) > 0, time.Since(c.taken)
	if !waiting && count < floor {
		return false, nil
	}
	urgent := count >= budget(size) || waiting && c.lowest < c.count
	// Growth by more than 1/64 of the table triggers a census at once.
	if count-c.lowest <= size/64 && age < censusInterval && (!urgent || age < urgentInterval) {
		return false, nil
	}
	c.taken, c.count, c.lowest = time.Now(), count, count
	return true, nil
}

// sharing describes how the entries of a table are divided.
type sharing struct {
	owner   func(netip.Addr) string // returns "" for an address without an owner
	limit   func(used map[string]int) int
	setFull func(owners map[string]bool) error
}

// ownerOf returns the owner that a connection is charged to, or an empty string. owner returns the owner of an address.
func ownerOf(f link.Flow, owner func(netip.Addr) string) string {
	// Assured means that conntrack has seen traffic in both directions.
	if sender := owner(f.Src); sender != "" || !f.Assured {
		return sender
	}
	if f.Balancer.IsValid() && owner(f.Balancer) != "" {
		return owner(f.Balancer)
	}
	return owner(f.ReplySrc)
}

// countByOwner counts the connections of a table that have an owner.
func countByOwner(table *link.FlowTable, owner func(netip.Addr) string) (used map[string]int, total int, _ error) {
	used = map[string]int{}
	err := table.Scan(func(f link.Flow) bool {
		if owner := ownerOf(f, owner); owner != "" {
			used[owner]++
			total++
		}
		// false keeps the entry.
		return false
	})
	return used, total, err
}

// runCensus runs a census: it counts a table's connections per owner and enforces the limit.
func (h *Host) runCensus(c *census, table *link.FlowTable, size int, s sharing) error {
	used, total, err := countByOwner(table, s.owner)
	if err != nil {
		return err
	}
	limit, full := s.limit(used), map[string]bool{}
	for owner, n := range used {
		if n < limit {
			continue
		}
		full[owner] = true
		if !c.full[owner] && time.Since(c.logged) > censusInterval {
			c.logged = time.Now()
			h.log.Warn("the connection tracking limit is reached; dropping new connections", c.kind, owner,
				"connections", n, "limit", limit)
		}
	}
	c.full = full
	if err := s.setFull(full); err != nil || total <= budget(size) || len(full) == 0 {
		return err
	}
	// Scan deletes the entries for which the function returns true: here, each owner's excess.
	return table.Scan(func(f link.Flow) bool {
		owner := ownerOf(f, s.owner)
		used[owner]--
		return used[owner] >= limit
	})
}

// tableSize returns the capacity of each conntrack table.
func (h *Host) tableSize() int {
	if h.cfg.Connections > 0 {
		return h.cfg.Connections
	}
	size, _ := link.MaxFlows() // unreadable only until a rule tracks connections
	return cmp.Or(size, defaultConnections)
}

// watch calls count until the host is closed, and uses at most half of a CPU for that.
func (h *Host) watch(count func(size int) error) {
	logged := ""
	for pause := countInterval; ; {
		select {
		case <-h.done.Done():
			return
		case <-time.After(pause):
		}
		began := time.Now()
		if err := count(h.tableSize()); err != nil && err.Error() != logged {
			logged = err.Error()
			h.log.Error("the tracked connections cannot be counted, so their limits are not enforced", "err", err)
		}
		pause = max(countInterval, time.Since(began))
	}
}

// countAccounts enforces the shares of the host's table.
func (h *Host) countAccounts(size int) error {
	c := h.census.Load()
	if c == nil {
		return nil
	}
	if due, err := c.due(size, budget(size)/2); !due {
		return err
	}
	// A nil namespace is the host's own.
	table, err := link.OpenFlows(nil)
	if err != nil {
		return err
	}
	defer table.Close()
	h.allocate.Lock()
	// holders maps each public address to its network and account.
	holders := maps.Clone(h.holders)
	h.allocate.Unlock()
	return h.runCensus(c, table, size, sharing{
		owner: func(a netip.Addr) string { return byAddress(holders, a).account },
		limit: func(used map[string]int) int { return share(size, used) },
		setFull: func(accounts map[string]bool) error {
			uplinks := map[string]bool{}
			for _, of := range holders {
				if accounts[of.account] {
					uplinks[uplinkName(h.cfg.Prefix, of.network)] = true
				}
			}
			return h.outside.SetFull(slices.Collect(maps.Keys(uplinks)))
		},
	})
}

// countInstances enforces the allowances in the tables of all networks.
func (h *Host) countInstances(size int) (failed error) {
	for _, n := range h.networks() {
		failed = errors.Join(failed, ignoreClosed(n.countInstances(size)), ignoreClosed(n.endReroutedFlows()))
	}
	return failed
}

func (n *network) countInstances(size int) error {
	c, v := n.census.Load(), n.view.Load()
	if c == nil || v == nil {
		return nil
	}
	if due, err := c.due(size, allowance(size)); !due {
		return err
	}
	var table *link.FlowTable
	if err := n.whileOpen(func() (err error) { table, err = link.OpenFlows(n.ns); return err }); err != nil {
		return err
	}
	defer table.Close()
	return n.host.runCensus(c, table, size, sharing{
		owner: v.instanceAt,
		limit: func(map[string]int) int { return allowance(size) },
		setFull: func(instances map[string]bool) error {
			var taps []string
			for id, i := range v.interfaces {
				if instances[i.instance()] {
					taps = append(taps, TapName(n.host.cfg.Prefix, id))
				}
			}
			return n.whileOpen(func() error { return n.table.SetFull(taps) })
		},
	})
}

// instanceAt returns the instance that has a private address, or an empty string.
func (v *view) instanceAt(a netip.Addr) string {
	return v.interfaces[byAddress(v.byAddr, a)].instance()
}

// remaining returns how many more connections the instance of an interface may have in the network's table, and its
// account in the host's. It is for entries that this process adds, which no rule limits. The caller holds n.mu.
func (n *network) remaining(i Interface) (ofInstance, ofAccount int, _ error) {
	count := func(ns *link.Namespace, owner func(netip.Addr) string) (map[string]int, error) {
		table, err := link.OpenFlows(ns)
		if err != nil {
			return nil, err
		}
		defer table.Close()
		used, _, err := countByOwner(table, owner)
		return used, err
	}
	h, v := n.host, n.view.Load()
	h.allocate.Lock()
	holders := maps.Clone(h.holders)
	h.allocate.Unlock()
	instances, inside := count(n.ns, v.instanceAt)
	accounts, outside := count(nil, func(a netip.Addr) string { return byAddress(holders, a).account })
	if err := errors.Join(inside, outside); err != nil {
		return 0, 0, err
	}
	size, account := h.tableSize(), v.network.account()
	has := accounts[account]
	accounts[account] = size // compute the share as if the account's demand were unlimited
	return allowance(size) - instances[i.instance()], share(size, accounts) - has, nil
}

// whileOpen calls f with the network locked, or returns os.ErrClosed.
func (n *network) whileOpen(f func() error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ns == nil {
		return os.ErrClosed
	}
	return f()
}

// ignoreClosed returns nil for the error of a network that was removed meanwhile.
func ignoreClosed(err error) error {
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}

// beginCensus makes the watchers count the connections of a namespace, which must have its rules. A nil namespace means
// the host's namespace.
func beginCensus(c *atomic.Pointer[census], ns *link.Namespace, kind string) error {
	if c.Load() != nil {
		return nil
	}
	counter, err := link.CountFlows(ns)
	if err == nil {
		c.Store(&census{counter: counter, kind: kind})
	}
	return err
}
