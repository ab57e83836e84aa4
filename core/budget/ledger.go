package budget

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowOverhead is what each row counts for besides its key and its value: about its entries in maps and indexes.
const RowOverhead = 256

// termOverhead is what each member of the Lists of a controlstore.Family counts for besides its stored bytes.
const termOverhead = 128

// Config holds what a Ledger needs.
type Config struct {
	Store    kv.Store
	Families []controlstore.Family
	Limit    func(account string) int64 // in bytes
	Logger   *slog.Logger
}

// Ledger knows how many bytes each account's rows count for. It is safe for concurrent use. Close it before its store.
type Ledger struct {
	cfg      Config
	families []controlstore.Family // the longest prefixes first
	seed     maphash.Seed
	follower *controlstore.Follower

	mu       sync.Mutex
	book     book
	reserved map[string]int64 // by account: bytes of admitted commits that the book may not include yet
}

// book holds the charges for all rows that have an owner.
type book struct {
	rows     map[uint64]charge // by the hash of the key, which takes a fraction of the key's memory
	accounts map[string]*account
}

type account struct {
	id   string
	used int64
}

type charge struct {
	to    *account
	bytes int64
}

// Open reads the rows of the control shard once, and then follows the store.
func Open(ctx context.Context, c Config) (_ *Ledger, err error) {
	l := &Ledger{cfg: c, families: slices.Clone(c.Families), seed: maphash.MakeSeed(), reserved: map[string]int64{}}
	slices.SortFunc(l.families, func(a, b controlstore.Family) int { return len(b.Prefix) - len(a.Prefix) })
	l.follower, err = controlstore.Follow(ctx, c.Store, c.Logger, controlstore.Memory{
		What: "the sizes of records", Load: l.load, Apply: l.apply, Awaited: true,
	})
	if err != nil {
		return nil, fmt.Errorf("budget: %w", err)
	}
	return l, nil
}

// Close stops following the store.
func (l *Ledger) Close() error {
	l.follower.Close()
	return nil
}

// Used returns how many bytes an account's rows count for.
func (l *Ledger) Used(ctx context.Context, account string) (int64, error) {
	if err := l.follower.CatchUp(ctx); err != nil {
		return 0, controlstore.Failed("budget.Used", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.book.account(account).used, nil
}

// Total returns how many bytes the rows of all accounts count for, and the part of the account that has most.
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
		b.accounts[id] = &account{id: id}
	}
	return b.accounts[id]
}

// set replaces the charge for a row. The zero charge removes it.
func (b *book) set(row uint64, c charge) {
	if old := b.rows[row]; old.to != nil {
		old.to.used -= old.bytes
	}
	if c.to == nil {
		delete(b.rows, row)
		return
	}
	b.rows[row] = c
	c.to.used += c.bytes
}

func (l *Ledger) hash(key []byte) uint64 { return maphash.Bytes(l.seed, key) }

func (l *Ledger) family(key []byte) controlstore.Family {
	for i := range l.families {
		if prefix := l.families[i].Prefix; len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix {
			return l.families[i]
		}
	}
	return controlstore.Family{}
}

// price returns the charge for a row, which is zero if the row counts for no account. known is false if the row should
// have an owner and has none. same holds the charges for other rows of the same commit.
func (l *Ledger) price(b *book, same map[uint64]charge, key, value []byte) (c charge, known bool) {
	f := l.family(key)
	if f.Unowned || len(value) == kv.CounterLen { // watchers do not see counters
		return charge{}, true
	}
	owner := ""
	switch {
	case f.Parent != nil:
		parent := l.hash(f.Parent(key, value))
		if c.to = cmp.Or(same[parent].to, b.rows[parent].to); c.to == nil {
			return charge{}, true // the parent is gone
		}
	case f.Owner != nil:
		if owner = f.Owner(key, value); owner == "" {
			return charge{}, true // the server's own
		}
	default:
		if owner = controlstore.AccountInKey(key); owner == "" {
			return charge{}, false
		}
	}
	if c.to == nil {
		c.to = b.account(owner)
	}
	c.bytes = RowOverhead + int64(max(f.Weight, 1)*(len(key)+len(value))+termOverhead*f.Terms(value))
	return c, true
}

