package hosting

import (
	"context"
	"log/slog"
	"sync"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Locations tracks which hosts instances are on, for hosts that send packets to them. It is safe for
// concurrent use.
type Locations struct {
	log     *slog.Logger
	changed chan struct{}
	rows    []*controlstore.Follower

	mu        sync.Mutex
	version   uint64
	hosts     hostAddresses
	instances instanceHosts
}

// WatchLocations reads the hosts and the instances, and follows them until Close.
func WatchLocations(ctx context.Context, store kv.Store, log *slog.Logger) (*Locations, error) {
	l := &Locations{log: log, changed: make(chan struct{}, 1)}
	for _, m := range []controlstore.Memory{
		l.hostMemory(), l.digestMemory(), l.afterHosts(l.instanceMemory()),
	} {
		f, err := controlstore.LoadAndWatch(ctx, store, log, m)
		if err != nil {
			l.Close()
			return nil, err
		}
		l.rows = append(l.rows, f)
	}
	return l, nil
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

// CatchUp returns once the locations of instances include every commit that is durable at the time of the call.
func (l *Locations) CatchUp(ctx context.Context) error { return l.rows[len(l.rows)-1].CatchUp(ctx) }

// Close stops the watch.
func (l *Locations) Close() {
	for _, f := range l.rows {
		f.Close()
	}
}
