package object

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RenameInput is the input of Rename: the object with one key gets another key in the same bucket.
type RenameInput struct {
	Bucket        string
	Source        string
	Key           string
	SrcConditions ReadConditions
	// on an existing object with the new key; If-None-Match "*" requires that there is none
	Conditions ReadConditions
	Token      string // identifies the request, so that clients can repeat it; may be ""
}

// MaxToken is the maximum length of a token.
const MaxToken = 64

// Rename changes an object's key, and replaces an existing object with that key. It needs one commit and writes only
// rows: metadata, tags, lock, encryption and times are kept, and the blobs of the object data are not copied.
func (s *Service) Rename(ctx context.Context, who iam.Principal, in *RenameInput) error {
	return failed("object.Rename", in.Key, s.rename(ctx, &who, in))
}

func (s *Service) rename(ctx context.Context, who *iam.Principal, in *RenameInput) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutObject, in.Bucket, in.Key)
	if err != nil {
		return err
	}
	for _, action := range [...]string{actGetObject, actDeleteObject} {
		if err := s.access.allow(ctx, who, action, b, in.Source); err != nil {
			return err
		}
	}
	// Conditions on the destination's ETag or time reveal those values, so they require read permission.
	if c := &in.Conditions; len(c.IfMatch) > 0 || !c.IfModifiedSince.IsZero() || !c.IfUnmodifiedSince.IsZero() ||
		slices.ContainsFunc(c.IfNoneMatch, func(etag string) bool { return etag != "*" }) {
		if err := s.access.allow(ctx, who, actGetObject, b, in.Key); err != nil { // see mayCompare
			return err
		}
	}
	switch {
	case in.Source == in.Key:
		return invalidRequest("An object cannot be renamed to its own name.")
	case len(in.Token) > MaxToken:
		return invalidArgument("A client token can have at most %d characters", MaxToken)
	}
	if err := errors.Join(checkKey(in.Key), checkKey(in.Source)); err != nil {
		return err
	}
	err = s.writer.change(ctx, b, in.Key, func(tx *keyTx) error { return tx.rename(who, in) })
	if errs.KindOf(err) == errs.NotFound {
		return s.access.hideNotFound(ctx, who, b, in.Source, err)
	}
	return err
}

// rename adds the changes to the batch of a transaction on the new key.
func (tx *keyTx) rename(who *iam.Principal, in *RenameInput) error {
	if tx.b.Versioning != VersioningOff {
		return errs.New(errs.NotImplemented, NotImplemented,
			"Renaming is not implemented in buckets that have or had versioning")
	}
	src := keyTx{writer: tx.writer, ctx: tx.ctx, b: tx.b, key: in.Source, row: rows.ObjectKey(tx.b.ID, in.Source)}
	if err := src.readCurrent(); err != nil {
		return err
	}
	token := ""
	if in.Token != "" {
		// The renamed object stores the token with its source key, to recognize a repeated request.
		token = in.Token + "\x00" + in.Source
		if again, err := tx.renamedBefore(in.Token, token); again || err != nil {
			if again {
				return errNoChange
			}
			return err
		}
	}
	if src.cur == nil {
		return noSuchKey(in.Source)
	}
	if err := in.SrcConditions.checkSource(onRenameSource, src.cur, tx.now.Latest); err != nil {
		return err
	}
	if err := in.checkDestination(tx.cur, tx.now.Latest); err != nil {
		return err
	}
	src.now = tx.now
	if err := src.mayReplace(who, actDeleteObject, src.cur); err != nil {
		return err
	}
	if err := tx.mayReplace(who, actPutObject, tx.cur); err != nil {
		return err
	}
	// Authorize the tags, ACL and encryption that carry over to the new key.
	if err := tx.mayKeep(who, in.Source, src.cur); err != nil {
		return err
	}
	if err := src.checkUnlocked(src.cur); err != nil {
		return err
	}
	if tx.cur != nil {
		if err := tx.releaseVersion(tx.cur); err != nil {
			return err
		}
	}
	rec := *src.cur
	rec.Detail.Renamed = token
	if rec.Import != nil { // the next run of the migration must not delete the new key
		rec.Import = &rows.Import{ETag: rec.Import.ETag}
	}
	rec.Detail.Annotations = rec.Detail.Annotations.Renamed(in.Source, in.Key)
	if err := tx.moveBody(&src, &rec); err != nil {
		return err
	}
	tx.newVersion = rec.ID
	tx.batch.IfRevision(src.row, src.curRev)
	tx.batch.Delete(src.row)
	tx.batch.Put(tx.row, rec.Encode())
	return nil
}

// renamedBefore reports whether the object with the new key is the result of an earlier, identical request. If the
// token was used with another source, it returns an error.
func (tx *keyTx) renamedBefore(token, full string) (bool, error) {
	if tx.cur == nil || tx.cur.Detail.Renamed == "" {
		return false, nil
	}
	if tx.cur.Detail.Renamed == full {
		return true, nil
	}
	if before, _, _ := strings.Cut(tx.cur.Detail.Renamed, "\x00"); before == token {
		return false, errs.New(errs.Invalid, IdempotencyMismatch, "The client token was used for another request.")
	}
	return false, nil
}

// checkDestination checks the conditions against the object that has the new key.
func (in *RenameInput) checkDestination(cur *record, now time.Time) error {
	c := in.Conditions
	if cur == nil || cur.Is(rows.FlagMarker) {
		if len(c.IfMatch) > 0 {
			return preconditionFailed("If-Match")
		}
		return nil
	}
	if failed := c.failed(cur, now); failed != "" {
		return preconditionFailed(failed)
	}
	return nil
}

// moveBody moves the rows of the data of src to the key of tx. It stores the key that the blobs were written for,
// because their back references keep it.
func (tx *keyTx) moveBody(src *keyTx, rec *record) error {
	move := func(from, to []byte) error {
		v, err := tx.writer.kv.Get(tx.ctx, src.shard(), from)
		if errors.Is(err, kv.ErrNotFound) {
			return errAgain // the object was deleted in between
		} else if err != nil {
			return err
		}
		tx.batch.Put(to, v.Data)
		tx.batch.Delete(from)
		return nil
	}
	if !rec.Upload.IsZero() {
		// Delete the old key's idempotency record for CompleteMultipartUpload.
		tx.batch.Delete(rows.DoneKey(tx.b.ID, src.key, rec.Upload))
	}
	switch {
	case rec.Is(rows.FlagInline):
		return move(rows.BodyKey(tx.b.ID, src.key, rec.ID), rows.BodyKey(tx.b.ID, tx.key, rec.ID))
	case rec.Is(rows.FlagManifest):
		m, err := tx.writer.index.manifestOf(tx.ctx, tx.b, src.key, rec.ID)
		if err != nil {
			if isMoved(err) {
				return errAgain
			}
			return err
		}
		for i := range uint32(len(m.Starts) + 1) {
			if err := move(rows.ChunkKey(tx.b.ID, src.key, rec.ID, i),
				rows.ChunkKey(tx.b.ID, tx.key, rec.ID, i)); err != nil {
				return err
			}
		}
	case len(rec.Detail.Blobs) == 0:
		return nil
	}
	if rec.Detail.OriginalKey == "" {
		rec.Detail.OriginalKey = src.key
	}
	if rec.Detail.OriginalKey == tx.key {
		tx.batch.Delete(rec.MovedRow(tx.b.ID))
		rec.Detail.OriginalKey = ""
		return nil
	}
	// This row leads from the original key, which the blobs name, to the object's current key.
	tx.batch.Put(rec.MovedRow(tx.b.ID), []byte(tx.key))
	return nil
}
