package hosting

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// If many hosts miss their renewals, the coordinator itself may be overloaded, and recovering their instances would add
// to its load. So the monitor waits while there are signs of overload. Expiring a lease late is always safe.
const (
	manyOverdue   = 10              // hosts
	settleTime    = 3 * time.Second // how long the monitor waits after a sign of overload
	maxDelay      = time.Minute     // maximum delay of a lease's expiration
	lossesPerTick = 25              // maximum number of leases expired per tick
)

// hostMonitor watches the host rows. It expires leases that are not renewed, and wakes the controllers that depend on
// hosts. It lives for one term of the coordinator.
type hostMonitor struct {
	store *records.Store
	log   *slog.Logger

	wakeHost                              func(id string)
	wakeSelf, wakeGateways, wakeBalancers func()

	mu       sync.Mutex
	hosts    map[string]*watchedHost
	listed   bool      // hosts is fully loaded; placing gateways earlier would move them off healthy hosts
	checked  time.Time // the last tick
	due      time.Time // time of the next tick
	starved  time.Time // when a tick last came late
	returned time.Time // when one of many late hosts last renewed its lease
	late     int       // how many hosts had been silent for half of their lease at the last tick
	changed  bool      // the record of a host was written since the last tick
}

// watchedHost is the monitor's view of a host.
type watchedHost struct {
	lease         records.HostLease
	revision      kv.Index      // revision of the lease
	renewed       bool          // since the last tick
	silent        time.Duration // time without a renewal, counted from the first tick after the last one
	lost, removed bool

	record         *records.Host // nil until the row has been read
	recordRevision kv.Index
}

func (h *watchedHost) length() time.Duration { return time.Duration(h.lease.Millis) * time.Millisecond }

// list reads all hosts and leases.
func (m *hostMonitor) list(ctx context.Context) error {
	defer m.wakeSelf()
	return m.store.View(ctx, func(v kv.View) (err error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, prefix := range []string{records.HostPrefix, records.LeasePrefix} {
			it := v.Scan(records.PrefixRange(prefix))
			for ok := it.First(); ok; ok = it.Next() {
				m.put(it.Key(), it.Value(), it.Revision())
			}
			err = errors.Join(err, it.Close())
		}
		if m.listed = m.listed || err == nil; m.listed {
			m.wakeGateways()
			m.wakeBalancers()
		}
		return err
	})
}

func (m *hostMonitor) apply(_ context.Context, commit kv.Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, row := range commit.Puts {
		m.put(row.Key, row.Value, commit.Index)
	}
	return nil
}

func (m *hostMonitor) host(id []byte) *watchedHost {
	h := m.hosts[string(id)]
	if h == nil {
		h = new(watchedHost)
		m.hosts[string(id)] = h
	}
	return h
}

// put applies a changed row. Decoding errors are ignored here, because listing the hosts reports them.
func (m *hostMonitor) put(key, value []byte, revision kv.Index) {
	// All the prefixes in the switch have the same length.
	split := min(len(key), len(records.HostPrefix))
	rest := key[split:]
	switch string(key[:split]) {
	case records.LeasePrefix:
		h := m.host(rest)
		if revision <= h.revision {
			return
		}
		m.changed = m.changed || h.lease.Expired // the host may be usable again
		// A last-minute renewal while many hosts are late suggests overload rather than host failures.
		late := !h.lease.Expired && h.lease.Millis > 0 && h.silent > h.length()*3/4
		h.lease, h.revision, h.renewed, h.silent = records.HostLease{}, revision, true, 0
		if records.Schema.Decode(value, &h.lease) == nil && late && !h.lease.Expired && m.late >= manyOverdue {
			m.returned = time.Now()
		}
	case records.HostPrefix:
		var now records.Host
		if records.Schema.Decode(value, &now) != nil {
			return
		}
		h := m.host(rest)
		if revision > h.recordRevision { // the watch may replay changes that the initial list included
			h.record, h.recordRevision = &now, revision
		}
		if h.lost || now.State == records.HostLost || now.Draining {
			m.wakeHost(now.ID)
		}
		h.lost, h.removed, m.changed = now.State == records.HostLost, now.Removed, true
		if len(m.hosts) < manyOverdue { // with more hosts, leave the changes for the next tick to batch
			m.wakeSelf()
		}
	case records.AssignmentPrefix, records.VolumeWorkPrefix:
		id, _, _ := bytes.Cut(rest, []byte("/"))
		if h := m.hosts[string(id)]; h != nil && h.lost {
			m.wakeHost(string(id))
		}
	default:
		if bytes.HasPrefix(key, []byte(network.NATRowPrefix)) {
			m.wakeGateways()
		} else if bytes.HasPrefix(key, []byte(network.FrontendRowPrefix)) {
			m.wakeBalancers()
		}
	}
}

