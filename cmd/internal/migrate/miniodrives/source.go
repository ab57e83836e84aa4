// Package miniodrives migrates directly from the drives of a stopped MinIO server.
//
// The drives give the same versions, settings and identities as the running server, so either source can continue the
// work of the other. Package xl reads the drives, and package minio translates the documents.
package miniodrives

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/minio"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/xl"
)

// maxWaiting is the number of bytes that a queued key may keep in memory.
const maxWaiting = 128 << 10

// Config holds the drives, and the settings that MinIO reads from its environment. Only Drives is required.
type Config struct {
	Drives                 []string
	KMSKey                 string // MINIO_KMS_SECRET_KEY
	RootUser, RootPassword string
}

// Source is a migrate.Source for one run.
type Source struct {
	config Config
	drives *xl.Deployment
	run    atomic.Pointer[migrate.Run]
}

// Open opens the drives, with the errors of xl.Open. The caller must call Close.
func Open(c Config) (s *Source, err error) {
	s = &Source{config: c}
	s.drives, err = xl.Open(xl.Config{Drives: c.Drives, KMSKey: c.KMSKey, Damaged: func(path string, err error) {
		if run := s.run.Load(); run != nil {
			run.Note("file", path, "left out: "+err.Error())
		}
	}})
	return s, err
}

// ID returns the ID of the deployment.
func (s *Source) ID() string { return s.drives.ID }

// Close closes the drives.
func (s *Source) Close() error { return s.drives.Close() }

// reportTo sends findings about drives and files to run.
func (s *Source) reportTo(run *migrate.Run) {
	// Only the first call reports on the drives.
	if s.run.CompareAndSwap(nil, run) {
		for _, reason := range s.drives.Missing {
			run.Note("drive", "missing", reason)
		}
		if n, err := s.drives.Uploads(); err != nil {
			run.Skip("uploads", "all", "could not be listed: "+err.Error())
		} else if n > 0 {
			run.Skip("uploads", "all", fmt.Sprintf("%d are incomplete; their clients must restart them", n))
		}
	}
}

// Buckets implements migrate.Source.
func (s *Source) Buckets(context.Context) (all []migrate.Bucket, err error) {
	names, err := s.drives.Buckets()
	for _, name := range names {
		all = append(all, migrate.Bucket{Name: name})
	}
	return all, err
}

// Settings implements migrate.Source.
func (s *Source) Settings(_ context.Context, run *migrate.Run, b migrate.Bucket) (migrate.Settings, error) {
	s.reportTo(run)
	files, err := s.drives.Settings(b.Name)
	if err != nil {
		return migrate.Settings{}, err
	}
	return minio.Settings(run, b.Name, files), nil
}

// Count implements migrate.Counter.
func (s *Source) Count(ctx context.Context, b migrate.Bucket) (versions, bytes int64, err error) {
	var mu sync.Mutex
	err = s.drives.Estimate(b.Name, func(n, size int64) error {
		mu.Lock()
		defer mu.Unlock()
		versions, bytes = versions+n, bytes+size
		return ctx.Err()
	})
	return versions, bytes, err
}

// List implements migrate.Source.
func (s *Source) List(_ context.Context, b migrate.Bucket, emit func(migrate.Key) error) error {
	return s.drives.Walk(b.Name, func(o *xl.Object) error {
		key, load := migrate.Key{Name: o.Key, Err: o.Err}, s.loader(b.Name, o)
		for i, v := range o.Versions {
			modified := v.Modified
			key.Versions = append(key.Versions, migrate.Version{
				ID: v.ID, Modified: modified, Marker: v.DeleteMarker, Size: v.Size(),
				Open: func(_ context.Context, body bool) (*migrate.Object, error) {
					all := load().Versions
					if i >= len(all) || all[i].DeleteMarker || !all[i].Modified.Equal(modified) {
						return nil, migrate.ErrChanged
					}
					return open(all[i], body)
				},
			})
		}
		return emit(key)
	})
}

// loader returns a function that returns o. Hundreds of keys wait at a time, so a large o is left to the garbage
// collector and read again.
func (s *Source) loader(bucket string, o *xl.Object) func() *xl.Object {
	if o.Memory <= maxWaiting {
		return func() *xl.Object { return o }
	}
	var mu sync.Mutex
	key, cached := o.Key, weak.Make(o)
	return func() *xl.Object {
		mu.Lock()
		defer mu.Unlock()
		loaded := cached.Value()
		if loaded == nil {
			loaded = s.drives.Lookup(bucket, key)
			cached = weak.Make(loaded)
		}
		return loaded
	}
}

func open(v *xl.Version, body bool) (*migrate.Object, error) {
	c, err := v.Content()
	if err != nil {
		return nil, err
	}
	o := &migrate.Object{
		Size: v.Size(), ETag: c.ETag, Header: c.Header, Verified: c.Verified,
		// With --no-compat, MinIO makes up an ETag that ends with -1.
		OpaqueETag: c.Encryption != "" || strings.HasSuffix(c.ETag, "-1"),
	}
	switch c.Encryption {
	case xl.SSES3:
		o.Header.Set("X-Amz-Server-Side-Encryption", "AES256")
	case xl.SSEKMS:
		o.Header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
	}
	if text := c.Header.Get("X-Amz-Tagging"); text != "" {
		tags, err := url.ParseQuery(text)
		if err != nil {
			return nil, fmt.Errorf("the tags are damaged: %w", err)
		}
		o.Tags = map[string]string{}
		for name := range tags {
			o.Tags[name] = tags.Get(name)
		}
	}
	// Only the ETag of a multipart upload has a dash.
	if strings.Contains(c.ETag, "-") {
		for _, p := range v.Parts {
			o.Parts = append(o.Parts, migrate.Part{Number: p.Number, Size: p.Size})
		}
	}
	if body {
		o.Body = c.Body()
	}
	return o, nil
}
