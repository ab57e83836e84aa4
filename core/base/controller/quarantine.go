package controller

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// crashLimit is the number of crashes after which an item that was running during each of them is quarantined.
	crashLimit = 3
	// A quarantine lasts for firstQuarantine, and eight times as long after each further crash.
	firstQuarantine, longestQuarantine = time.Minute, 24 * time.Hour
	// observation is how long after a crash all running items are recorded. An item's crashes are forgotten once the
	// process has run that long with the item admitted.
	observation = 30 * time.Minute
	// quarantinePoll is how often a quarantined item checks whether it was released.
	quarantinePoll = 2 * time.Second
)

// Quarantine breaks crash loops. Stored work resumes after a restart, so an item that crashes the process, for example
// by exhausting its memory, would otherwise deny service to all tenants forever.
//
// A process cannot record why it was killed. So after a crash, the next process keeps a journal of the items that are
// running. Each further crash counts against all of these. A process that follows a clean shutdown does not journal its
// running items.
//
// That evidence also points at innocent items, and at all items after unrelated kills. Two rules protect them: every
// quarantine expires, and the items then run one at a time, so that the next crash counts only against its cause.
//
// Each node has its own Quarantine. Durations count from the start of the process, so a wrong clock has no effect. A
// Quarantine is safe for concurrent use.
type Quarantine struct {
	save    func([]byte)
	started time.Time
	crashed bool // the previous process did not call Close

	mu      sync.Mutex
	journal crashJournal
}

// crashJournal is the stored state of a Quarantine.
type crashJournal struct {
	Open  bool             `json:"open"`
	Items map[string]*Item `json:"items"` // keyed by ID
}

// Item is a key of a controller that is running, or was running during a crash.
type Item struct {
	ID      string `json:"id"`
	Job     string `json:"job"` // Config.Name
	Account string `json:"account"`
	Key     string `json:"key"` // may contain names that a tenant has chosen
	Crashes int    `json:"crashes"`
	Running bool   `json:"running,omitempty"`
}

// duration returns for how long after the start of the process the item may not run.
func (i *Item) duration() time.Duration {
	if i.Crashes < crashLimit {
		return 0
	}
	return min(firstQuarantine<<(3*min(i.Crashes-crashLimit, 4)), longestQuarantine)
}

// OpenQuarantine returns the Quarantine of a process. stored begins with the data last passed to save. save must store
// its argument so that it survives the process, but need not sync it: a power failure is not caused by any item. For
// the same reason, an unreadable journal counts as empty.
func OpenQuarantine(stored []byte, save func([]byte)) *Quarantine {
	var old crashJournal
	if err := json.NewDecoder(bytes.NewReader(stored)).Decode(&old); err != nil {
		old = crashJournal{}
	}
	q := &Quarantine{save: save, started: time.Now(), crashed: old.Open}
	q.journal = crashJournal{Open: true, Items: map[string]*Item{}}
	for id, item := range old.Items {
		if item == nil {
			continue
		}
		// The previous process died while this item was running.
		if item.Running {
			item.Crashes++
		}
		item.Running = false
		q.journal.Items[id] = item
	}
	q.store()
	return q
}

// Close records a clean shutdown. The controllers must have stopped.
func (q *Quarantine) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.journal.Open = false
	q.store()
}

// store drops the items that are no longer suspect, and saves the journal. The caller holds q.mu.
func (q *Quarantine) store() {
	maps.DeleteFunc(q.journal.Items, func(_ string, i *Item) bool {
		return !i.Running && (i.Crashes == 0 || time.Since(q.started) > i.duration()+observation)
	})
	text, _ := json.Marshal(&q.journal) // strings and numbers can always be encoded
	q.save(text)
}

// List returns the items that are quarantined now, ordered by ID.
func (q *Quarantine) List() []Item {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := []Item{}
	for _, id := range slices.Sorted(maps.Keys(q.journal.Items)) {
		if item := q.journal.Items[id]; time.Since(q.started) < item.duration() {
			list = append(list, *item)
		}
	}
	return list
}

// Release drops the crashes of an item. It returns false if no such item is known.
func (q *Quarantine) Release(id string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	item := q.journal.Items[id]
	if item == nil {
		return false
	}
	item.Crashes = 0
	q.store()
	return true
}

// enter reports whether an item may run. If the item that it returns is not nil, the caller must call leave.
func (q *Quarantine) enter(job, account string, key any) (_ *Item, admitted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	observing := q.crashed && time.Since(q.started) < observation
	if !observing && len(q.journal.Items) == 0 {
		return nil, true
	}
	name := fmt.Sprint(key)
	id := fmt.Sprintf("%.8x", sha256.Sum256([]byte(job+"/"+name)))
	item := q.journal.Items[id]
	switch {
	case item == nil && !observing:
		return nil, true
	case item == nil:
		item = &Item{ID: id, Job: job, Account: account, Key: name}
		q.journal.Items[id] = item
	case item.Crashes >= crashLimit && (time.Since(q.started) < item.duration() || q.suspectRuns()):
		return nil, false
	}
	item.Running = true
	q.store()
	return item, true
}

// suspectRuns reports whether an item that has reached crashLimit is running. It ignores items past their observation
// period, because a round of a busy replication queue may never end.
func (q *Quarantine) suspectRuns() bool {
	for _, item := range q.journal.Items {
		if item.Running && item.Crashes >= crashLimit && time.Since(q.started) <= item.duration()+observation {
			return true
		}
	}
	return false
}

// leave marks an item as no longer running. It resets the crash count only if the item's work is finished, because
// after one successful round a later one may still crash.
func (q *Quarantine) leave(item *Item, finished bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	item.Running = false
	if finished {
		item.Crashes = 0
	}
	q.store()
}

// unlessQuarantined calls Reconcile as [Quarantine] describes.
func (c *engine) unlessQuarantined(ctx context.Context, account string, key any) (Result, error) {
	q := gateOf(ctx).Quarantine
	if q == nil || account == "" || c.cfg.Essential {
		return c.reconcileRecovering(ctx, key)
	}
	item, admitted := q.enter(c.cfg.Name, account, key)
	if !admitted {
		return Result{AgainAfter: quarantinePoll}, nil
	}
	result, err := c.reconcileRecovering(ctx, key)
	if item != nil { // not deferred: a panic must leave the item in the journal
		q.leave(item, err == nil && result.AgainAfter == 0 && ctx.Err() == nil)
	}
	return result, err
}
