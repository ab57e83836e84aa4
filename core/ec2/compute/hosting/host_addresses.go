package hosting

import (
	"bytes"
	"encoding/base64"
	"maps"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// HostAddresses is a host's view of all host addresses, including its own. It must not be modified.
type HostAddresses struct {
	// ByID holds the cluster addresses of at least the hosts with which this host exchanges packets. It has only IPv4
	// addresses, and none of the loopback network, because nodes there share one host.
	ByID map[string]netip.Addr
	// Sorted holds the values of ByID.
	Sorted []netip.Addr
	// Keys maps those addresses to the hosts' tunnel public keys. An address that hosts claim with different keys is
	// omitted.
	Keys map[netip.Addr][32]byte
	// Ranges covers all other addresses of all hosts, as inclusive [first, last] ranges.
	Ranges [][2]netip.Addr
	// Relays maps each relayed block of public addresses to the cluster address of the host that relays its traffic;
	// see network.Pool.
	Relays map[netip.Prefix]netip.Addr
}

// hostAddresses is the part of Locations that concerns hosts.
type hostAddresses struct {
	known    map[string]knownHost
	index    kv.Index        // the last commit that known includes
	ranges   [][2]netip.Addr // ranges of records.HostRangesRow
	relays   map[netip.Prefix]string
	snapshot *HostAddresses // nil after a change
}

type knownHost struct {
	address netip.Addr
	others  []netip.Addr
	key     [32]byte // key of its tunnel, or zero
	// left means that the host's row is no longer replicated to this node. The entry is kept until ranges is available
	// to block guests from the host's addresses.
	left bool
}

func addressesOf(h *records.Host) (k knownHost) {
	if h.Address == "" {
		return k
	}
	if a, err := netip.ParseAddr(h.Address); err == nil && a.Is4() && !a.IsLoopback() {
		k.address = a
	}
	if key, err := base64.StdEncoding.DecodeString(h.TunnelKey); err == nil && len(key) == len(k.key) {
		copy(k.key[:], key)
	}
	for _, text := range h.OtherAddresses {
		if a, err := netip.ParseAddr(text); err == nil {
			k.others = append(k.others, a.Unmap().WithZone(""))
		}
	}
	return k
}

// Addresses returns the host addresses. The result is the same pointer until they change.
func (l *Locations) Addresses() *HostAddresses {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hosts.snapshot == nil {
		all := &HostAddresses{ByID: make(map[string]netip.Addr, len(l.hosts.known))}
		var others []netip.Addr
		for id, h := range l.hosts.known {
			others = append(others, h.others...)
			if h.address.IsValid() {
				all.ByID[id] = h.address
			}
		}
		all.Keys = l.tunnelKeys()
		all.Sorted = slices.SortedFunc(maps.Values(all.ByID), netip.Addr.Compare)
		all.Ranges = append(slices.Clip(l.hosts.ranges), mergeAddresses(others)...)
		all.Relays = make(map[netip.Prefix]netip.Addr, len(l.hosts.relays))
		for block, id := range l.hosts.relays {
			if addr, ok := all.ByID[id]; ok {
				all.Relays[block] = addr
			}
		}
		l.hosts.snapshot = all
	}
	return l.hosts.snapshot
}

// tunnelKeys returns HostAddresses.Keys. The caller holds the lock.
func (l *Locations) tunnelKeys() map[netip.Addr][32]byte {
	keys, disputed := map[netip.Addr][32]byte{}, []netip.Addr(nil)
	for _, h := range l.hosts.known {
		if !h.address.IsValid() || h.key == [32]byte{} {
			continue
		}
		if other, ok := keys[h.address]; ok && other != h.key {
			disputed = append(disputed, h.address)
		}
		keys[h.address] = h.key
	}
	for _, a := range disputed {
		l.log.Error("two hosts have the same address, so no encrypted packet reaches either; remove the old host",
			"address", a)
		delete(keys, a)
	}
	return keys
}

// addressesChanged records a change. The caller holds the lock.
func (l *Locations) addressesChanged() {
	if len(l.hosts.ranges) > 0 {
		maps.DeleteFunc(l.hosts.known, func(_ string, h knownHost) bool { return h.left })
	}
	l.hosts.snapshot = nil
	l.notify()
}

// putHosts applies the host records among the given rows, and reports whether an address has changed. The caller holds
// the lock.
func (l *Locations) putHosts(rows []kv.KV) (changed bool) {
	for _, row := range rows {
		id, ok := bytes.CutPrefix(row.Key, []byte(records.HostPrefix))
		if !ok {
			continue
		}
		var h records.Host
		if err := records.Schema.Decode(row.Value, &h); err != nil {
			l.log.Error("the location in a row is unreadable", "id", string(id), "err", err)
		}
		now, was := addressesOf(&h), l.hosts.known[string(id)]
		if h.ID == "" && h.Address != "" && len(l.hosts.ranges) == 0 { // a summary record, which has no addresses
			now.others = was.others
		}
		l.hosts.known[string(id)] = now
		changed = changed || now.address != was.address || now.key != was.key || !slices.Equal(now.others, was.others)
	}
	return changed
}

func readRows(it kv.Iterator) (rows []kv.KV, _ error) {
	for ok := it.First(); ok; ok = it.Next() {
		rows = append(rows, kv.KV{Key: bytes.Clone(it.Key()), Value: bytes.Clone(it.Value())})
	}
	return rows, it.Close()
}

// hostMemory returns the watch callbacks that keep l.hosts.known in sync with the host rows.
func (l *Locations) hostMemory() controlstore.Memory {
	return controlstore.Memory{Prefix: records.HostPrefix, What: "addresses of hosts", Awaited: true,
		Load: func(it kv.Iterator, index kv.Index) error {
			rows, err := readRows(it)
			if err == nil {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.hosts.known, l.hosts.index = map[string]knownHost{}, index
				l.putHosts(rows)
				l.addressesChanged()
			}
			return err
		},
		Apply: func(ev kv.Event) {
			l.mu.Lock()
			defer l.mu.Unlock()
			changed := l.putHosts(ev.Puts)
			for _, key := range ev.Deletes {
				if id, ok := bytes.CutPrefix(key, []byte(records.HostPrefix)); ok {
					h := l.hosts.known[string(id)]
					h.left = true
					l.hosts.known[string(id)], changed = h, true
				}
			}
			l.hosts.index = ev.Index
			if changed {
				l.addressesChanged()
			}
		}}
}

// afterHosts wraps a Memory so that a commit's host records are applied first, if hostMemory is behind. So no instance
// is known before the address of its host.
func (l *Locations) afterHosts(m controlstore.Memory) controlstore.Memory {
	apply := m.Apply
	m.Apply = func(ev kv.Event) {
		l.mu.Lock()
		if ev.Index > l.hosts.index && l.putHosts(ev.Puts) {
			l.addressesChanged()
		}
		l.mu.Unlock()
		apply(ev)
	}
	return m
}

// digestMemory returns the watch callbacks that keep the address ranges and relays in sync with the rows that
// digestHosts writes.
func (l *Locations) digestMemory() controlstore.Memory {
	put := func(rows []kv.KV, changed bool) {
		for _, row := range rows {
			if string(row.Key) == records.HostRangesRow {
				l.hosts.ranges, changed = decodeRanges(row.Value), true
			}
		}
		if putRelays(l.hosts.relays, rows) || changed {
			l.addressesChanged()
		}
	}
	return controlstore.Memory{Prefix: records.HostDigestPrefix, What: "ranges of hosts, and relays", Awaited: true,
		Load: func(it kv.Iterator, _ kv.Index) error {
			rows, err := readRows(it)
			if err == nil {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.hosts.relays = map[netip.Prefix]string{}
				put(rows, true)
			}
			return err
		},
		Apply: func(ev kv.Event) {
			l.mu.Lock()
			defer l.mu.Unlock()
			before := len(l.hosts.relays)
			for _, key := range ev.Deletes {
				if block, ok := records.RelayedBlock(key); ok {
					delete(l.hosts.relays, block)
				}
			}
			put(ev.Puts, len(l.hosts.relays) < before)
		}}
}