// reconcile marks a host as lost if it has not renewed its lease for 1.25 times the lease's length.
func (m *hostMonitor) reconcile(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
	ended, next := m.tick(time.Now())
	for id, revision := range ended {
		if err := m.endLease(ctx, id, revision); err != nil { // the next tick retries
			m.log.Debug("cannot expire a host's lease", "host", id, "err", err)
		}
	}
	m.due = time.Now().Add(next)
	return controller.Result{AgainAfter: next}, nil
}

// tick returns the hosts whose leases should expire now, each with the revision of its last renewal. It also returns
// the delay until the next tick.
func (m *hostMonitor) tick(now time.Time) (ended map[string]kv.Index, next time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Cap the elapsed time: the clock may have jumped, or the hosts could not reach the metadata store either.
	step := min(now.Sub(m.checked), 2*hostTick)
	m.checked = now
	if !m.due.IsZero() && now.Sub(m.due) > 2*hostTick {
		m.starved = now
	}
	if m.changed && m.listed {
		m.changed = false
		m.wakeGateways()
		m.wakeBalancers()
	}
	var overdue []string
	leases, late := 0, 0
	for id, h := range m.hosts {
		// A host that never had a lease is skipped, unless it was removed and must be marked lost.
		if h.lease.Expired || h.lease.Millis == 0 && !h.removed {
			continue
		}
		leases++
		if !h.renewed {
			h.silent += step
		}
		h.renewed = false
		if h.silent > h.length()/2 {
			late++
		}
		if h.silent >= h.length()*5/4 {
			overdue = append(overdue, id)
		}
	}
	// The signs of overload: a recent tick ran late, most hosts are late, or late hosts are coming back.
	overloaded := now.Sub(m.starved) < settleTime ||
		late >= manyOverdue && late > leases*3/4 || now.Sub(m.returned) < settleTime
	ended, m.late = map[string]kv.Index{}, late
	for _, id := range overdue {
		if h := m.hosts[id]; len(ended) < lossesPerTick && (!overloaded || h.silent >= h.length()*5/4+maxDelay) {
			ended[id] = h.revision
		}
	}
	if leases == 0 && len(m.hosts) < 2 {
		return ended, idleTick
	}
	return ended, hostTick
}

// endLease marks a host as lost, unless it has renewed its lease after the given renewal. So a monitor with a stale
// view cannot expire a live lease.
func (m *hostMonitor) endLease(ctx context.Context, id string, renewal kv.Index) error {
	h, err := records.GetHost(m.store.Latest(ctx), id)
	if err != nil || h.LeaseRevision != renewal {
		return err
	}
	h.State, h.Problem, h.LostAt = records.HostLost, "", max(records.Millis(time.Now()), h.LostAt+1)
	var b kv.Batch
	h.RequireUnchanged(&b)
	b.Put(records.HostRow(id), records.Schema.Encode(&h.Host))
	expired := records.HostLease{Millis: h.Lease.Milliseconds(), Expired: true}
	b.Put(records.LeaseRow(id), records.Schema.Encode(&expired))
	if err = m.store.Commit(ctx, &b); err == nil {
		m.log.Warn("a host is lost: its lease has expired", "host", id, "address", h.Address)
	}
	return err
}
