package object

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ImportService writes object versions migrated from another system, preserving their IDs, times and ETags. It is for
// the operator, and does not authorize. Imports cause no notifications and no replication.
type ImportService struct{ writer *writer }

const (
	maxImportedID      = 1024
	maxImportedETag    = 128
	maxImportedHeaders = 8 << 10 // other stores allow more metadata than S3
	maxClockSkew       = 15 * time.Minute
)

// ImportAction describes what Import does with a version. Each action is idempotent.
type ImportAction string

// The actions.
const (
	ImportPut    ImportAction = "put"    // add the version, or replace the version with that ID
	ImportUpdate ImportAction = "update" // change the headers, the metadata, the tags and the lock
	ImportDelete ImportAction = "delete"
)

// VersionName identifies a version in a bucket.
type VersionName struct {
	Key string `json:"key"`
	ID  string `json:"id"` // "null" for the null version
}

// ImportInput is the input of Import.
type ImportInput struct {
	VersionName
	rows.Stamp
	Account string       `json:"account"` // must own the bucket, whose name may pass to another account
	Action  ImportAction `json:"action"`
	// Replace a version even if it was not imported from Stamp.Source.
	Overwrite bool `json:"overwrite,omitzero"`

	// Order is the position among the versions of the key, as a Unix time in nanoseconds. Modified cannot be the
	// position: several versions may have one time, and a multipart upload has the time of its start.
	Order    int64     `json:"order,omitzero"`
	Modified time.Time `json:"modified,omitzero"`
	Marker   bool      `json:"marker,omitzero"`

	Size       int64          `json:"size,omitzero"`
	Parts      []ImportPart   `json:"parts,omitzero"`
	ETag       string         `json:"etag,omitzero"`       // without quotes; computed if empty
	OpaqueETag bool           `json:"opaqueETag,omitzero"` // the object data need not match ETag
	Checksum   checksum.Value `json:"checksum,omitzero"`
	// Uses the default key; EncryptNone selects the bucket's method.
	Encryption EncryptionMethod `json:"encryption,omitzero"`

	StorageClass string        `json:"storageClass,omitzero"`
	Headers      Headers       `json:"headers,omitzero"`
	UserMetadata []Meta        `json:"userMetadata,omitzero"`
	Tags         []tagging.Tag `json:"tags,omitzero"`
	Lock         ObjectLock    `json:"lock,omitzero"` // the default retention of the bucket does not apply
}

// ImportPart is a part of an imported version.
type ImportPart struct {
	Number int   `json:"number"`
	Size   int64 `json:"size"`
}

// Validate returns an error of the kind Invalid if the key or the version ID is malformed.
func (n VersionName) Validate() error {
	if n.ID == "" || len(n.ID) > maxImportedID || !plainText(n.ID) {
		return invalidArgument("A version ID must have 1 to %d letters, digits or characters of +-./:=_~",
			maxImportedID)
	}
	if strings.Contains(n.Key, "\x00") { // no request could read or delete the version
		return invalidArgument("The key has a null character.")
	}
	return checkKey(n.Key)
}

