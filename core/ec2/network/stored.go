package network

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/accountcache"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// This file holds the lookups that a Service with an accountCache makes in its local replica without loading an
// account.

// rowName is the key of a row without RowPrefix: the tag and the id.
func rowName(tag byte, id string) string { return string(tag) + id }

// The lookup terms of Service.index. placement.go defines more.
const (
	termAccount = "a/"    // account -> the names of its rows, except for its interfaces and defaults
	termVNI     = "vni/"  // digits -> the names of the rows of VPCs and peerings
	termLabel   = "dns/"  // first label of a DNS name -> the ids of frontends
	termSweep   = "sweep" // rows awaiting Sweep; an entry is a row name and its dependencies, space-separated
)

func indexers() map[string]controlstore.Indexer {
	all := map[string]controlstore.Indexer{}
	for tag := range ownedTables(newState()) {
		if tag != tagDefaults {
			all[string(rowKey(tag, ""))] = func(id string, data []byte) ([]controlstore.Entry, error) {
				return indexEntries(tag, id, data), nil
			}
		}
	}
	return all
}

// indexEntries returns a row's index entries. Even a malformed row is listed under its account, so that loading the
// account reports it.
func indexEntries(tag byte, id string, data []byte) (all []controlstore.Entry) {
	name, terms := rowName(tag, id), []string(nil)
	for _, account := range accountsOfRow(tag, id, data) {
		if account != "" {
			terms = append(terms, termAccount+account)
		}
	}
	add := func(id, term string) { all = append(all, controlstore.Entry{ID: id, Terms: []string{term}}) }
	switch tag {
	case tagVPC:
		terms = append(terms, termVNI+vniDigits(id))
	case tagPeering:
		terms = append(terms, termVNI+peeringDigits(id)[0], termVNI+peeringDigits(id)[1])
		if p := new(Peering); schema.Decode(data, p) == nil && p.State != PeeringActive {
			// Sweep also needs the peer VPC's row, to fail a request whose VPC is gone.
			add(name+" "+rowName(tagVPC, p.PeerVPC), termSweep)
		}
	case tagNAT:
		if g := new(NATGateway); schema.Decode(data, g) == nil && g.Ended.IsZero() {
			all = placementEntries(tag, id, g.placements(), g.Host, g.ServedBy)
		} else {
			add(name, termSweep)
		}
	case tagFrontend:
		if f := new(Frontend); schema.Decode(data, f) == nil {
			all = placementEntries(tag, id, f.placements(), f.Hosts()...)
			add(id, termLabel+f.label())
		}
	}
	return append(all, controlstore.Entry{ID: name, Terms: terms})
}

// listed returns the index entries under a term, as of the state's commit or later. The caller must not hold s.mu.
func listed(ctx context.Context, s *Service, term string) ([]string, error) {
	s.mu.RLock()
	applied := s.mu.applied
	s.mu.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, accountcache.LoadTimeout)
	defer cancel()
	found, err := s.index.IDs(ctx, applied, term)
	return found, controlstore.Failed("network.Index", err)
}

// find returns a record of any account, or nil if there is none. It loads no account, because the id may be from
// another tenant. The caller must not hold s.mu.
func find[T any](s *Service, id string, in func(*state) *table[T]) (*T, error) {
	s.mu.RLock()
	t := in(s.mu.state)
	v := t.get(id)
	s.mu.RUnlock()
	// Without an index, all accounts are in memory, so a miss is final.
	if v != nil || id == "" || s.index == nil {
		return v, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), accountcache.LoadTimeout)
	defer cancel()
	row, err := s.conf.Replica.Get(ctx, kv.Control, rowKey(t.tag, id))
	// An id that is too long for a key cannot exist.
	if errors.Is(err, kv.ErrNotFound) || errors.Is(err, kv.ErrTooLarge) {
		return nil, nil
	} else if err == nil {
		v, err = t.decode(row.Data)
	}
	if err != nil {
		return nil, controlstore.Failed("network.Read", err)
	}
	return v, nil
}

// findAll is like find for several ids. It omits the records that do not exist.
func findAll[T any](s *Service, ids []string, in func(*state) *table[T]) (all []*T, _ error) {
	for _, id := range ids {
		if v, err := find(s, id, in); err != nil {
			return nil, err
		} else if v != nil {
			all = append(all, v)
		}
	}
	return all, nil
}

// listedAt returns the ids listed under key. It uses the in-memory index x if all accounts are in memory, and otherwise
// looks up term+key in Service.index.
func listedAt(ctx context.Context, s *Service, term, key string, x func(*state) index) ([]string, error) {
	if s.index != nil {
		if key == "" || strings.ContainsAny(key, "/\x00") {
			return nil, nil
		}
		return listed(ctx, s, term+key)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Clone(x(s.mu.state)[key]), nil
}

type storedRow struct {
	name string
	kv.Value
}

// appendRows appends the named rows, skipping any that do not exist.
func appendRows(rows []storedRow, v kv.View, names []string) ([]storedRow, error) {
	for _, name := range names {
		if value, err := v.Get(rowKey(name[0], name[1:])); err == nil {
			rows = append(rows, storedRow{name, value})
		} else if !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	return rows, nil
}

// commitRows is like [Service.commit], for a decide function that needs only the named rows. It loads no account.
func commitRows(ctx context.Context, s *Service, op string, names []string, decide func(*Tx) error) error {
	if s.index == nil {
		return s.commit(ctx, op, "", nil, decide)
	}
	return controlstore.UpdateView(ctx, s.store, op, func(v kv.View, b *kv.Batch) error {
		tx := s.Begin(b, "")
		// decide sees a temporary state that holds only the named rows.
		tx.partial = newState()
		rows, err := appendRows(nil, v, names)
		for _, row := range rows {
			err = errors.Join(err, tx.partial.byTag[row.name[0]].put(row.name[1:], row.Data, row.Revision))
		}
		if err == nil {
			err = decide(tx)
		}
		tx.Flush()
		return err
	}, s)
}
