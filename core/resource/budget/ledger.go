package budget

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"log/slog"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// RowOverhead is charged per row in addition to its key and value. It approximates the row's map and index entries.
const RowOverhead = 256

// termOverhead is charged per element of a controlstore.Family's Lists, in addition to the stored bytes.
const termOverhead = 128

// Config holds the dependencies and settings of a Ledger.
type Config struct {
	Store    kv.Store
	Families []controlstore.Family
	Limit    func(account string) int64 // in bytes
	Logger   *slog.Logger

	Numerous   []Numerous
	Remembered int // how many Numerous rows the Ledger caches; 0 means 200,000
}

// Ledger tracks the bytes that are charged to each account for its rows. It is safe for concurrent use. Close it before
// its store.
type Ledger struct {
	cfg           Config
	families      [256][]family             // by the first byte; the longest prefixes first
	defaultFamily family                    // default family of the rows without a declaration
	counting      *controller.FairSemaphore // held by count
	seed          maphash.Seed
	follower      *controlstore.Follower

	mu       sync.Mutex
	book     *book
	reserved map[string]int64 // keyed by account: bytes of admitted commits that the book may not include yet
}

// book holds the charges for all rows that have an owner.
type book struct {
	table    *derived.Table // see rowEntry
	accounts map[string]*account

	numerous map[uint64]charge // cached charges of Numerous rows, by key hash
	spared   int               // how many of them the last call of forget has kept
	initial  accuracy          // accuracy assigned to accounts that are not yet in the book
	changes  map[uint64]charge // the numerous rows that have changed during a count; nil at other times
}

// Key prefixes in book.table, which holds the charges for all but the [Numerous] rows.
const (
	rowEntry = "r" // key -> the bytes and the account of its charge
	sumEntry = "s" // account -> the sum of these bytes
)

// rowID holds the hash of the key for a numerous row, and otherwise the key.
type rowID struct {
	hash uint64
	key  string
}

type family struct {
	controlstore.Family
	numerous bool
}

type account struct {
	id       string
	used     int64
	numerous int64 // the part of used for numerous rows
	accuracy accuracy
}

// charge is the number of bytes that one row counts against an account.
type charge struct {
	to       *account
	bytes    int32
	numerous bool
}

// Open loads the charges, and then watches the metadata store.
func Open(ctx context.Context, c Config) (_ *Ledger, err error) {
	c.Remembered = cmp.Or(c.Remembered, defaultRemembered)
	l := &Ledger{cfg: c, seed: maphash.MakeSeed(), reserved: map[string]int64{},
		counting: controller.NewFairSemaphore(1, 0)}
	declare := func(f family) {
		all := append([]family{f}, l.families[f.Prefix[0]]...)
		slices.SortStableFunc(all, func(a, b family) int { return len(b.Prefix) - len(a.Prefix) })
		l.families[f.Prefix[0]] = all
	}
	for _, f := range c.Families {
		declare(family{Family: f})
	}
	for _, n := range c.Numerous {
		f := *l.family([]byte(n.Prefix))
		f.Prefix, f.numerous = n.Prefix, true
		declare(f)
	}
	table := derived.Open(c.Store, "budget", "")
	l.book = &book{table: table}
	l.follower, err = controlstore.LoadAndWatch(ctx, c.Store, c.Logger, controlstore.Memory{
		What: "the sizes of records", LoadView: l.load, Apply: l.apply, Table: table, Awaited: true,
	})
	if err != nil {
		table.Close()
		return nil, fmt.Errorf("budget: %w", err)
	}
	return l, nil
}

// Close stops watching the metadata store.
func (l *Ledger) Close() error {
	l.follower.Close()
	l.book.table.Close()
	return nil
}

// Used returns the bytes charged to an account for its rows.
func (l *Ledger) Used(ctx context.Context, account string) (int64, error) {
	if err := l.follower.CatchUp(ctx); err != nil {
		return 0, controlstore.Failed("budget.Used", err)
	}
	l.mu.Lock()
	a, err := *l.book.account(account), l.book.table.Err()
	l.mu.Unlock()
	if a.accuracy == exact || err != nil {
		return a.used, controlstore.Failed("budget.Used", err)
	}
	used, err := l.count(ctx, account)
	return used, controlstore.Failed("budget.Used", err)
}

// Total returns the bytes charged to all accounts, and to the largest account. These are estimates if there are more
// numerous rows than the Ledger caches.
func (l *Ledger) Total() (all, largest int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.book.accounts {
		all, largest = all+a.used, max(largest, a.used)
	}
	return all, largest
}

