package controlstore

import (
	"bytes"
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// Entry holds the search terms under which an [Index] lists an id. A term is a path, such as "image/<viewer>/<owner>".
// Terms and ids with a NUL are omitted.
type Entry struct {
	ID    string
	Terms []string
}

// Indexer returns the entries for a row. rest is the key after the prefix that the Indexer is declared for.
type Indexer func(rest string, value []byte) ([]Entry, error)

// Index finds rows by something other than their keys, such as their account, so that a call need not read the rows of
// all accounts. An Index is a derived.Table that watches the metadata store. It therefore covers the rows of older
// releases, even while they still write. It is safe for concurrent use. Close it before its store.
type Index struct {
	indexers map[string]Indexer
	prefixes []string // the keys of indexers, sorted
	log      *slog.Logger
	store    kv.Store
	what     string

	opening lock.Mutex
	rows    *Follower // nil until the rows have been read

	mu    sync.RWMutex
	table *derived.Table
}

// The entries of the table.
const (
	rowEntry     = "r" // row -> the keys of its postings
	postingEntry = "p" // term, slash, NUL, id, NUL, row -> nothing
)

// posting lists an id under a term, which ends in a slash.
type posting struct{ term, id string }

// OpenIndex indexes the rows whose keys begin with the prefixes in indexers. No prefix may begin with another. The
// argument what describes the rows and must differ for each Index. Indexers must depend only on their arguments. A row
// that cannot be decoded is logged and left out. A node with a partial replica (kv.Share) serves no listings, so it
// reads the rows only when it first needs them; the rows must have no share.Rule.
func OpenIndex(
	ctx context.Context, store kv.Store, log *slog.Logger, what string, indexers map[string]Indexer,
) (x *Index, err error) {
	x = &Index{indexers: indexers, prefixes: slices.Sorted(maps.Keys(indexers)), log: log, store: store, what: what}
	if kv.ShareOf(store) == nil {
		if err := x.open(ctx); err != nil {
			return nil, err
		}
	}
	return x, nil
}

func (x *Index) open(ctx context.Context) (err error) {
	x.opening.Lock()
	defer x.opening.Unlock()
	if x.rows != nil {
		return nil
	}
	x.table = derived.Open(x.store, x.what, "")
	x.rows, err = LoadAndWatch(ctx, x.store, x.log, Memory{
		What: x.what, LoadView: x.load, Apply: x.apply, Table: x.table, Awaited: true,
	})
	if err != nil {
		x.table.Close()
	}
	return err
}

// Close stops watching the metadata store.
func (x *Index) Close() {
	x.opening.Lock()
	defer x.opening.Unlock()
	if x.rows != nil {
		x.rows.Close()
		x.table.Close()
	}
}

func (x *Index) load(ctx context.Context, v kv.View) error {
	source := derived.Source{Set: x.set}
	for _, prefix := range x.prefixes {
		source.Ranges = append(source.Ranges, derived.Prefix(prefix))
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.table.Load(ctx, v, source)
}

func (x *Index) apply(ev kv.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, row := range ev.Deletes {
		x.set(row, kv.Value{})
	}
	for _, put := range ev.Puts {
		x.set(put.Key, kv.Value{Data: put.Value, Revision: ev.Index})
	}
	x.table.Advance(ev.Index)
}

func hasPrefix(row []byte, prefix string) bool {
	return len(row) >= len(prefix) && string(row[:len(prefix)]) == prefix
}

func (x *Index) entries(prefix string, row, value []byte) []Entry {
	entries, err := x.indexers[prefix](string(row[len(prefix):]), value)
	if err != nil {
		x.log.Error("row is unreadable, so listings omit it", "row", string(row), "err", err)
		return nil
	}
	return entries
}

// set replaces the postings of a row, which was deleted if the revision is 0.
func (x *Index) set(row []byte, v kv.Value) {
	// Prefixes do not nest, so only the last one that sorts at or before the row can match.
	at := sort.Search(len(x.prefixes), func(n int) bool { return x.prefixes[n] > string(row) }) - 1
	if at < 0 || !hasPrefix(row, x.prefixes[at]) {
		return
	}
	var postings []byte
	if v.Revision != 0 {
		for _, e := range x.entries(x.prefixes[at], row, v.Data) {
			for _, term := range e.Terms {
				// NUL is the separator, so omit terms and ids that contain one.
				if p := term + "/\x00" + e.ID; strings.Count(p, "\x00") == 1 {
					postings = derived.AppendField(postings, p)
				}
			}
		}
	}
	setAll := func(all derived.Fields, value []byte) {
		for len(all) > 0 {
			x.table.Set(postingEntry+string(all.Next())+"\x00"+string(row), value)
		}
	}
	if old := x.table.Get(rowEntry + string(row)); !bytes.Equal(old, postings) {
		// A nil value deletes an entry; an empty one stores it.
		setAll(old, nil)
		setAll(postings, []byte{})
		x.table.Set(rowEntry+string(row), postings)
	}
}

// postings returns the postings whose keys begin with prefix, from the key prefix+from on. The caller holds x.mu.
func (x *Index) postings(prefix, from string) iter.Seq[posting] {
	return func(yield func(posting) bool) {
		for rest := range x.table.Scan(postingEntry+prefix, from) {
			term, id, _ := strings.Cut(prefix+string(rest), "\x00")
			if id, _, _ = strings.Cut(id, "\x00"); !yield(posting{term, id}) {
				return
			}
		}
	}
}

func (x *Index) first(prefix, from string) (posting, bool) {
	for p := range x.postings(prefix, from) {
		return p, true
	}
	return posting{}, false
}

// next returns the first posting of a term after an id.
func (x *Index) next(term, id string) (posting, bool) { return x.first(term+"\x00", id+"\x01") }

// indexTimeout is how long a read waits for an Index that is behind the metadata store.
const indexTimeout = 30 * time.Second

// Each calls f with the ids that are listed under one of the paths or below them, until f returns false or an error.
// Each id is visited once, in ascending order, beginning after the id after. The cost depends only on the number of
// entries under those paths.
//
// The index is at least as recent as v. So f must read the row from v, and skip the row if it is absent or does not
// match the term. A row of v is missed only if a later commit has removed its term.
func (x *Index) Each(v kv.View, paths []string, after string, f func(id string) (bool, error)) error {
	if err := x.await(context.Background(), v.Index()); err != nil {
		return err
	}
	heads, err := x.heads(paths, after)
	for err == nil && len(heads) > 0 {
		id := heads[0].id
		if more, err := f(id); !more || err != nil {
			return err
		}
		heads, err = x.advance(heads, id)
	}
	return Failed("controlstore.Index", err)
}

// IDs returns the ids that are listed under a path or below it as of the commit index or a later commit, once each and
// in ascending order.
func (x *Index) IDs(ctx context.Context, index kv.Index, path string) (ids []string, _ error) {
	if err := x.await(ctx, index); err != nil {
		return nil, err
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	for p := range x.postings(path+"/", "") {
		ids = append(ids, p.id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), Failed("controlstore.Index", x.table.Err())
}

func (x *Index) await(ctx context.Context, index kv.Index) error {
	ctx, cancel := context.WithTimeout(ctx, indexTimeout)
	defer cancel()
	err := x.open(ctx)
	if err == nil {
		err = x.rows.Await(ctx, index)
	}
	return Failed("controlstore.Index", err)
}

func compareIDs(a, b posting) int { return strings.Compare(a.id, b.id) }

// heads returns for each term at or below the paths its first posting after an id, sorted by id.
func (x *Index) heads(paths []string, after string) (heads []posting, _ error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		if path += "/"; strings.Contains(path, "\x00") { // a client may send a NUL, which no term contains
			continue
		}
		// Visit each term once: term+"\x01" sorts after all of its postings.
		for p, ok := x.first(path, ""); ok; p, ok = x.first(path, p.term[len(path):]+"\x01") {
			if p.id > after {
				heads = append(heads, p)
			} else if head, ok := x.next(p.term, after); ok {
				heads = append(heads, head)
			}
		}
	}
	slices.SortFunc(heads, compareIDs)
	return heads, x.table.Err()
}

// advance replaces each head for the given id with the next posting of its term, keeping heads sorted.
func (x *Index) advance(heads []posting, id string) ([]posting, error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for len(heads) > 0 && heads[0].id == id {
		term := heads[0].term
		heads = slices.Delete(heads, 0, 1)
		if next, ok := x.next(term, id); ok {
			at, _ := slices.BinarySearchFunc(heads, next, compareIDs)
			heads = slices.Insert(heads, at, next)
		}
	}
	return heads, x.table.Err()
}