// charges returns the new charges for the rows of a commit, and the key of a row whose owner is unknown, if there is
// one. The caller holds l.mu.
func (l *Ledger) charges(puts []kv.KV, deletes [][]byte) (all map[uint64]charge, unknown []byte) {
	all = make(map[uint64]charge, len(puts)+len(deletes))
	for _, key := range deletes {
		all[l.hash(key)] = charge{}
	}
	for _, children := range []bool{false, true} {
		for _, put := range puts {
			if (l.family(put.Key).Parent != nil) != children {
				continue
			}
			c, known := l.price(&l.book, all, put.Key, put.Value)
			if all[l.hash(put.Key)] = c; !known {
				unknown = put.Key
			}
		}
	}
	return all, unknown
}

func (l *Ledger) load(it kv.Iterator, _ kv.Index) error {
	b := book{rows: map[uint64]charge{}, accounts: map[string]*account{}}
	for ok := it.First(); ok; {
		if f := l.family(it.Key()); f.Unowned && !l.subdivided(f) { // there may be millions of such rows
			ok = it.SeekGE(keys.PrefixEnd([]byte(f.Prefix)))
			continue
		}
		c, _ := l.price(&b, nil, it.Key(), it.Value())
		b.set(l.hash(it.Key()), c)
		ok = it.Next()
	}
	if err := it.Close(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.book = b
	return nil
}

// subdivided reports whether some rows with the prefix of f belong to another family.
func (l *Ledger) subdivided(f controlstore.Family) bool {
	return slices.ContainsFunc(l.families, func(other controlstore.Family) bool {
		return other.Prefix != f.Prefix && strings.HasPrefix(other.Prefix, f.Prefix)
	})
}

func (l *Ledger) apply(ev kv.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, _ := l.charges(ev.Puts, ev.Deletes)
	for row, c := range all {
		l.book.set(row, c)
	}
}

// Admit returns an error if a batch for the control shard does not fit in the budget. Otherwise it calls commit and
// returns its result.
func (l *Ledger) Admit(ctx context.Context, b *kv.Batch, commit func() (kv.Result, error)) (kv.Result, error) {
	c, ok := ctx.Value(callKey{}).(*call)
	if !ok {
		return commit()
	}
	growth, err := l.reserve(b, nil)
	if errs.ReasonOf(err) == Exceeded { // the book may lack a deletion that has made room
		if err = l.follower.CatchUp(ctx); err == nil {
			growth, err = l.reserve(b, c)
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
func (l *Ledger) reserve(b *kv.Batch, c *call) (map[string]int64, error) {
	var puts []kv.KV
	var deletes [][]byte // ranges are left out: their rows make room once they are gone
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
		return nil, errs.Wrap("budget.Admit", errs.Internal, fmt.Errorf(
			"row %.16q… has no owner: put the account into its key, or declare its controlstore.Family", unknown))
	}
	growth := map[string]int64{}
	for row, now := range all {
		if old := l.book.rows[row]; old.to != nil {
			growth[old.to.id] -= old.bytes
		}
		if now.to != nil {
			growth[now.to.id] += now.bytes
		}
	}
	for id, more := range growth {
		switch limit := l.cfg.Limit(id); {
		case more <= 0:
			delete(growth, id)
		case l.book.account(id).used+l.reserved[id]+more <= limit:
		case c == nil || !c.fitted.Load() || c.beyond.Add(more) > FollowUp:
			return nil, errs.New(errs.Limit, Exceeded,
				"The records of the account would exceed its quota record-bytes "+
					"of %d bytes. Delete policies, tags, templates or other resources, or ask the operator for more.",
				limit)
		}
	}
	for id, more := range growth {
		l.reserved[id] += more
	}
	return growth, nil
}

func (l *Ledger) release(growth map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, more := range growth {
		l.reserved[id] -= more
	}
}
