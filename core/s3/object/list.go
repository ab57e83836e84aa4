package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// To skip the keys with a common prefix, an iterator can step over them or seek. Steps are faster for a few keys, a
// seek for many. Common prefixes are often of similar size, so the method that worked for one is used for the next, and
// steps are retried from time to time. Consecutive seeks are much cheaper than single ones, because each continues from
// the position of the last one.
const (
	skipSteps = 6
	skipProbe = 16
)

// List returns a page of the current objects of a bucket, in the byte order of their keys.
func (s *Service) List(ctx context.Context, who iam.Principal, in *ListInput) (*ListPage, error) {
	page, err := s.list(ctx, &who, in)
	if err != nil {
		return nil, failed("object.List", in.Bucket, err)
	}
	return page, nil
}

func (s *Service) list(ctx context.Context, who *iam.Principal, in *ListInput) (*ListPage, error) {
	b, err := s.catalog.bucket(ctx, in.Bucket)
	if err != nil {
		// An unauthorized caller gets AccessDenied instead of learning that the bucket is missing.
		_, denied := s.access.authorizeBucket(ctx, who, actListBucket, in.Bucket, "")
		return nil, cmp.Or(denied, err)
	}
	if err := s.access.allowList(ctx, who, actListBucket, b, in.Prefix, in.Delimiter, in.MaxKeys); err != nil {
		return nil, err
	}
	if in.MaxKeys < 0 {
		return nil, invalidArgument("Argument maxKeys must be an integer between 0 and 2147483647")
	}
	max := min(in.MaxKeys, MaxListKeys)
	l := lister{
		prefix: []byte(in.Prefix), delimiter: []byte(in.Delimiter), after: []byte(in.StartAfter),
		page: &ListPage{Region: b.Region}, max: max, owners: owners{access: s.access, ctx: ctx, b: b},
	}
	if in.Restores {
		l.restores = time.Now()
	}
	if first, ok := l.start(); ok && max > 0 {
		l.next = rows.ObjectKey(b.ID, string(first))
	}
	l.acquireBuffer(&s.pages)
	query := pageQuery{b.ID, b.shards.Home(), 0, in.Prefix, in.Delimiter, in.StartAfter, max}
	// Always open one snapshot, even for an empty page, to check that the bucket still exists.
	for views := 0; views == 0 || l.next != nil; views++ {
		var cached *ListPage
		err := s.catalog.read(ctx, b, func(view kv.View) error {
			if views == 0 {
				// The commit index is part of the cache key, so any write to the shard invalidates cached pages.
				query.index = view.Index()
				cached = s.prefixPages.get(query)
			}
			if cached != nil || l.next == nil {
				return nil
			}
			if kv.DatabaseOf(s.kv) != nil {
				l.deadline = time.Now().Add(kv.ReadBudget)
			}
			it := view.Scan(listSpan(b.ID, in.Prefix, in.Delimiter, max))
			return errors.Join(l.scan(ctx, it, b.ID), it.Close())
		})
		if err != nil {
			return nil, err
		} else if cached != nil {
			l.page.Release()
			return cached, nil
		}
	}
	l.finish()
	s.prefixPages.add(query, l.page)
	return l.page, nil
}

// listSpan returns the options for a scan over the current versions of the keys with the given prefix.
func listSpan(b rows.BucketID, prefix, delimiter string, max int) kv.ScanOptions {
	o := rows.PrefixSpan(rows.FamObject, b, prefix)
	if delimiter == "" {
		o.Expect = max + 1 // one more tells whether the page is truncated
	}
	return o
}

// lister collects one page of a listing.
type lister struct {
	prefix, delimiter, after []byte
	max                      int
	owners                   owners
	page                     *ListPage
	restores                 time.Time // time for which the state of restores is shown; zero shows none

	// Filling a page can mean skipping more old delete markers than an external database can return before a View
	// expires. So a scan stops at deadline, if that is set, and resumes at the row next in a new View. next is nil when
	// the page is complete.
	deadline time.Time
	next     []byte

	text     []byte // all strings of the page; finish splits it
	entries  []entrySpan
	prefixes []entrySpan
	skip     skipper
}

