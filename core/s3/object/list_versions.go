package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const actListVersions = "s3:ListBucketVersions"

// ListVersionsInput is the input of ListVersions.
type ListVersionsInput struct {
	Bucket          string
	Prefix          string
	Delimiter       string
	KeyMarker       string // a key or a common prefix
	VersionIDMarker string // with KeyMarker: list older versions of that key than this one, then the following keys
	Restores        bool   // include the restore status of archived objects
	MaxKeys         int    // 0 returns an empty page; values above MaxListKeys are reduced to it
}

// VersionEntry is a version or delete marker in a listing.
type VersionEntry struct {
	Key          string
	VersionID    string // "null" for null versions, whatever the versioning state of the bucket
	IsLatest     bool
	DeleteMarker bool
	Size         int64
	ETag         string // without quotes; "" for a delete marker
	LastModified time.Time
	StorageClass string
	Owner        *Owner // shared with other entries
	Checksums    []checksum.Algorithm
	ChecksumType checksum.Type
	Imported     bool // LastModified is from a migration source
	Restore      *Restore
}

// ListVersionsPage is a page of a listing of versions.
type ListVersionsPage struct {
	Entries        []VersionEntry // sorted by key, then newest version first
	CommonPrefixes []string
	Truncated      bool
	NextKey        string // KeyMarker and VersionIDMarker for the next page, if Truncated is set
	NextVersionID  string
}

// ListVersions returns a page of the versions and delete markers of a bucket, sorted by key in byte order, and the
// newest version of each key first. It reads one snapshot and keeps only the page in memory.
func (s *Service) ListVersions(
	ctx context.Context, who iam.Principal, in *ListVersionsInput,
) (*ListVersionsPage, error) {
	page, err := s.listVersions(ctx, &who, in)
	if err != nil {
		return nil, failed("object.ListVersions", in.Bucket, err)
	}
	return page, nil
}

func (s *Service) listVersions(
	ctx context.Context, who *iam.Principal, in *ListVersionsInput,
) (*ListVersionsPage, error) {
	b, err := s.catalog.bucket(ctx, in.Bucket)
	if err != nil {
		// An unauthorized caller gets AccessDenied instead of learning that the bucket is missing.
		_, denied := s.access.authorizeBucket(ctx, who, actListVersions, in.Bucket, "")
		return nil, cmp.Or(denied, err)
	}
	if err := s.access.allowList(ctx, who, actListVersions, b, in.Prefix, in.Delimiter, in.MaxKeys); err != nil {
		return nil, err
	}
	l := versionLister{in: in, b: b, max: min(in.MaxKeys, MaxListKeys), page: &ListVersionsPage{},
		owners: owners{access: s.access, ctx: ctx, b: b}}
	if in.Restores {
		l.restores = time.Now()
	}
	if err := l.readMarker(ctx, s.index); err != nil {
		return nil, err
	}
	err = s.catalog.read(ctx, b, func(view kv.View) error { return l.fill(ctx, view) })
	if err != nil {
		return nil, err
	}
	return l.page, nil
}

// versionLister merges the rows of current and noncurrent versions into one page. Every key with noncurrent versions
// also has a current one. So it iterates over the current versions and looks up the noncurrent ones of each key.
type versionLister struct {
	in   *ListVersionsInput
	b    *bucket
	max  int
	page *ListVersionsPage

	restores time.Time // time for which the state of restores is shown; zero shows none

	visit func(key string, r *record, latest bool) // gets the whole record of each entry; may be nil

	marker rows.VersionID // parsed in.VersionIDMarker; zero if that is empty or "null"

	current, older   rows.Iterator
	positioned, done bool   // state of the iterator older: whether it is positioned, and whether it is exhausted
	row              []byte // scratch: the prefix of the rows of a key's noncurrent versions
	skip             skipper
	scanned          int
	owners           owners
}

func (l *versionLister) readMarker(ctx context.Context, ix *index) (err error) {
	switch v := l.in.VersionIDMarker; {
	case l.in.MaxKeys < 0:
		return invalidArgument("Argument maxKeys must be an integer between 0 and 2147483647")
	case v == "":
	case l.in.KeyMarker == "":
		return invalidArgument("A version-id marker cannot be specified without a key marker.")
	default:
		l.marker, err = ix.resolve(ctx, l.b, l.in.KeyMarker, v)
	}
	return err
}

// start returns the first key that the page may contain. That is the key of the markers if it may have more versions to
// list. Else it is the first key after KeyMarker, or after the common prefix that KeyMarker belongs to.
func (l *versionLister) start() (key []byte, ok bool) {
	at := lister{prefix: []byte(l.in.Prefix), delimiter: []byte(l.in.Delimiter), after: []byte(l.in.KeyMarker)}
	if l.in.VersionIDMarker != "" && bytes.HasPrefix(at.after, at.prefix) &&
		rollUp(at.after, at.prefix, at.delimiter) == nil {
		return at.after, true
	}
	return at.start()
}

// fill reads the page from a snapshot.
func (l *versionLister) fill(ctx context.Context, view kv.View) error {
	if l.max == 0 {
		return nil
	}
	l.current = rows.Scan(view, listSpan(l.b.ID, l.in.Prefix, l.in.Delimiter, l.max))
	l.older = view.Scan(rows.Span(rows.FamVersion, l.b.ID, nil))
	return errors.Join(l.scan(ctx), l.current.Close(), l.older.Close())
}

