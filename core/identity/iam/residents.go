package iam

import (
	"errors"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/accountcache"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxUnsaved limits how many keys, users and roles of evicted accounts can have last-used times waiting to be stored.
const maxUnsaved = 16384

// residency describes which accounts a directory has.
type residency struct {
	partial  bool     // some accounts may not be resident (cached in memory)
	detached bool     // this is a temporary directory for an account that is being loaded
	since    kv.Index // the commit at which the rows were read

	residents accountcache.Cache // without a limit, the directory has all accounts and keeps no residents
	unsaved   map[string]*usage  // unsaved usage of evicted accounts, by ID
}

// resident is an account that is loaded in a directory.
type resident = accountcache.Account

// rowSizes holds the results of rowSize for the rows of an account, by key.
type rowSizes map[string]int

// rowSize returns a row's cost against Config.CacheBytes.
func rowSize(row, value []byte) int { return len(row) + len(value) + 256 }

// covers reports whether the directory has all rows of an account, which need not exist.
func (d *directory) covers(account string) bool {
	// A name that is no account id, such as "" or "aws", never needs loading.
	return !d.partial || d.residents.Get(account) != nil || len(account) != accountLen
}

// sizesOf returns the sizes of the rows of an account, or nil before its load has ended.
func sizesOf(r *resident) rowSizes {
	sizes, _ := r.Value.(rowSizes)
	return sizes
}

// admit adds an account to the set of resident (cached) accounts.
func (d *directory) admit(account string) *resident {
	r := d.residents.Admit(account)
	if r.Value == nil {
		r.Value = rowSizes{}
	}
	return r
}

// accountOfRow returns the account that a row belongs to, or "". If value is nil, it uses the directory's copy of the
// row.
func (d *directory) accountOfRow(row, value []byte) string {
	switch prefix, rest, h := splitRow(row); {
	case prefix == rowKey && value == nil:
		return d.keys[rest].Account
	case prefix == rowKey:
		return controlstore.Field("a")(row, value)
	case prefix == rowOwner && value == nil:
		return d.owners[rest]
	case prefix == rowOwner:
		return string(value)
	case prefix == rowAccount, prefix == rowPolicy, prefix == rowSignIn:
		return rest[:min(len(rest), accountLen)]
	default:
		return h.Account
	}
}

// add is like put, but charges the row's size to its account, and skips the rows of accounts that the directory lacks.
func (d *directory) add(row, value []byte, rev kv.Index) error {
	if d.residents.Limit == 0 {
		return d.put(row, value, rev)
	}
	prefix, rest, _ := splitRow(row)
	switch account := d.accountOfRow(row, value); {
	case prefix == rowUsage && d.unsaved[rest] != nil:
		return d.unsaved[rest].merge(value)
	// Skip last-used times of uncached entities, AWS policies in a temporary directory, and rows of uncached accounts.
	case prefix == rowUsage && d.partial && d.byID[rest] == nil && d.keys[rest].ID == "",
		prefix == rowAWSPolicy && d.detached, !d.covers(account):
		return nil
	case account != "":
		r, size := d.admit(account), rowSize(row, value)
		d.residents.Grow(account, size-sizesOf(r)[string(row)])
		sizesOf(r)[string(row)] = size
	}
	return d.put(row, value, rev)
}

// discard undoes add.
func (d *directory) discard(row []byte) {
	prefix, rest, _ := splitRow(row)
	switch r := d.residents.Get(d.accountOfRow(row, nil)); {
	case prefix == rowUsage:
		delete(d.unsaved, rest)
	case prefix == rowAWSPolicy && d.detached:
		return
	case r != nil:
		d.residents.Grow(r.ID, -sizesOf(r)[string(row)])
		delete(sizesOf(r), string(row))
		if len(sizesOf(r)) == 0 && !d.detached {
			d.residents.Forget(r)
		}
	}
	d.remove(row)
}

// apply applies a commit, unless the rows were read after that commit. A malformed row affects only its own account,
// user or key.
func (d *directory) apply(ev kv.Event) (err error) {
	if ev.Index <= d.since {
		return nil
	}
	for n, p := range ev.Puts {
		if isOwnRow(p.Key) {
			err = errors.Join(err, d.add(p.Key, p.Value, ev.Revision(n)))
		}
	}
	for _, row := range ev.Deletes {
		if isOwnRow(row) {
			d.discard(row)
		}
	}
	return err
}

// merge merges in one account's detached directory, which must reflect the same commit.
func (d *directory) merge(part *directory) {
	for id := range part.keys {
		d.restoreUsage(part, id)
	}
	for id := range part.byID {
		d.restoreUsage(part, id)
	}
	maps.Copy(d.accounts, part.accounts)
	maps.Copy(d.byCanon, part.byCanon)
	maps.Copy(d.owners, part.owners)
	maps.Copy(d.keys, part.keys)
	maps.Copy(d.creds, part.creds)
	maps.Copy(d.usage, part.usage)
	maps.Copy(d.byID, part.byID)
	maps.Copy(d.byARN, part.byARN)
	maps.Copy(d.stale, part.stale)
	mergeIn(&d.signIns, part.signIns)
	mergeIn(&d.entities, part.entities)
	mergeIn(&d.folded, part.folded)
	mergeIn(&d.policies, part.policies)
	mergeIn(&d.holders, part.holders)
	mergeIn(&d.bounded, part.bounded)
	d.compile()
}

// restoreUsage moves the unsaved last-used times of id from d into part, the directory of its reloaded account.
func (d *directory) restoreUsage(part *directory, id string) {
	if old := d.unsaved[id]; old != nil {
		u := part.usageOf(id)
		for i := range u.millis {
			u.millis[i].Store(max(u.millis[i].Load(), old.millis[i].Load()))
		}
		u.latest.Store(old.latest.Load())
		delete(d.unsaved, id)
	}
}

// drop evicts an account's rows, but keeps its last-used times until they are stored.
func (d *directory) drop(r *resident) {
	for row := range sizesOf(r) {
		// id becomes the entity's or the access key's id, under which last-used times are kept.
		_, id, h := splitRow([]byte(row))
		if e := d.entities[scope{h.Kind, r.ID}][h.Name]; e != nil {
			id = e.common().ID
		} else if !strings.HasPrefix(row, rowKey) {
			id = ""
		}
		if u := d.usage[id]; u != nil && u.latest.Load() > u.stored.Load() && len(d.unsaved) < maxUnsaved {
			d.unsaved[id] = u
		}
		d.remove([]byte(row))
	}
	d.compile()
	d.partial = true
}