func (b *book) account(id string) *account {
	if b.accounts[id] == nil {
		b.accounts[id] = &account{id: id, accuracy: b.initial}
	}
	return b.accounts[id]
}

func (b *book) get(row rowID) charge {
	// A Numerous row has only a hash, and its charge is kept in memory.
	if row.key == "" {
		return b.numerous[row.hash]
	} else if f := derived.Fields(b.table.Get(rowEntry + row.key)); f != nil {
		return charge{bytes: int32(f.Uint()), to: b.account(string(f.Next()))}
	}
	return charge{}
}

// set replaces the charge for a row. The zero charge removes it.
func (b *book) set(row rowID, c charge) {
	old := b.get(row)
	old.addTimes(-1)
	c.addTimes(1)
	switch {
	case c == old:
	case c.numerous:
		b.numerous[row.hash] = c
	case row.key == "":
		delete(b.numerous, row.hash)
	default:
		var value []byte
		if old.to != nil {
			b.addToSum(old.to, -old.bytes)
		}
		if c.to != nil {
			b.addToSum(c.to, c.bytes)
			value = derived.AppendField(binary.AppendUvarint(nil, uint64(c.bytes)), c.to.id)
		}
		b.table.Set(rowEntry+row.key, value)
	}
}

func (b *book) addToSum(a *account, bytes int32) {
	var value []byte
	if sum, _ := binary.Varint(b.table.Get(sumEntry + a.id)); sum+int64(bytes) != 0 {
		value = binary.AppendVarint(nil, sum+int64(bytes))
	}
	b.table.Set(sumEntry+a.id, value)
}

// addTimes adds a multiple of the charge to its account, if it has one.
func (c charge) addTimes(n int64) {
	if c.to == nil {
		return
	}
	c.to.used += n * int64(c.bytes)
	if c.numerous {
		c.to.numerous += n * int64(c.bytes)
	}
}

func (l *Ledger) hash(key []byte) uint64 { return maphash.Bytes(l.seed, key) }

func (l *Ledger) idOf(f *family, key []byte) rowID {
	if f.numerous {
		return rowID{hash: l.hash(key)}
	}
	return rowID{key: string(key)}
}

func (l *Ledger) family(key []byte) *family {
	if len(key) == 0 {
		return &l.defaultFamily
	}
	all := l.families[key[0]]
	for i := range all {
		// Most prefixes differ in their last byte.
		if p, n := all[i].Prefix, len(all[i].Prefix); len(key) >= n && key[n-1] == p[n-1] && string(key[:n]) == p {
			return &all[i]
		}
	}
	return &l.defaultFamily
}

// price returns the charge for a row, which is zero if the row is not charged to any account. known is false if the row
// should have an owner and has none. same holds the charges for other rows of the same commit.
func (l *Ledger) price(b *book, same map[rowID]charge, f *family, key, value []byte) (c charge, known bool) {
	if f.Unowned || len(value) == kv.CounterLen { // watchers do not see counters
		return charge{}, true
	}
	owner := ""
	switch {
	case f.Parent != nil:
		parent := rowID{key: string(f.Parent(key, value))}
		if c.to = same[parent].to; c.to == nil {
			c.to = b.get(parent).to
		}
		if c.to == nil {
			return charge{}, true // the parent is gone
		}
	case f.Owner != nil:
		if owner = f.Owner(key, value); owner == "" {
			return charge{}, true // the row belongs to the server
		}
	default:
		if owner = controlstore.AccountInKey(key); owner == "" {
			return charge{}, false
		}
	}
	if c.to == nil {
		c.to = b.account(owner)
	}
	c.numerous = f.numerous
	c.bytes = RowOverhead + int32(max(f.Weight, 1)*(len(key)+len(value))+termOverhead*f.Terms(value))
	return c, true
}

// charges returns the new charges for the rows of a commit, and the key of a row whose owner is unknown, if there is
// one. The caller holds l.mu.
func (l *Ledger) charges(puts []kv.KV, deletes [][]byte) (all map[rowID]charge, unknown []byte) {
	all = map[rowID]charge{}
	for _, key := range deletes {
		if f := l.family(key); !f.Unowned {
			all[l.idOf(f, key)] = charge{}
		}
	}
	// Price parents first, because a child row is charged to its parent's account.
	for _, children := range []bool{false, true} {
		for _, put := range puts {
			f := l.family(put.Key)
			if f.Unowned || (f.Parent != nil) != children {
				continue
			}
			c, known := l.price(l.book, all, f, put.Key, put.Value)
			all[l.idOf(f, put.Key)] = c
			if !known {
				unknown = put.Key
			}
		}
	}
	return all, unknown
}