func (l *versionLister) scan(ctx context.Context) error {
	head := rows.BucketPrefix(rows.FamObject, l.b.ID)
	first, ok := l.start()
	if !ok {
		return nil
	}
	prefix, delimiter := []byte(l.in.Prefix), []byte(l.in.Delimiter)
	var rec record
	for ok := l.current.SeekGE(append(slices.Clone(head), first...)); ok; {
		if err := l.step(ctx); err != nil {
			return err
		}
		key := l.current.Key()[len(head):]
		if cp := rollUp(key, prefix, delimiter); cp != nil {
			if l.full() {
				return nil
			}
			l.page.CommonPrefixes = append(l.page.CommonPrefixes, string(cp))
			l.page.NextKey, l.page.NextVersionID = string(cp), ""
			ok = l.skip.past(l.current, l.current.Key()[:len(head)+len(cp)])
			continue
		}
		if err := l.read(&rec); err != nil {
			return err
		}
		if full, err := l.versionsOf(ctx, string(key), &rec); err != nil || full {
			return err
		}
		ok = l.current.Next()
	}
	return nil
}

// read decodes the part of the current version's record that is needed.
func (l *versionLister) read(r *record) error {
	if l.in.VersionIDMarker == rows.NullVersion {
		return r.Decode(l.current.Value()) // the full record has the version ID of a noncurrent null version
	}
	return l.decode(r, l.current.Value())
}

func (l *versionLister) decode(r *record, data []byte) error {
	if l.visit != nil {
		return r.Decode(data)
	}
	return r.decodeListed(data, l.restores)
}

// step counts the rows that were read. It returns an error if the request was canceled.
func (l *versionLister) step(ctx context.Context) error {
	if l.scanned++; l.scanned%1024 == 0 {
		return ctx.Err()
	}
	return nil
}

// full reports whether the page is full, and marks it as truncated if so. It is called before an entry is added.
func (l *versionLister) full() bool {
	if len(l.page.Entries)+len(l.page.CommonPrefixes) < l.max {
		return false
	}
	l.page.Truncated = true
	return true
}

// versionsOf adds the versions of a key that come after the markers. It returns true if the page is full before the
// end.
func (l *versionLister) versionsOf(ctx context.Context, key string, cur *record) (full bool, err error) {
	afterMarker := func(r *record) bool { return true }
	if l.in.VersionIDMarker != "" && key == l.in.KeyMarker {
		afterMarker = l.afterMarker(cur)
	}
	if afterMarker(cur) {
		if l.full() {
			return true, nil
		}
		l.add(key, cur, true)
	}
	if l.b.Versioning == VersioningOff || l.done {
		return false, nil
	}
	l.row = keys.AppendString(append(l.row[:0], rows.BucketPrefix(rows.FamVersion, l.b.ID)...), key)
	if key == l.in.KeyMarker && !l.marker.IsZero() { // the earlier pages may have had millions of versions of the key
		l.positioned, l.done = true, !l.older.SeekGE(rows.VersionKey(l.b.ID, key, l.marker))
	}
	var rec record
	for l.seekKey(); !l.done && bytes.HasPrefix(l.older.Key(), l.row); l.next() {
		if err := l.step(ctx); err != nil {
			return false, err
		}
		if err := l.decode(&rec, l.older.Value()); err != nil {
			return false, err
		}
		if !afterMarker(&rec) {
			continue
		}
		if l.full() {
			return true, nil
		}
		l.add(key, &rec, false)
	}
	return false, nil
}

// afterMarker returns a function that reports whether a version of the marker's key is older than the marker, and so
// belongs to this page. The version of the marker may have been deleted since the last page. The age of a deleted null
// version is unknown. Then all versions are listed, because it is better to list a version twice than not at all.
func (l *versionLister) afterMarker(cur *record) func(r *record) bool {
	marker := l.marker
	if l.in.VersionIDMarker == rows.NullVersion {
		// NullBelow is the internal ID of the key's noncurrent null version, or zero.
		marker = cur.NullBelow
		if cur.Is(rows.FlagNull) {
			marker = cur.ID
		}
		if marker.IsZero() {
			return func(*record) bool { return true }
		}
	}
	return func(r *record) bool { return r.ID.Before(marker) }
}

// seekKey moves the iterator over noncurrent versions to the first row that is not before l.row.
func (l *versionLister) seekKey() {
	steps := 0
	for !l.done && (!l.positioned || bytes.Compare(l.older.Key(), l.row) < 0) {
		if l.positioned && steps < skipSteps {
			steps++
			l.next()
			continue
		}
		l.positioned, l.done = true, !l.older.SeekGE(l.row)
	}
}

func (l *versionLister) next() { l.done = !l.older.Next() }

func (l *versionLister) add(key string, r *record, latest bool) {
	if l.visit != nil {
		l.visit(key, r, latest)
	}
	e := VersionEntry{
		Key: key, VersionID: r.versionID(VersioningEnabled), IsLatest: latest, DeleteMarker: r.Is(rows.FlagMarker),
		Size: r.Size, ETag: r.ETag(), LastModified: r.ModifiedTime(), StorageClass: storageclass.Name(r.Class),
		Owner: l.owners.of(r.Owner), Imported: r.Import != nil,
	}
	if len(r.Sums) > 0 {
		e.Checksums = algorithmsOf(r.Sums)
		e.ChecksumType = r.Sums[0].Type
	}
	if !l.restores.IsZero() && storageclass.Archived(r.Class) && !r.Is(rows.FlagMarker) {
		e.Restore = restoreOf(&r.Detail, l.restores)
	}
	l.page.Entries = append(l.page.Entries, e)
	l.page.NextKey, l.page.NextVersionID = key, e.VersionID
}
