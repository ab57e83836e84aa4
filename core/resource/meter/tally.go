package meter

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

const (
	// MaxDelivery is how many records a Tally delivers at once.
	MaxDelivery = 16
	// maxResources limits the memory of a Tally. Usage of further resources is attributed to the account only.
	maxResources = 100_000
	// MaxID is the length of the longest Resource.ID.
	MaxID = 600
)

// Tally counts requests and traffic. It is safe for concurrent use. Add does nothing on a nil *Tally.
type Tally struct {
	Store kv.Store // used only as a clock

	flushing lock.Mutex
	waiting  []Record

	mu     sync.Mutex
	counts map[Resource]*[]Amount
}

// Add increments a resource's counter for a usage type. It does no I/O, and retains no string of r.
func (t *Tally) Add(r Resource, usageType string, n int64) {
	if t == nil || n <= 0 || r.Account == "" || r.Account == quota.SystemAccount {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := t.counts[r]
	if counts == nil && (len(t.counts) >= maxResources || len(r.ID) > MaxID) {
		r.ID = ""
		counts = t.counts[r]
	}
	if counts == nil {
		if t.counts == nil {
			t.counts = map[Resource]*[]Amount{}
		}
		counts = new([]Amount)
		t.counts[Resource{strings.Clone(r.Account), strings.Clone(r.Service), strings.Clone(r.ID)}] = counts
	}
	for i := range *counts {
		if c := &(*counts)[i]; c.Type == usageType {
			c.N += n
			return
		}
	}
	*counts = append(*counts, Amount{Type: usageType, N: n, At: secondOf(kv.TimeOf(t.Store))})
}

// Flush delivers all counts. After an error, the next call first delivers the same records again.
func (t *Tally) Flush(ctx context.Context, deliver func(context.Context, []Record) error) error {
	t.flushing.Lock()
	defer t.flushing.Unlock()
	if err := t.deliverWaiting(ctx, deliver); err != nil {
		return err
	}
	t.mu.Lock()
	counts := t.counts
	t.counts = nil
	t.mu.Unlock()
	var all []Amount
	for r, amounts := range counts {
		for _, a := range *amounts {
			a.Resource = r
			all = append(all, a)
		}
	}
	// Clear the top bit, so that id++ cannot wrap.
	at, id := secondOf(kv.TimeOf(t.Store)), rand.Uint64()>>1
	for part := range slices.Chunk(all, MaxEntries) {
		t.waiting = append(t.waiting, Record{At: at, ID: id, Counts: part})
		id++
	}
	return t.deliverWaiting(ctx, deliver)
}

func (t *Tally) deliverWaiting(ctx context.Context, deliver func(context.Context, []Record) error) error {
	for len(t.waiting) > 0 {
		n := min(len(t.waiting), MaxDelivery)
		if err := deliver(ctx, t.waiting[:n]); err != nil {
			return err
		}
		t.waiting = t.waiting[n:]
	}
	t.waiting = nil
	return nil
}
