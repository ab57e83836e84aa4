package s3source

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
)

const (
	maxKeyBytes   = 48 << 20 // maximum size of one key's entries in memory; about 100,000 versions
	maxEmptyPages = 10_000   // in a row
	maxETag       = 256
	maxSiblings   = 10_000 // prefixes that wait for lister.siblings
)

// entry is an object, a version or a delete marker in a listing.
type entry struct {
	XMLName                       xml.Name
	Key, LastModified, ETag, Size string
	ID                            string `xml:"VersionId"`
	IsLatest                      bool
}

func (e *entry) marker() bool { return e.XMLName.Local == "DeleteMarker" }

// modified parses LastModified. It returns the zero time if that is malformed, so that only this version is rejected.
func (e *entry) modified() time.Time {
	t, _ := time.Parse(time.RFC3339, e.LastModified)
	return t
}

// listing is a page of ListObjects, ListObjectsV2 or ListObjectVersions.
type listing struct {
	XMLName                                            xml.Name
	EncodingType, NextContinuationToken, NextKeyMarker string
	NextID                                             string `xml:"NextVersionIdMarker"`
	IsTruncated                                        bool
	Entries                                            []*entry `xml:",any"`
}

// normalize leaves only the entries, with their keys decoded.
func (p *listing) normalize() error {
	if !strings.HasPrefix(p.XMLName.Local, "List") { // an empty listing would delete the copies
		return errors.New("the response is not a listing")
	}
	unescape := func(s *string) {
		if plain, err := url.QueryUnescape(*s); err == nil && p.EncodingType == "url" {
			*s = plain
		}
	}
	p.Entries = slices.DeleteFunc(p.Entries, func(e *entry) bool {
		return e.XMLName.Local != "Contents" && e.XMLName.Local != "Version" && !e.marker()
	})
	for _, e := range p.Entries {
		unescape(&e.Key)
		if len(e.ETag) > maxETag {
			e.ETag = "" // use the ETag from the object's headers instead
		}
	}
	unescape(&p.NextKeyMarker)
	return nil
}

// lister is one listing of a bucket.
type lister struct {
	*Source
	bucket    string
	versioned bool
	emit      func(migrate.Key) error
	seen      migrate.KeySet
	waiting   int // prefixes queued for siblings, across all recursion levels
}

// List implements migrate.Source.
func (s *Source) List(ctx context.Context, b migrate.Bucket, emit func(migrate.Key) error) (err error) {
	l := &lister{Source: s, bucket: b.Name, emit: emit}
	if l.versioned, err = s.Versioned(ctx, b.Name); err != nil {
		return err
	}
	if l.versioned {
		if err := l.versions(ctx, ""); err != nil || s.MinIO {
			return err
		}
	}
	// Also list the current objects of a versioned bucket, to catch keys that its version listing omitted.
	return l.pages(ctx, url.Values{"list-type": {"2"}}, func(p *listing) error {
		for _, e := range p.Entries {
			if err := l.current(ctx, *e); err != nil {
				return err
			}
		}
		return nil
	})
}

// pages calls f for each page of a listing.
func (l *lister) pages(ctx context.Context, query url.Values, f func(*listing) error) error {
	query.Set("encoding-type", "url")
	var asked migrate.KeySet
	// Stop if a query repeats or too many pages are empty, so that a broken source cannot loop forever.
	for empty := 0; asked.Add(query.Encode()) && empty < maxEmptyPages; empty++ {
		var p listing
		if err := cmp.Or(l.page(ctx, l.bucket, query, &p), p.normalize()); err != nil {
			return err
		}
		if err := f(&p); err != nil || !p.IsTruncated {
			return err
		}
		if len(p.Entries) > 0 {
			empty = 0
		}
		switch {
		case query.Has("versions"):
			query.Set("key-marker", p.NextKeyMarker)
			query.Del("version-id-marker")
			if p.NextID != "" {
				query.Set("version-id-marker", p.NextID)
			}
		case p.NextContinuationToken != "":
			query.Set("continuation-token", p.NextContinuationToken)
		case len(p.Entries) > 0: // the source server knows only the first version of ListObjects
			query.Del("list-type")
			query.Set("marker", p.Entries[len(p.Entries)-1].Key)
		}
	}
	return errors.New("the source repeats a page")
}

