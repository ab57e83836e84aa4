package closure

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// State describes how services must treat an account.
type State string

// The states. An open account has no row.
const (
	Closed State = "closed"
	// Reopening accounts have valid keys. Their background work waits until their instances have been started, because
	// an Auto Scaling group would otherwise replace its stopped members.
	Reopening State = "reopening"
	Deleting  State = "deleting"
	// Retained accounts are closed, and have only what a deletion had to keep. Unlike during a deletion, their rows are
	// consistent, so they can be reopened: that is the only way to read locked data or to release a legal hold.
	Retained State = "retained"
)

// Record is the row of an account that is not open.
type Record struct {
	State   State
	Since   time.Time
	Waiting string `json:",omitempty"` // what a deletion waits for, in words for the operator
	// KeepKeysUntil is the end of the waiting period for KMS keys that other accounts may use.
	KeepKeysUntil time.Time `json:",omitzero"`

	account  string
	revision kv.Index
}

const rowPrefix = "closure.a"

var records = table.Table[Record]{Prefix: rowPrefix}

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Declaration{
		Prefixes: []string{rowPrefix, suspendedPrefix}, Authority: table.NoAuthority(rowPrefix, suspendedPrefix),
		// Neither kind of row counts toward an account's metadata budget. The state row outlives the account's other
		// rows.
		Families: append(controlstore.Unowned(rowPrefix), controlstore.Uncounted(suspendedPrefix)...),
	}
}

// Read returns the record of an account. The state of an open account is empty.
func Read(ctx context.Context, store kv.Store, account string) (r *Record, err error) {
	err = controlstore.View(ctx, store, "closure.Read", func(v kv.View) error {
		found, revision, err := records.Read(v, account, "")
		r = cmp.Or(found, new(Record))
		r.account, r.revision = account, revision
		return err
	})
	return r, err
}

// Enter adds a state transition to b. It refuses to leave the state Deleting.
func (r *Record) Enter(b *kv.Batch, state State) error {
	switch {
	// No change is needed: the account is in that state, is already open, or is retained and thus already closed.
	case r.State == state, r.State == "" && state == Reopening, r.State == Retained && state == Closed:
		b.IfRevision(records.Key(r.account, ""), r.revision)
		return nil
	case r.State == Deleting:
		return errs.New(errs.Conflict, "", "The account %s is being deleted.", r.account)
	}
	return r.replace(b, &Record{State: state, Since: time.Now()})
}

// next returns the record for another phase of the same deletion.
func (r *Record) next(state State, waiting string) *Record {
	return &Record{State: state, Since: time.Now(), Waiting: waiting, KeepKeysUntil: r.KeepKeysUntil}
}

// replace adds the next record to a batch. nil deletes the row.
func (r *Record) replace(b *kv.Batch, next *Record) error {
	key := records.Key(r.account, "")
	b.IfRevision(key, r.revision)
	if next == nil {
		b.Delete(key)
		return nil
	}
	value, err := records.Encode(next)
	b.Put(key, value)
	return err
}

// Set holds the accounts that are not open, in memory. It is safe for concurrent use. A nil Set has none.
type Set struct {
	*controlstore.Follower

	pauses controller.Pauses
	states atomic.Pointer[map[string]State] // a change replaces the map
}

// Watch reads the rows and then watches the metadata store, until Close is called.
func Watch(ctx context.Context, store kv.Store, log *slog.Logger) (_ *Set, err error) {
	s := new(Set)
	s.Follower, err = controlstore.LoadAndWatch(ctx, store, log, controlstore.Memory{
		Prefix: "closure.", What: "closed accounts", Load: s.load, Apply: s.apply,
	})
	if err != nil {
		return nil, fmt.Errorf("closure: %w", err)
	}
	return s, nil
}

func (s *Set) load(it kv.Iterator, _ kv.Index) error {
	all, suspended := map[string]State{}, map[controller.Work]bool{}
	for ok := it.First(); ok; ok = it.Next() {
		// The watched prefix also covers the rows that suspend background work.
		if w, ok := suspendedWork(it.Key()); ok {
			suspended[w] = true
			continue
		}
		all[string(it.Key()[len(rowPrefix):])] = stateOf(it.Value())
	}
	if err := it.Close(); err != nil {
		return err
	}
	s.pauses.SetSuspended(suspended)
	s.set(all)
	return nil
}

// stateOf decodes the state in a row. An unreadable row counts as Closed; the controller reports it.
func stateOf(value []byte) State {
	if r, err := records.Decode(value); err == nil {
		return r.State
	}
	return Closed
}

func (s *Set) apply(ev kv.Event) {
	s.applySuspensions(ev)
	// accountOf clones the map into next at the first account row. nil means that no state has changed.
	var next map[string]State
	accountOf := func(key []byte) (string, bool) {
		account, ok := bytes.CutPrefix(key, []byte(rowPrefix))
		if !ok {
			return "", false
		}
		if next == nil {
			next = maps.Clone(*s.states.Load())
		}
		return string(account), true
	}
	for _, put := range ev.Puts {
		if account, ok := accountOf(put.Key); ok {
			next[account] = stateOf(put.Value)
		}
	}
	for _, key := range ev.Deletes {
		if account, ok := accountOf(key); ok {
			delete(next, account)
		}
	}
	if next != nil {
		s.set(next)
	}
}

func (s *Set) set(all map[string]State) {
	s.pauses.Set(slices.Collect(maps.Keys(all))) // pause first, so that background work waits instead of being denied
	s.states.Store(&all)
}

// Closed reports whether an account is closed or is being deleted.
func (s *Set) Closed(account string) bool {
	if s == nil {
		return false
	}
	state, ok := (*s.states.Load())[account]
	return ok && state != Reopening
}

// Pauses returns the accounts whose background work is paused.
func (s *Set) Pauses() *controller.Pauses {
	if s == nil {
		return nil
	}
	return &s.pauses
}
