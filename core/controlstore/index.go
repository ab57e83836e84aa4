package controlstore

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/RaduBerinde/btreemap"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Entry says under which terms an [Index] lists an id. A term is a path, such as "image/<viewer>/<owner>".
type Entry struct {
	ID    string
	Terms []string
}

// Indexer returns the entries for a row. rest is the key after the prefix that the Indexer is declared for.
type Indexer func(rest string, value []byte) ([]Entry, error)

// Index finds rows by something other than their keys, such as their account, so that a call need not read the rows of
// all accounts. An Index lives in memory and follows the store. It therefore covers the rows of older versions of this
// program, also while they still write. It is safe for concurrent use. Close it before its store.
type Index struct {
	indexers map[string]Indexer
	log      *slog.Logger
	store    kv.Store
	what     string

	opening sync.Mutex
	rows    *Follower // nil until the rows have been read

	mu   sync.RWMutex
	copy postings
}

// postings are the entries of all rows, sorted by term and id.
type postings struct {
	sorted *btreemap.BTreeMap[posting, struct{}]
	byRow  map[string][]*indexed
}

// indexed is an Entry with its row. Each of its terms ends in a slash.
type indexed struct {
	Entry
	row string
}

type posting struct {
	term string
	of   *indexed
}

func comparePostings(a, b posting) int {
	if order := strings.Compare(a.term, b.term); order != 0 {
		return order
	}
	return cmp.Or(strings.Compare(a.of.ID, b.of.ID), strings.Compare(a.of.row, b.of.row))
}

// OpenIndex indexes the rows whose keys begin with the prefixes in indexers. No prefix may begin with another. what
// says what the rows hold, for logs. A row that cannot be decoded is logged and left out. A node with a
// kv.Share serves no listings, so it reads the rows only when it first needs them; the rows must have no share.Rule.
func OpenIndex(
	ctx context.Context, store kv.Store, log *slog.Logger, what string, indexers map[string]Indexer,
) (x *Index, err error) {
	x = &Index{indexers: indexers, log: log, store: store, what: what}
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
	if x.rows == nil {
		x.rows, err = Follow(ctx, x.store, x.log, Memory{What: x.what, Load: x.load, Apply: x.apply, Awaited: true})
	}
	return err
}

// Close stops following the store.
func (x *Index) Close() {
	x.opening.Lock()
	defer x.opening.Unlock()
	if x.rows != nil {
		x.rows.Close()
	}
}

func (x *Index) load(it kv.Iterator, _ kv.Index) error {
	all := postings{sorted: btreemap.New[posting, struct{}](16, comparePostings), byRow: map[string][]*indexed{}}
	for _, prefix := range slices.Sorted(maps.Keys(x.indexers)) {
		for ok := it.SeekGE([]byte(prefix)); ok && hasPrefix(it.Key(), prefix); ok = it.Next() {
			all.set(string(it.Key()), x.entries(prefix, it.Key(), it.Value()))
		}
	}
	if err := it.Close(); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.copy = all
	return nil
}

func (x *Index) apply(ev kv.Event) {
	changed := map[string][]Entry{}
	for prefix := range x.indexers {
		for _, row := range ev.Deletes {
			if hasPrefix(row, prefix) {
				changed[string(row)] = nil
			}
		}
		for _, put := range ev.Puts {
			if hasPrefix(put.Key, prefix) {
				changed[string(put.Key)] = x.entries(prefix, put.Key, put.Value)
			}
		}
	}
	if len(changed) == 0 {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for row, entries := range changed {
		x.copy.set(row, entries)
	}
}

func hasPrefix(row []byte, prefix string) bool {
	return len(row) >= len(prefix) && string(row[:len(prefix)]) == prefix
}

func (x *Index) entries(prefix string, row, value []byte) []Entry {
	entries, err := x.indexers[prefix](string(row[len(prefix):]), value)
	if err != nil {
		x.log.Error("row is unreadable, so listings leave it out", "row", string(row), "err", err)
		return nil
	}
	return entries
}

// set replaces the entries of a row.
func (p *postings) set(row string, entries []Entry) {
	for _, old := range p.byRow[row] {
		for _, term := range old.Terms {
			p.sorted.Delete(posting{term, old})
		}
	}
	delete(p.byRow, row)
	for _, e := range entries {
		of := &indexed{Entry{e.ID, make([]string, len(e.Terms))}, row}
		for i, term := range e.Terms {
			of.Terms[i] = term + "/"
			p.sorted.ReplaceOrInsert(posting{of.Terms[i], of}, struct{}{})
		}
		p.byRow[row] = append(p.byRow[row], of)
	}
}

// first returns the first posting from a term and an id on.
func (p *postings) first(term, id string) (found posting, ok bool) {
	for found = range p.sorted.Ascend(btreemap.GE(posting{term, &indexed{Entry: Entry{ID: id}}}),
		btreemap.Max[posting]()) {
		return found, true
	}
	return found, false
}

// indexTimeout is how long a read waits for an Index that is behind the store.
const indexTimeout = 30 * time.Second

// Each calls f with the ids that are listed under one of the paths or below them, until f returns false or an error.
// The ids come once each, in ascending order, beginning after the id after. The work depends only on what is listed
// there.
//
// The index includes all that v does, and perhaps later commits. So f must read the row from v, and skip the row if it
// is absent or not what the term says. A row of v is missed only if a later commit has taken its term away.
func (x *Index) Each(v kv.View, paths []string, after string, f func(id string) (bool, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), indexTimeout)
	defer cancel()
	err := x.open(ctx)
	if err == nil {
		err = x.rows.Await(ctx, v.Index())
	}
	if err != nil {
		return Failed("controlstore.Index", err)
	}
	for heads := x.heads(paths, after); len(heads) > 0; {
		id := heads[0].of.ID
		if more, err := f(id); !more || err != nil {
			return err
		}
		heads = x.advance(heads, id)
	}
	return nil
}

func compareIDs(a, b posting) int { return strings.Compare(a.of.ID, b.of.ID) }

// heads returns for each term at or below the paths its first posting after an id, sorted by id.
func (x *Index) heads(paths []string, after string) (heads []posting) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		path += "/"
		for p, ok := x.copy.first(path, ""); ok && strings.HasPrefix(p.term, path); {
			if head, ok := x.copy.first(p.term, after+"\x00"); ok && head.term == p.term {
				heads = append(heads, head)
			}
			p, ok = x.copy.first(p.term+"\x00", "")
		}
	}
	slices.SortFunc(heads, compareIDs)
	return heads
}

// advance replaces the heads that have an id by the next postings of their terms.
func (x *Index) advance(heads []posting, id string) []posting {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for len(heads) > 0 && heads[0].of.ID == id {
		term := heads[0].term
		heads = slices.Delete(heads, 0, 1)
		if next, ok := x.copy.first(term, id+"\x00"); ok && next.term == term {
			at, _ := slices.BinarySearchFunc(heads, next, compareIDs)
			heads = slices.Insert(heads, at, next)
		}
	}
	return heads
}