// plainText reports whether s needs no escaping in XML and in lists of ETags.
func plainText(s string) bool {
	return strings.Trim(s, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+-./:=_~") == ""
}

// Validate returns the errors of Import that depend on neither the bucket nor the object data.
func (in *ImportInput) Validate() error {
	if in.Source == 0 || !slices.Contains([]ImportAction{ImportPut, ImportUpdate, ImportDelete}, in.Action) {
		return invalidArgument("An import needs a source and an action.")
	}
	if err := in.VersionName.Validate(); err != nil || in.Action == ImportDelete {
		return err
	}
	latest, sum, retention := time.Now().Add(maxClockSkew), in.Checksum, in.Lock.Retention
	switch {
	case in.Modified.Unix() < 0 || in.Modified.After(latest) || in.Order <= 0 || in.Order > latest.UnixNano():
		return invalidArgument("The time of the version is before 1970 or in the future.")
	case in.Size < 0 || in.Size > MaxObjectSize || in.Marker && in.Size > 0:
		return invalidArgument("The size %d is not possible.", in.Size)
	case len(in.ETag) > maxImportedETag || !plainText(in.ETag):
		return invalidArgument("The ETag is not valid.")
	case !sum.IsZero() && (!sum.Algorithm.Valid() || len(sum.Sum) != sum.Algorithm.Size()):
		return invalidArgument("The checksum is not valid.")
	case in.Encryption >= EncryptCustomer:
		return invalidArgument("The method of encryption cannot be imported.")
	case in.Lock.Hold > HoldOff || retention.Mode > LockCompliance || retention.Until.Year() > 9999:
		return invalidArgument("The lock is not valid.")
	}
	_, err := storageclass.Parse(in.StorageClass)
	return errors.Join(err, in.checkParts(), in.checkHeaders(), tagging.Check(in.Tags, tagging.MaxOfObject))
}

func (in *ImportInput) checkParts() error {
	last, left := 0, in.Size
	for _, p := range in.Parts {
		if p.Number <= last || p.Number > MaxParts || p.Size < 0 || p.Size > left {
			return invalidArgument("Part %d is out of order, or exceeds the object.", p.Number)
		}
		last, left = p.Number, left-p.Size
	}
	if last > 0 && left != 0 {
		return invalidArgument("The sizes of the parts do not add up to the size of the object.")
	}
	return nil
}

func (in *ImportInput) checkHeaders() error {
	h := &in.Headers
	values := h.ContentType + h.CacheControl + h.ContentDisposition + h.ContentEncoding + h.ContentLanguage +
		h.Expires + h.WebsiteRedirect
	size, valid := len(values), httpguts.ValidHeaderFieldValue(values)
	for _, m := range in.UserMetadata { // only the names need checking, because responses encode the values
		size, valid = size+len(m.Name)+len(m.Value), valid && httpguts.ValidHeaderFieldName(m.Name)
	}
	if !valid || size > maxImportedHeaders {
		return invalidArgument("The metadata exceeds %d bytes, or has a character that HTTP forbids.",
			maxImportedHeaders)
	}
	return nil
}

// Bucket returns a bucket, or an error of the kind NotFound.
func (s *ImportService) Bucket(ctx context.Context, name string) (Bucket, error) {
	b, err := s.writer.catalog.loadBucket(ctx, name)
	if err != nil {
		return Bucket{}, failed("object.ImportBucket", name, err)
	}
	return b.Bucket, nil
}

// Import changes one version durably, and reports whether its body has matched a checksum. Only ImportPut reads body.
// An error has the kind Exists for a version from elsewhere or another account's bucket, Denied for a legal hold or a
// compliance retention, and Invalid for a body that does not match.
func (s *ImportService) Import(ctx context.Context, bucket string, in *ImportInput, body io.Reader) (bool, error) {
	if err := in.Validate(); err != nil {
		return false, err
	}
	b, err := s.writer.catalog.bucket(ctx, bucket)
	if err == nil && b.Owner.AccountID != in.Account {
		return false, errs.New(errs.Exists, "", "The bucket belongs to another account.")
	}
	verified := in.Verified
	if err == nil && in.Action == ImportPut {
		verified, err = s.put(ctx, b, in, body)
	} else if err == nil {
		err = s.writer.change(ctx, b, in.Key, func(tx *keyTx) error { return tx.changeImported(in) })
	}
	return verified, failed("object.Import", in.Key, err)
}

// ImportState describes a version for a migration. The zero value is a version that does not exist.
type ImportState struct {
	rows.Stamp
	Order int64 `json:"order,omitzero"` // see ImportInput
}

// Find returns the state of each version.
func (s *ImportService) Find(ctx context.Context, bucket string, names []VersionName) ([]ImportState, error) {
	b, err := s.writer.catalog.bucket(ctx, bucket)
	states := make([]ImportState, len(names))
	for i := 0; i < len(names) && err == nil; i++ {
		var r *record
		if r, err = s.writer.index.findOrNil(ctx, b, names[i]); r != nil {
			states[i] = ImportState{r.stamp(), r.ID.Time().UnixNano()}
		}
	}
	return states, failed("object.FindImported", bucket, err)
}

func (ix *index) findOrNil(ctx context.Context, b *bucket, n VersionName) (*record, error) {
	f, err := ix.find(ctx, b, n.Key, n.ID)
	if kind := errs.KindOf(err); err != nil && (kind == errs.NotFound || kind == errs.Invalid) {
		return nil, nil
	}
	return f.record, err
}

func (r *record) stamp() rows.Stamp {
	if r.Import == nil {
		return rows.Stamp{}
	}
	return r.Import.Stamp
}

// ImportedPage is a page of the versions that came from one source.
type ImportedPage struct {
	Versions []VersionName `json:"versions"`
	Next     []byte        `json:"next"` // nil on the last page
}

// List returns the versions that came from a source. from is nil, or Next of the previous page. The noncurrent versions
// come first, so that a caller who deletes versions misses none that becomes current.
func (s *ImportService) List(ctx context.Context, bucket string, source uint64, from []byte) (ImportedPage, error) {
	var page ImportedPage
	b, err := s.writer.catalog.bucket(ctx, bucket)
	if err != nil {
		return page, failed("object.ListImported", bucket, err)
	}
	family, current := byte(rows.FamObject), rows.BucketPrefix(rows.FamObject, b.ID)
	// The listing is still among the noncurrent versions. When they run out, the next page starts on the current ones.
	if !bytes.HasPrefix(from, current) {
		family, page.Next = rows.FamVersion, current
	}
	if from != nil && !bytes.HasPrefix(from, rows.BucketPrefix(family, b.ID)) {
		return page, invalidArgument("The position is not in this bucket.")
	}
	err = s.writer.catalog.read(ctx, b, func(view kv.View) (err error) {
		it := rows.Scan(view, rows.Span(family, b.ID, from))
		for n, ok := 0, it.First(); ok && err == nil; n, ok = n+1, it.Next() {
			if n == MaxListKeys {
				page.Next = bytes.Clone(it.Key())
				break
			}
			var r record
			if _, err = r.DecodeSummary(it.Value()); err != nil || r.stamp().Source != source {
				continue
			}
			key := string(it.Key()[len(current):])
			if family == rows.FamVersion {
				_, key, _, _, err = rows.DecodeKeyed(it.Key())
			}
			page.Versions = append(page.Versions, VersionName{key, r.versionID(VersioningEnabled)})
		}
		return errors.Join(err, it.Close())
	})
	return page, failed("object.ListImported", bucket, err)
}
