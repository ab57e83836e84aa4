package minio

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"github.com/secure-io/sio-go"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/xl"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// MinIO serves the key a/b, but omits it from S3 listings while the key a exists. The admin call inspect-data returns
// the files of the drives that match a pattern, and so finds the file xl.meta of such a hidden key.

const (
	maxInspections = 3
	maxNameBytes   = 16 << 20 // limit on key names buffered until their directory is fully listed
	// fixedDepth is how many levels are searched below names that MinIO would misread as patterns after "**".
	fixedDepth = 6
	journal    = "/xl.meta"
	dirSuffix  = "__XLDIR__" // replaces the slash at the end of a key
)

func escapeGlob(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(s)
}

// inspect returns the versions of the keys whose directories match a pattern, unless known returns true for the key.
func (l *Live) inspect(
	ctx context.Context, bucket, pattern string, known func(string) bool,
) (map[string][]xl.Summary, error) {
	l.inspections <- struct{}{}
	defer func() { <-l.inspections }()
	data, err := l.admin(ctx, "inspect-data", url.Values{"volume": {bucket}, "file": {pattern + journal}})
	if err != nil {
		return nil, err
	}
	// The response is a version byte, a 32-byte key, and a ZIP archive encrypted with that key.
	if len(data) < 33 || data[0] != 1 {
		return nil, errors.New("the response of inspect-data has an unknown format")
	}
	stream, err := sio.AES_256_GCM.Stream(data[1:33])
	if err == nil {
		data, err = io.ReadAll(stream.DecryptReader(bytes.NewReader(data[33:]), make([]byte, stream.NonceSize()), nil))
	}
	if err != nil {
		return nil, err
	}
	return readXLMetas(data, bucket, known)
}

// readXLMetas parses the xl.meta files in an inspect-data archive. For each key, it returns the versions on which most
// drives agree, or nil if the file is corrupt on all drives.
func readXLMetas(data []byte, bucket string, known func(string) bool) (map[string][]xl.Summary, error) {
	archive, err := openArchive(data)
	if err != nil {
		return nil, err
	}
	drives := map[string]bool{}
	for _, f := range archive.File {
		if drive, ok := strings.CutSuffix(f.Name, "/.minio.sys/format.json"); ok {
			drives[drive] = true
		}
	}
	keys, votes, most := map[string][]xl.Summary{}, map[uint64]int{}, map[string]int{}
	budget := uint64(4 * maxArchive)
	for _, f := range archive.File {
		name, ok := strings.CutSuffix(f.Name, journal)
		if !ok || f.Mode().IsDir() {
			continue
		}
		key := keyOf(name, bucket, drives)
		if key == "" {
			return nil, fmt.Errorf("%s is on no drive", f.Name)
		} else if known(key) {
			continue
		}
		content, err := readFile(f, &budget)
		if err != nil {
			return nil, err
		}
		versions, err := xl.ParseJournal(content)
		for _, v := range versions { // a parsed part is much larger than its encoding
			budget -= min(budget, uint64(128+24*len(v.Parts)))
		}
		vote := xxhash.Sum64(fmt.Append(nil, key, versions))
		if err != nil && most[key] == 0 {
			keys[key] = nil
		} else if votes[vote]++; err == nil && votes[vote] > most[key] {
			keys[key], most[key] = append([]xl.Summary{}, versions...), votes[vote]
		}
	}
	return keys, nil
}

// keyOf returns the key in a path DRIVE/BUCKET/KEY, or "".
func keyOf(path, bucket string, drives map[string]bool) string {
	for i := range min(len(path), 4096) {
		if path[i] != '/' || !drives[path[:i]] {
			continue
		}
		if key, ok := strings.CutPrefix(path[i+1:], bucket+"/"); ok {
			if directory, ok := strings.CutSuffix(key, dirSuffix); ok {
				return directory + "/"
			}
			return key
		}
	}
	return ""
}

// parts reads a version's parts from its xl.meta. MinIO's S3 API misreports parts that are encrypted or compressed, or
// that follow a gap in the part numbers.
func (l *Live) parts(ctx context.Context, bucket, key, id string) (parts []migrate.Part, err error) {
	keys, err := l.inspect(ctx, bucket, escapeGlob(key), func(other string) bool { return other != key })
	for _, v := range keys[key] {
		if v.ID == cmp.Or(id, "null") {
			for _, p := range v.Parts {
				parts = append(parts, migrate.Part{Number: p.Number, Size: p.Size})
			}
		}
	}
	return parts, err
}

// directory is a prefix that ends with a slash, and the entries listed under it.
type directory struct {
	prefix         string
	objects, below int      // keys directly in the directory, and deeper
	names          []string // names of the objects, as far as memory allows
	hasGlobChars   bool     // a key contains [ or \; see fixedDepth
}

// search finds the hidden keys of a bucket while the listing proceeds.
type search struct {
	*Live
	bucket    migrate.Bucket
	versioned bool
	emit      func(migrate.Key) error

	listed    migrate.KeySet
	open      []*directory // the directories of the latest key
	nameBytes int
	running   errgroup.Group
	refused   atomic.Bool
}