// versions emits the keys with a prefix by ListObjectVersions.
func (l *lister) versions(ctx context.Context, prefix string) error {
	var open []*entry // entries of the last key on the previous page
	var ends []string
	defer func() { l.waiting -= len(ends) }()
	err := l.pages(ctx, url.Values{"versions": {""}, "prefix": {prefix}}, func(p *listing) error {
		// A page may have its delete markers apart from its versions.
		var keys []string
		byKey := map[string][]*entry{}
		for _, e := range append(open, p.Entries...) {
			if byKey[e.Key] = append(byKey[e.Key], e); len(byKey[e.Key]) == 1 {
				keys = append(keys, e.Key)
			}
		}
		last := p.NextKeyMarker
		if byKey[last] == nil && len(keys) > 0 { // the marker is opaque
			last = keys[len(keys)-1]
		}
		open = nil
		for _, key := range keys {
			// The last key's versions may continue on the next page, so hold them back.
			if p.IsTruncated && key == last && !tooLarge(byKey[key]) {
				open = byKey[key]
			} else if err := l.key(byKey[key]); err != nil {
				return err
			}
		}
		// Remember each directory in which this page ended; see siblings.
		for i := len(prefix); i < min(len(last), 1024) && p.IsTruncated && !l.MinIO; i++ {
			if last[i] == '/' && l.waiting < maxSiblings && !slices.Contains(ends, last[:i]) {
				ends, l.waiting = append(ends, strings.Clone(last[:i])), l.waiting+1
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return l.siblings(ctx, ends)
}

// siblings lists the keys that SeaweedFS omits when a page ends in a directory. SeaweedFS lists data/1 before data.csv,
// but then skips all keys that sort before the marker.
func (l *lister) siblings(ctx context.Context, directories []string) error {
	for _, directory := range directories {
		// These are the printable characters that sort before the slash.
		for c := ' '; c < '/'; c++ {
			if err := l.versions(ctx, directory+string(c)); err != nil {
				return err
			}
		}
	}
	return nil
}

func tooLarge(entries []*entry) bool {
	size := 0
	for _, e := range entries {
		size += 300 + len(e.Key) + len(e.ID) + len(e.ETag) + len(e.LastModified) + len(e.Size)
	}
	return size > maxKeyBytes
}

// current emits a key of ListObjectsV2, unless the listing of versions had the key.
func (l *lister) current(ctx context.Context, e entry) error {
	// SeaweedFS lists the object m as m/ if there is also m/n.
	if name, ok := strings.CutSuffix(e.Key, "/"); ok && e.Size != "0" && !l.MinIO {
		resp, err := migrate.Retry(ctx, func() (*http.Response, error) {
			return l.head(ctx, s3client.Request{Method: http.MethodHead, Path: l.bucket})
		})
		if err == nil && strings.HasPrefix(resp.Header.Get("Server"), "SeaweedFS") {
			e.Key, e.ETag = name, ""
		}
	}
	if l.versioned && !l.seen.Has(e.Key) {
		if err := l.versions(ctx, e.Key); err != nil {
			return err
		}
	}
	e.ID = ""
	return l.key([]*entry{&e})
}

// key emits the entries of one key, once.
func (l *lister) key(entries []*entry) error {
	k := migrate.Key{Name: entries[0].Key}
	if l.versioned && !l.seen.Add(k.Name) {
		return nil
	}
	if tooLarge(entries) {
		k.Err = fmt.Errorf("only the newest %d versions were read", len(entries))
	}
	sortVersions(entries)
	for _, e := range entries {
		size, _ := strconv.ParseInt(e.Size, 10, 48) // only for the progress
		v := migrate.Version{ID: e.ID, Modified: e.modified(), Marker: e.marker(), Size: size}
		k.Versions = append(k.Versions, l.Readable(l.bucket, k.Name, v, strings.Trim(e.ETag, `"`)))
	}
	return l.emit(k)
}

// sortVersions puts the newest version first. Times are coarse, and a multipart upload has the time of its start, so
// the listing order is kept unless the times of other versions contradict it.
func sortVersions(entries []*entry) {
	if len(entries) == 1 {
		return
	}
	newer := func(a, b *entry) int { return b.modified().Compare(a.modified()) }
	// Leave out multipart uploads, whose ETags have a dash.
	exact := slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return strings.Contains(e.ETag, "-") })
	if !slices.IsSortedFunc(exact, newer) {
		slices.SortStableFunc(entries, newer)
	}
	// SeaweedFS marks a null version from before versioning as latest, in addition to the real latest version.
	i := slices.IndexFunc(entries, func(e *entry) bool { return e.IsLatest && e.ID != "null" })
	if i < 0 {
		i = max(0, slices.IndexFunc(entries, func(e *entry) bool { return e.IsLatest }))
	} else if null := slices.IndexFunc(entries,
		func(e *entry) bool { return e.IsLatest && e.ID == "null" }); null >= 0 {
		oldest := entries[null]
		copy(entries[null:], entries[null+1:])
		entries[len(entries)-1] = oldest
		i = slices.IndexFunc(entries, func(e *entry) bool { return e.IsLatest })
	}
	latest := entries[i]
	copy(entries[1:], entries[:i])
	entries[0] = latest
}
