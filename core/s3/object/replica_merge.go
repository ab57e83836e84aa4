package object

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Two copies of a version converge regardless of the order of replication offers. For tags, the ACL and the legal hold,
// the later change wins. For retention, the stricter one wins.

// merge is the result of merging an offer into a version. If one attribute is refused, the others are still merged.
type merge struct {
	changed bool
	refusal error
}

// merge merges a replication offer for the same version into r.
func (tx *keyTx) merge(r *record, a *replication.Acceptance) (m merge) {
	if r.Is(rows.FlagMarker) {
		return m
	}
	have, offered := &r.Detail, &a.Record.Detail
	// wins resolves a conflict by modification time. Ties go to the original, and then to the order of the values.
	wins := func(offeredAt, haveAt int64, order int) bool {
		switch {
		case offeredAt != haveAt:
			return offeredAt > haveAt
		case order != 0 && a.FromReplica != r.isReplica():
			return r.isReplica()
		}
		return order > 0
	}
	if a.WithTags && wins(offered.TagsChanged, have.TagsChanged, slices.Compare(offered.Tags, have.Tags)) {
		have.Tags, have.TagsChanged, m.changed = offered.Tags, offered.TagsChanged, true
	}
	// An empty Owner means that the bucket's owner owns the version.
	if a.WithACL && r.Owner == "" && tx.b.settings.ownership.aclsEnabled() &&
		wins(offered.ACLChanged, have.ACLChanged, bytes.Compare(offered.ACL, have.ACL)) {
		if grants, err := decodeGrants(offered.ACL); err != nil || tx.b.settings.blockPublic(tx.b.Name, grants) != nil {
			m.refusal = errs.New(errs.Denied, AccessDenied, "The destination blocks public ACLs.")
		} else {
			have.ACL, have.ACLChanged, m.changed = offered.ACL, offered.ACLChanged, true
		}
	}
	lock, other := lockOf(have), lockOf(offered)
	if !tx.b.Lock.Enabled {
		if other.Hold == HoldOn || other.Retention.active(tx.now) {
			m.refusal = invalidRequest("Destination bucket must have Object Lock enabled.")
		}
		return m
	}
	if other.Hold != HoldUnset && wins(offered.HoldChanged, have.HoldChanged, cmp.Compare(other.Hold, lock.Hold)) {
		if lock.Hold == HoldOn && other.Hold == HoldOff && a.KeepHold {
			m.refusal = errs.New(errs.Denied, AccessDenied,
				"The legal hold stays at the destination until its operator runs aureole region unlock.")
		} else {
			lock.Hold, have.HoldChanged, m.changed = other.Hold, offered.HoldChanged, true
		}
	}
	if next := stricter(lock.Retention, other.Retention, tx.now); next != lock.Retention {
		if err := tx.writer.quotas.checkRetention(tx.b, lock.Retention, next); err != nil {
			m.refusal = err
		} else {
			lock.Retention, m.changed = next, true
		}
	}
	setLock(have, lock)
	return m
}

// stricter returns the weakest retention that protects as well as both a and b: the later date, in compliance mode if
// either is in effect in that mode.
func stricter(a, b Retention, now kv.Time) Retention {
	if a.Until.Before(b.Until) {
		a, b = b, a
	}
	if b.active(now) || a.Until.Equal(b.Until) {
		// The modes are ordered: none, governance, compliance.
		a.Mode = max(a.Mode, b.Mode)
	}
	return a
}