// pageBuffer is memory to collect a page in. It is reused, because a full page needs 300 KiB, and the size of a page is
// not known before.
type pageBuffer struct {
	pool     *sync.Pool
	listed   []ListEntry
	text     []byte
	entries  []entrySpan
	prefixes []entrySpan
}

// acquireBuffer gets a buffer for the page from the pool.
func (l *lister) acquireBuffer(pool *sync.Pool) {
	buf, _ := pool.Get().(*pageBuffer)
	if buf == nil {
		buf = &pageBuffer{pool: pool}
	}
	l.page.buffer, l.page.Entries = buf, buf.listed
	l.text, l.entries, l.prefixes = buf.text, buf.entries, buf.prefixes
}

// Release returns the memory of p for reuse. Calling it is optional. Entries must not be used after it.
func (p *ListPage) Release() {
	if r := p.buffer; r != nil {
		clear(p.Entries)
		r.listed, p.Entries, p.buffer = p.Entries[:0], nil, nil
		r.pool.Put(r)
	}
}

// entrySpan is the position of an entry's strings in text: first the key or common prefix, then the ETag.
type entrySpan struct{ start, key, etag int }

// rollUp returns the common prefix that key belongs to; nil if the key is listed itself.
func rollUp(key, prefix, delimiter []byte) []byte {
	if len(delimiter) == 0 {
		return nil
	}
	i := bytes.Index(key[len(prefix):], delimiter)
	if i < 0 {
		return nil
	}
	return key[:len(prefix)+i+len(delimiter)]
}

// start returns the first key that the page may contain: the one after StartAfter, or after the common prefix that
// StartAfter belongs to. ok is false if there is none.
func (l *lister) start() (key []byte, ok bool) {
	if len(l.after) == 0 || bytes.Compare(l.after, l.prefix) < 0 {
		return l.prefix, true
	}
	if bytes.HasPrefix(l.after, l.prefix) {
		if cp := rollUp(l.after, l.prefix, l.delimiter); cp != nil {
			end := keys.PrefixEnd(cp)
			return end, end != nil
		}
	}
	return keys.Next(l.after), true
}

// scan fills the page starting at l.next, rolling keys up into common prefixes. It skips the delete markers that older
// builds have stored among the objects.
func (l *lister) scan(ctx context.Context, it kv.Iterator, id rows.BucketID) error {
	head := rows.BucketPrefix(rows.FamObject, id)
	row := l.next
	l.next = nil
	if embedded, ok := it.(interface{ CompactSkipped(from []byte) int }); ok {
		defer embedded.CompactSkipped(row) // so that later listings need not step over the rows of deleted objects
	}
	var rec record
	var err error
	scanned := 0
	for ok := it.SeekGE(row); ok; {
		if scanned++; scanned%256 == 0 && (ctx.Err() != nil || !l.deadline.IsZero() && time.Now().After(l.deadline)) {
			l.next = slices.Clone(it.Key())
			return ctx.Err()
		}
		key := it.Key()[len(head):]
		cp := rollUp(key, l.prefix, l.delimiter)
		if cp == nil {
			err = rec.decodeListed(it.Value(), l.restores)
		} else {
			err = rec.DecodeFlags(it.Value())
		}
		if err != nil {
			return err
		}
		if rec.Is(rows.FlagMarker) {
			ok = it.Next()
			continue
		}
		if len(l.prefixes)+len(l.entries) == l.max {
			l.page.Truncated = true
			return nil
		}
		if cp == nil {
			l.add(key, &rec)
			ok = it.Next()
			continue
		}
		l.prefixes = append(l.prefixes, l.keep(cp))
		ok = l.skip.past(it, it.Key()[:len(head)+len(cp)])
	}
	return nil
}

// skipper moves an iterator past all rows with a common prefix.
type skipper struct {
	seeks int // consecutive seeks
	buf   []byte
}

