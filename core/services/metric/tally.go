package metric

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Tally aggregates per-resource samples for one namespace, and records the sums after each minute. It is safe for
// concurrent use.
type Tally struct {
	mu   sync.Mutex
	sums map[[2]string][]Value // keyed by account and resource
}

// NewTally returns a Tally for resources that one dimension names. r may be nil.
func NewTally(r *Recorder, namespace, dimension string) *Tally {
	t := &Tally{sums: map[[2]string][]Value{}}
	r.Collect(func(_ context.Context, minute time.Time) {
		t.mu.Lock()
		sums := t.sums
		t.sums = map[[2]string][]Value{}
		t.mu.Unlock()
		for key, values := range sums {
			r.Record(SourceOf(key[0], namespace, dimension, key[1]), minute, values...)
		}
	})
	return t
}

// Add adds a sample to a metric of a resource.
func (t *Tally) Add(account, resource, name, unit string, x int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := [2]string{account, resource}
	values := t.sums[key]
	if i := slices.IndexFunc(values, func(v Value) bool { return v.Name == name }); i >= 0 {
		values[i].Data.Add(float64(x), 1)
	} else {
		t.sums[key] = append(values, One(name, unit, float64(x)))
	}
}