func (l *Ledger) apply(ev kv.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, _ := l.charges(ev.Puts, ev.Deletes)
	for row, c := range all {
		l.book.set(row, c)
		if l.book.changes != nil && row.key == "" {
			l.book.changes[row.hash] = c
		}
	}
	l.book.table.Advance(ev.Index)
	if len(l.book.numerous) > l.book.spared+l.cfg.Remembered {
		l.forget()
	}
}

// Admit returns an error if a batch for the control shard does not fit in the budget. Otherwise it calls commit and
// returns its result.
func (l *Ledger) Admit(ctx context.Context, b *kv.Batch, commit func() (kv.Result, error)) (kv.Result, error) {
	c, ok := ctx.Value(callKey{}).(*call)
	// The call is exempt, or is the server's own work; see For.
	if !ok {
		return commit()
	}
	growth, err := l.reserve(ctx, b, nil)
	if errs.ReasonOf(err) == Exceeded { // the ledger may not yet reflect a deletion that freed space
		if err = l.follower.CatchUp(ctx); err == nil {
			growth, err = l.reserve(ctx, b, c)
		}
	}
	if err != nil {
		return kv.Result{}, err
	}
	defer l.release(growth)
	res, err := commit()
	if err == nil {
		if len(growth) > 0 {
			c.fitted.Store(true)
		}
		_ = l.follower.Await(ctx, res.Index) // the commit has succeeded even if the wait is cut short
	}
	return res, err
}

// reserve reserves the bytes that a batch adds for each account, and returns them. If c is not nil, the batch may be a
// follow-up of that call.
func (l *Ledger) reserve(ctx context.Context, b *kv.Batch, c *call) (map[string]int64, error) {
	for {
		growth, inexact, err := l.tryReserve(b, c)
		if inexact == "" {
			return growth, err
		}
		if _, err := l.count(ctx, inexact); err != nil {
			return nil, err
		}
	}
}

// tryReserve is like reserve, but may instead return an account whose rows must be counted first.
func (l *Ledger) tryReserve(b *kv.Batch, c *call) (_ map[string]int64, inexact string, _ error) {
	var puts []kv.KV
	var deletes [][]byte // ranges are omitted: their rows make room once they are gone
	for i := range b.Ops {
		switch op := &b.Ops[i]; op.Kind {
		case kv.OpPut:
			puts = append(puts, kv.KV{Key: op.Key, Value: op.Value})
		case kv.OpDelete:
			deletes = append(deletes, op.Key)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	all, unknown := l.charges(puts, deletes)
	if unknown != nil {
		return nil, "", errs.Wrap("budget.Admit", errs.Internal, fmt.Errorf(
			"row %.16q… has no owner: put the account into its key, or declare its controlstore.Family", unknown))
	}
	growth := map[string]int64{}
	for row, now := range all {
		if old := l.book.get(row); old.to != nil {
			growth[old.to.id] -= int64(old.bytes)
		}
		if now.to != nil {
			growth[now.to.id] += int64(now.bytes)
		}
	}
	if err := l.book.table.Err(); err != nil {
		return nil, "", err
	}
	for id, more := range growth {
		switch a, limit := l.book.account(id), l.cfg.Limit(id); {
		case more <= 0:
			delete(growth, id)
		// The batch fits, even if a.used is only an upper bound.
		case a.accuracy != uncounted && a.used+l.reserved[id]+more <= limit:
		case a.accuracy != exact:
			return nil, id, nil
		// Over the limit, only a call that has already committed may continue, by up to FollowUp bytes.
		case c == nil || !c.fitted.Load() || c.beyond.Add(more) > FollowUp:
			return nil, "", errs.New(errs.Limit, Exceeded,
				"The account's metadata would exceed its record-bytes quota of %d bytes. Delete policies, tags, "+
					"templates or other resources, or ask the operator to raise the quota.",
				limit)
		}
	}
	for id, more := range growth {
		l.reserved[id] += more
	}
	return growth, "", nil
}

func (l *Ledger) release(growth map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, more := range growth {
		l.reserved[id] -= more
	}
}