// List implements migrate.Source.
func (l *Live) List(ctx context.Context, b migrate.Bucket, emit func(migrate.Key) error) (err error) {
	if l.ListedOnly {
		return l.Source.List(ctx, b, emit)
	}
	s := &search{Live: l, bucket: b, emit: emit, open: []*directory{{}}}
	if s.versioned, err = l.Versioned(ctx, b.Name); err != nil {
		return err
	}
	s.running.SetLimit(maxInspections)
	err = l.Source.List(ctx, b, func(k migrate.Key) error {
		s.add(ctx, k.Name)
		return emit(k)
	})
	for err == nil && len(s.open) > 0 {
		s.leave(ctx)
	}
	return errors.Join(err, s.running.Wait())
}

func (s *search) add(ctx context.Context, key string) {
	s.listed.Add(key)
	for !strings.HasPrefix(key, s.open[len(s.open)-1].prefix) {
		s.leave(ctx)
	}
	d := s.open[len(s.open)-1]
	// No key can hide below a key that ends with a slash or exceeds the length limit.
	if prefix := key[:strings.LastIndexByte(key, '/')+1]; prefix == key || len(key) > object.MaxKeyLen {
		return
	} else if prefix != d.prefix {
		for i := len(d.prefix); i < len(prefix); i++ {
			if key[i] == '/' {
				s.open = append(s.open, &directory{prefix: key[:i+1]})
			}
		}
		d = s.open[len(s.open)-1]
	}
	d.objects, d.hasGlobChars = d.objects+1, d.hasGlobChars || strings.ContainsAny(key, `[\`)
	if s.nameBytes < maxNameBytes {
		d.names, s.nameBytes = append(d.names, key), s.nameBytes+len(key)+16
	}
}

// leave pops the innermost open directory and searches below its objects for hidden keys. One pattern for all its
// objects also returns the files of its subdirectories, so a directory with large subdirectories gets a request for
// each object.
func (s *search) leave(ctx context.Context) {
	d := s.open[len(s.open)-1]
	if s.open = s.open[:len(s.open)-1]; len(s.open) > 0 {
		parent := s.open[len(s.open)-1]
		parent.below, parent.hasGlobChars = parent.below+d.below+d.objects, parent.hasGlobChars || d.hasGlobChars
	}
	for _, name := range d.names {
		s.nameBytes -= len(name) + 16
	}
	if d.objects == 0 || s.refused.Load() {
		return
	}
	s.running.Go(func() (err error) {
		complete := len(d.names) == d.objects
		together := d.below <= d.objects || !complete
		if together {
			err = s.below(ctx, escapeGlob(d.prefix)+"*", d.hasGlobChars)
		}
		if !together || err != nil && complete {
			for _, name := range d.names {
				if err = s.below(ctx, escapeGlob(name), strings.ContainsAny(name, `[\`)); err != nil {
					break
				}
			}
		}
		// MinIO refuses inspection. Stop searching, and report that once for the whole bucket.
		if status := s3client.Status(err); status >= 400 && status < 500 {
			d.prefix = ""
			if s.refused.Swap(true) {
				return nil
			}
		}
		if err == nil {
			return nil
		}
		return s.emit(migrate.Key{Name: d.prefix + "*/*", Err: fmt.Errorf(
			"the search for keys that MinIO does not list has failed; a migration from the drives finds them: %w",
			err)})
	})
}

// below emits the hidden keys under the directories that match pattern. odd means that their names contain glob
// characters; see fixedDepth.
func (s *search) below(ctx context.Context, pattern string, odd bool) error {
	patterns := []string{pattern + "/*?**"}
	for depth := 1; odd && depth <= fixedDepth; depth++ {
		patterns = append(patterns, pattern+strings.Repeat("/*", depth))
	}
	for _, pattern := range patterns {
		keys, err := s.inspect(ctx, s.bucket.Name, pattern, s.listed.Has)
		if err != nil {
			return err
		}
		for key, versions := range keys {
			if !s.listed.Add(key) {
				continue
			}
			if err := s.emit(s.hidden(ctx, key, versions)); err != nil {
				return err
			}
		}
	}
	return nil
}

// hidden returns a key with the versions that MinIO serves. A drive may have kept a deleted version.
func (s *search) hidden(ctx context.Context, key string, versions []xl.Summary) migrate.Key {
	k := migrate.Key{Name: key}
	if versions == nil {
		k.Err = errors.New("xl.meta is damaged on all drives")
	}
	slices.SortStableFunc(versions, func(a, b xl.Summary) int { return b.Modified.Compare(a.Modified) })
	for _, v := range versions {
		exists, err := migrate.Retry(ctx, func() (bool, error) { return s.Exists(ctx, s.bucket, key, v.ID) })
		k.Err = cmp.Or(k.Err, err)
		if !s.versioned {
			v.ID = ""
		}
		if exists {
			k.Versions = append(k.Versions, s.Readable(s.bucket.Name, key,
				migrate.Version{ID: v.ID, Modified: v.Modified, Marker: v.DeleteMarker}, ""))
		}
	}
	return k
}
