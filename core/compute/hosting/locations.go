package hosting

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Locations follows the store and knows where instances are, for hosts that send packets to them. It is safe for
// concurrent use.
type Locations struct {
	log     *slog.Logger
	changed chan struct{}
	rows    []*controlstore.Follower

	mu        sync.Mutex
	version   uint64
	addresses map[string]string // host -> its addresses, with spaces between them
	instances instanceHosts
}

// FollowLocations reads the hosts and the instances, and follows them until Close.
func FollowLocations(ctx context.Context, store kv.Store, log *slog.Logger) (*Locations, error) {
	l := &Locations{log: log, changed: make(chan struct{}, 1), addresses: map[string]string{}}
	for _, m := range []controlstore.Memory{
		l.memory(records.HostPrefix, 0, l.addresses, func(row []byte) (string, error) {
			var h records.Host
			err := records.Schema.Decode(row, &h)
			if h.Address == "" {
				return "", err
			}
			return strings.Join(append([]string{h.Address}, h.OtherAddresses...), " "), err
		}),
		l.instanceMemory(),
	} {
		f, err := controlstore.Follow(ctx, store, log, m)
		if err != nil {
			l.Close()
			return nil, err
		}
		l.rows = append(l.rows, f)
	}
	return l, nil
}

// memory keeps one field of the rows with a prefix in a map, unless it is empty. Ids begin skip bytes after the prefix.
func (l *Locations) memory(
	prefix string, skip int, into map[string]string, field func(row []byte) (string, error),
) controlstore.Memory {
	set := func(key, row []byte) { // a nil row was deleted
		if len(key) < len(prefix)+skip || !strings.HasPrefix(string(key), prefix) {
			return
		}
		id, value := string(key[len(prefix)+skip:]), ""
		if row != nil {
			var err error
			if value, err = field(row); err != nil {
				l.log.Error("the location in a row is unreadable", "id", id, "err", err)
			}
		}
		if into[id] == value {
			return
		}
		if into[id] = value; value == "" {
			delete(into, id)
		}
		l.notify()
	}
	return controlstore.Memory{Prefix: prefix, What: "locations",
		Load: func(it kv.Iterator, _ kv.Index) error {
			var rows []kv.KV
			for ok := it.First(); ok; ok = it.Next() {
				rows = append(rows, kv.KV{Key: bytes.Clone(it.Key()), Value: bytes.Clone(it.Value())})
			}
			if err := it.Close(); err != nil {
				return err
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			clear(into)
			for _, row := range rows {
				set(row.Key, row.Value)
			}
			l.notify()
			return nil
		},
		Apply: func(ev kv.Event) {
			l.mu.Lock()
			defer l.mu.Unlock()
			for _, key := range ev.Deletes {
				set(key, nil)
			}
			for _, p := range ev.Puts {
				set(p.Key, p.Value)
			}
		}}
}

// notify records a change. The caller holds the lock.
func (l *Locations) notify() {
	l.version++
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// Changed returns a channel that has a value after changes. It serves one receiver.
func (l *Locations) Changed() <-chan struct{} { return l.changed }

// Version returns a number that grows with every change.
func (l *Locations) Version() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.version
}

// Addresses returns the addresses of each host that has any: Host.Address, then Host.OtherAddresses.
func (l *Locations) Addresses() map[string][]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make(map[string][]string, len(l.addresses))
	for id, list := range l.addresses {
		all[id] = strings.Fields(list)
	}
	return all
}

// CatchUp returns once the locations include every commit that is durable at the time of the call.
func (l *Locations) CatchUp(ctx context.Context) (err error) {
	for _, f := range l.rows {
		err = errors.Join(err, f.CatchUp(ctx))
	}
	return err
}

// Close stops following the store.
func (l *Locations) Close() {
	for _, f := range l.rows {
		f.Close()
	}
}