// past moves the iterator to the first row after those that begin with prefix. prefix may be part of the current row's
// key.
func (s *skipper) past(it rows.Iterator, prefix []byte) bool {
	s.buf = append(s.buf[:0], prefix...)
	if s.seeks%skipProbe == 0 {
		for range skipSteps {
			if !it.Next() {
				return false
			}
			if !bytes.HasPrefix(it.Key(), s.buf) {
				s.seeks = 0
				return true
			}
		}
	}
	s.seeks++
	// Seek to the smallest key after all keys with the prefix. This is keys.PrefixEnd without an allocation.
	for i := len(s.buf) - 1; i >= 0; i-- {
		if s.buf[i] != 0xFF {
			s.buf[i]++
			return it.SeekGE(s.buf[:i+1])
		}
	}
	return false
}

// keep copies a key or common prefix to the text of the page.
func (l *lister) keep(key []byte) entrySpan {
	sp := entrySpan{start: len(l.text)}
	l.text = append(l.text, key...)
	sp.key = len(l.text)
	sp.etag = sp.key
	return sp
}

// add adds an object to the page.
func (l *lister) add(key []byte, r *record) {
	sp := l.keep(key)
	l.text = r.AppendETag(l.text)
	sp.etag = len(l.text)
	l.entries = append(l.entries, sp)
	e := ListEntry{
		Size: r.Size, LastModified: r.ModifiedTime(), StorageClass: storageclass.Name(r.Class),
		Owner: l.owners.of(r.Owner), Imported: r.Import != nil,
	}
	if len(r.Sums) > 0 {
		e.Checksums = algorithmsOf(r.Sums)
		e.ChecksumType = r.Sums[0].Type
	}
	if !l.restores.IsZero() && storageclass.Archived(r.Class) {
		e.Restore = restoreOf(&r.Detail, l.restores)
	}
	l.page.Entries = append(l.page.Entries, e)
}

// decodeListed decodes the part of a record that a listing shows. It decodes the rest only if the state of restores is
// requested and the version is archived.
func (r *record) decodeListed(data []byte, restores time.Time) error {
	_, err := r.DecodeSummary(data)
	if err == nil && !restores.IsZero() && storageclass.Archived(r.Class) {
		err = r.Decode(data)
	}
	return err
}

// finish sets the strings of all entries. They share one string, which needs only one allocation.
func (l *lister) finish() {
	text := string(l.text)
	r := l.page.buffer
	r.text, r.entries, r.prefixes = l.text[:0], l.entries[:0], l.prefixes[:0]
	for i, sp := range l.entries {
		l.page.Entries[i].Key = text[sp.start:sp.key]
		l.page.Entries[i].ETag = text[sp.key:sp.etag]
	}
	if len(l.prefixes) > 0 {
		l.page.CommonPrefixes = make([]string, len(l.prefixes))
	}
	for i, sp := range l.prefixes {
		l.page.CommonPrefixes[i] = text[sp.start:sp.key]
	}
	// The entry that was added last is also the last one of the page.
	last := entrySpan{}
	if n := len(l.entries); n > 0 {
		last = l.entries[n-1]
	}
	if n := len(l.prefixes); n > 0 && l.prefixes[n-1].start >= last.start {
		last = l.prefixes[n-1]
	}
	l.page.Next = text[last.start:last.key]
}

// single holds a one-element list per checksum algorithm, shared by all listing entries.
var single = func() (lists [16][]checksum.Algorithm) {
	for i := range lists {
		lists[i] = []checksum.Algorithm{checksum.Algorithm(i)}
	}
	return lists
}()

func algorithmsOf(sums []checksum.Value) []checksum.Algorithm {
	if len(sums) == 1 {
		return single[sums[0].Algorithm&15][:1:1]
	}
	algs := make([]checksum.Algorithm, len(sums))
	for i, s := range sums {
		algs[i] = s.Algorithm
	}
	return algs
}
