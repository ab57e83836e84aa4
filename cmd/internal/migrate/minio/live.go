// Package minio reads a running MinIO for a migration, and translates MinIO's settings and identities.
//
// It needs the keys of MinIO's root, because S3 alone shows neither users nor all keys. It sends only GET and HEAD. A
// translated policy never allows more than the original, and nothing outside S3.
package minio

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3source"
)

const (
	maxArchive = 16 << 20 // bytes of an archive, and of the files of an export together
	maxEntries = 50_000   // per archive
)

// Live implements migrate.Source, Counter, Prober and IdentitySource.
type Live struct {
	s3source.Source
	Deployment string // MinIO's id, which is also on its drives
	ListedOnly bool   // do not search for keys below other keys

	rootUser, rootPassword string
	inspections            chan struct{} // limits the archives in memory
}

// Connect returns the MinIO at the endpoint of a client, which signs with the given keys.
func Connect(ctx context.Context, client *s3client.Client, accessKey, secretKey string) (*Live, error) {
	l := &Live{rootUser: accessKey, rootPassword: secretKey, inspections: make(chan struct{}, maxInspections)}
	l.Client, l.MinIO, l.Parts = client, true, l.parts
	var info struct{ DeploymentID string }
	data, err := l.admin(ctx, "info", nil)
	if err == nil {
		err = json.Unmarshal(data, &info)
	}
	if err != nil {
		return nil, fmt.Errorf("MinIO's admin API, which needs the MinIO root credentials (MINIO_ROOT_USER and "+
			"MINIO_ROOT_PASSWORD, or --source-profile): %.300q", err)
	}
	l.Deployment = info.DeploymentID
	return l, nil
}

func (l *Live) admin(ctx context.Context, call string, query url.Values) ([]byte, error) {
	return migrate.Retry(ctx, func() ([]byte, error) {
		return l.Client.Read(ctx, s3client.Request{Path: "minio/admin/v3/" + call, Query: query}, maxArchive)
	})
}

func openArchive(data []byte) (*zip.Reader, error) {
	// Count the central directory headers before package zip allocates an entry for each.
	if bytes.Count(data, []byte("PK\x01\x02")) > maxEntries {
		return nil, fmt.Errorf("the archive has more than %d files", maxEntries)
	}
	return zip.NewReader(bytes.NewReader(data), int64(len(data)))
}

// readFile reads a file of an archive, and subtracts its size from budget.
func readFile(f *zip.File, budget *uint64) ([]byte, error) {
	if f.UncompressedSize64 > min(*budget, maxArchive) { // package zip refuses a file that is larger than it says
		return nil, errors.New("the files of the archive are too large")
	}
	*budget -= f.UncompressedSize64
	r, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// unpack returns the files of an export by their names without directories.
func unpack(data []byte) (map[string][]byte, error) {
	archive, err := openArchive(data)
	if err != nil {
		return nil, err
	}
	files, budget := map[string][]byte{}, uint64(maxArchive)
	for _, f := range archive.File {
		if files[path.Base(f.Name)], err = readFile(f, &budget); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return files, nil
}

func (l *Live) export(ctx context.Context, call string, query url.Values) (files map[string][]byte, err error) {
	data, err := l.admin(ctx, call, query)
	if err == nil {
		files, err = unpack(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", call, err)
	}
	return files, nil
}

// Settings implements migrate.Source.
func (l *Live) Settings(ctx context.Context, run *migrate.Run, b migrate.Bucket) (migrate.Settings, error) {
	files, err := l.export(ctx, "export-bucket-metadata", url.Values{"bucket": {b.Name}})
	if err != nil {
		// Fall back to the S3 API, which does not expose the quota.
		run.Skip("setting", b.Name+"?quota", err.Error())
		return l.Source.Settings(ctx, run, b)
	}
	l.ReportUploads(ctx, run, b.Name)
	return Settings(run, b.Name, files), nil
}

// Identities implements migrate.IdentitySource.
func (l *Live) Identities(ctx context.Context, run *migrate.Run) (*migrate.Identities, error) {
	files, err := l.export(ctx, "export-iam", nil)
	if err != nil {
		return nil, err
	}
	return Identities(run, files, l.rootUser, l.rootPassword), nil
}

// Count implements migrate.Counter. It omits the search for hidden keys.
func (l *Live) Count(ctx context.Context, b migrate.Bucket) (versions, size int64, err error) {
	err = l.Source.List(ctx, b, func(k migrate.Key) error {
		for _, v := range k.Versions {
			versions, size = versions+1, size+v.Size
		}
		return nil
	})
	return versions, size, err
}

// Settings translates the files of a bucket in export-bucket-metadata, by their names without the directory.
func Settings(run *migrate.Run, bucket string, files map[string][]byte) migrate.Settings {
	s := migrate.Settings{Documents: map[string][]byte{}}
	for file, name := range map[string]string{
		"versioning.xml": "versioning", "object-lock.xml": "object-lock", "bucket-encryption.xml": "encryption",
		"lifecycle.xml": "lifecycle", "tagging.xml": "tagging", "notification.xml": "notification",
		"replication.xml": "replication",
	} {
		s3source.AddSetting(run, &s, bucket, name, files[file])
	}
	if original := files["policy.json"]; len(original) > 0 {
		document, notes, err := translatePolicy(original, true)
		s.Documents["policy"] = []byte(document)
		if err != nil {
			// A nil document leaves the target's policy unchanged, whereas a missing one deletes it.
			s.Documents["policy"] = nil
			run.Skip("setting", bucket+"?policy", err.Error())
		} else if document == "" {
			delete(s.Documents, "policy")
		}
		for _, note := range notes {
			run.Note("setting", bucket+"?policy", note)
		}
	}
	if document := files["quota.json"]; len(document) > 0 {
		var q struct{ Quota, Size int64 }
		if err := json.Unmarshal(document, &q); err != nil {
			run.Skip("setting", bucket+"?quota", err.Error())
		}
		s.QuotaBytes = cmp.Or(q.Size, q.Quota)
	}
	return s
}
