package iam

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// When the identities of a shared account have diverged, after a restore, a failover or a cut, one region's copy
// replaces the other. That must not revive a credential that the losing region has revoked. So the account's record
// lists its latest revocations, the regions merge these lists, and every import applies the result.

// maxRevocations limits the list of an account. The users with the most entries lose their oldest, so that a user who
// keeps replacing a key cannot push out the entries of others.
const maxRevocations = 500

// revocations maps a fact about a credential to its last change.
type revocations map[string]revocation

type revocation struct {
	// At is in Unix milliseconds. It is negative if the fact no longer holds, as for a key that was activated again.
	At   int64  `json:"t"`
	User uint32 `json:"u"` // a checksum of the user's ID
}

// factChange is a fact about a credential of a user that a batch makes true or false.
type factChange struct {
	userID string
	holds  bool
}

func fact(kind, credential string) string {
	return fmt.Sprintf("%.10x", sha256.Sum256([]byte(kind+" "+credential)))
}

func keyDeleted(id string) string  { return fact("deleted", id) }
func keyInactive(id string) string { return fact("inactive", id) }

// passwordReplaced returns "" for a user without a password. The hash is salted with the user's ID.
func passwordReplaced(u userRecord) string {
	if u.Login == nil {
		return ""
	}
	return fact("password", string(u.Login.Hashes[0]))
}

func magnitude(n int64) int64 { return max(n, -n) }

// mergeRevocations decodes and merges lists, which may come from the other region. The later change of a fact wins.
func mergeRevocations(lists ...string) revocations {
	all := revocations{}
	for _, text := range lists {
		var list revocations
		_ = json.Unmarshal([]byte(text), &list) // an empty or malformed list revokes nothing
		for name, r := range list {
			old := all[name]
			later := cmp.Or(cmp.Compare(magnitude(r.At), magnitude(old.At)), cmp.Compare(r.At, old.At),
				cmp.Compare(r.User, old.User)) > 0
			if later && len(name) <= 20 && magnitude(r.At) < 1<<53 {
				all[name] = r
			}
		}
	}
	return all
}

func (r revocations) encode() string {
	if len(r) == 0 {
		return ""
	}
	names, kept := slices.Sorted(maps.Keys(r)), revocations{}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(magnitude(r[b].At), magnitude(r[a].At)) })
	rank, ofUser := map[string]int{}, map[uint32]int{}
	for _, name := range names {
		rank[name] = ofUser[r[name].User]
		ofUser[r[name].User]++
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
	for _, name := range names[:min(len(names), maxRevocations)] {
		kept[name] = r[name]
	}
	text, _ := json.Marshal(kept) // has only strings and numbers
	return string(text)
}

// changedFacts returns the facts that a batch makes true or false.
func (d *directory) changedFacts(b *kv.Batch) (map[string]factChange, error) {
	type password struct{ fact, userID string }
	facts, passwords := map[string]factChange{}, map[password]int{}
	ofKey := func(k keyRecord, holds bool) factChange {
		return factChange{valueOf[userRecord](d.lookup(Holder{KindUser, k.Account, k.User})).ID, holds}
	}
	for _, op := range b.Ops {
		switch prefix, id, h := splitRow(op.Key); {
		case prefix == rowKey && op.Kind == kv.OpDelete:
			facts[keyDeleted(id)] = ofKey(d.keys[id], true)
		case prefix == rowKey:
			var k keyRecord
			if err := schema.Decode(op.Value, &k); err != nil {
				return nil, err
			}
			old, existed := d.keys[id]
			if !existed { // the operator can choose an ID, and so reuse it
				facts[keyDeleted(id)] = ofKey(k, false)
			}
			if !existed || old.Off != k.Off {
				facts[keyInactive(id)] = ofKey(k, k.Off)
			}
		case h.Kind == KindUser:
			var u userRecord
			if op.Kind == kv.OpPut {
				if err := schema.Decode(op.Value, &u); err != nil {
					return nil, err
				}
			}
			// Count, because renaming a user deletes one row and puts another.
			old := valueOf[userRecord](d.lookup(h))
			passwords[password{passwordReplaced(old), old.ID}]--
			passwords[password{passwordReplaced(u), u.ID}]++
		}
	}
	for p, n := range passwords {
		if p.fact != "" && n != 0 {
			facts[p.fact] = factChange{p.userID, n < 0}
		}
	}
	return facts, nil
}

// planRevocations adds the revocations that a batch makes to the record of the account.
func (d *directory) planRevocations(b *kv.Batch, account string) error {
	facts, err := d.changedFacts(b)
	a, exists := d.accounts[account]
	if err != nil || len(facts) == 0 || !exists {
		return err
	}
	row := rowAccount + account
	if i := slices.IndexFunc(b.Ops, func(op kv.Op) bool { return string(op.Key) == row }); i >= 0 {
		if b.Ops[i].Kind != kv.OpPut {
			return nil
		}
		a = accountRecord{}
		if err := schema.Decode(b.Ops[i].Value, &a); err != nil {
			return err
		}
		b.Ops = slices.Delete(b.Ops, i, i+1)
	}
	list := mergeRevocations(a.Revocations)
	for name, change := range facts {
		at, user := max(time.Now().UnixMilli(), magnitude(list[name].At)+1), crc32.ChecksumIEEE([]byte(change.userID))
		if change.holds {
			list[name] = revocation{at, user}
		} else if list[name].At > 0 {
			list[name] = revocation{-at, user}
		}
	}
	a.Revocations = list.encode()
	b.Put([]byte(row), schema.Encode(&a))
	return nil
}

// revoke merges another list into that of an account, and applies the result.
func (all identities) revoke(account, other string) {
	a := all[rowAccount+account].(*accountRecord)
	list := mergeRevocations(a.Revocations, other)
	a.Revocations = list.encode()
	deleted := func(id string) bool { return list[keyDeleted(id)].At > 0 }
	for row, r := range all {
		switch r := r.(type) {
		case *keyRecord:
			r.Off = r.Off || list[keyInactive(r.ID)].At > 0
			if deleted(r.ID) {
				delete(all, row)
			}
		case *userRecord:
			if r.Keys = slices.DeleteFunc(r.Keys, deleted); len(r.Keys) == 0 {
				r.Keys = nil
			}
			if list[passwordReplaced(*r)].At > 0 {
				r.Login = nil
			}
		}
	}
}

// Revocations returns the latest revocations of a shared account, for [Service.MergeRevocations] in the other region.
func (s *Service) Revocations(account string) (string, error) {
	a, err := s.cache.account(account)
	return a.Revocations, err
}

// MergeRevocations revokes the access keys and passwords of an account that the other region has revoked.
func (s *Service) MergeRevocations(ctx context.Context, account, theirs string) error {
	if own, err := s.Revocations(account); err != nil || mergeRevocations(own, theirs).encode() == own {
		return err
	}
	audited, changed := beginImport(ctx, account), 0
	err := s.update(ctx, account, opImport, func(b *kv.Batch) error {
		next, err := s.cache.dir.identitiesOf(account)
		if err != nil || len(next) == 0 {
			return err
		}
		next.revoke(account, theirs)
		err = s.cache.dir.planImport(b, account, next)
		changed = len(b.Ops)
		return err
	})
	if err == nil {
		audited(changed)
	}
	return err
}
