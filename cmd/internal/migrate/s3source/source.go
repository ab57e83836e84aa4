// Package s3source reads the buckets of any S3 endpoint for a migration.
//
// It sends only GET and HEAD. S3 implementations differ in how they list keys and report parts, so the package
// cross-checks responses instead of relying on a product's name.
package s3source

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
)

const (
	maxPage     = 8 << 20 // bytes of a page of a listing
	maxDocument = 1 << 20 // bytes of any other document
	maxElements = 50_000  // per document; a decoded element is much larger than its text
	maxBuckets  = 100_000
)

// Source implements migrate.Source and migrate.Prober.
type Source struct {
	Client *s3client.Client
	// MinIO indicates that the source has no ACLs, lists all versions at any page size, and always counts tags in a
	// header.
	MinIO bool
	// Parts may return the parts of a version by other means than S3. It may be nil.
	Parts func(ctx context.Context, bucket, key, versionID string) ([]migrate.Part, error)

	noTags, noACLs, noAttributes atomic.Bool // the source server has shown that it lacks the operation
}

// decode is xml.Unmarshal with a limit.
func decode(data []byte, out any) error {
	if bytes.Count(data, []byte("<"))-bytes.Count(data, []byte("</")) > maxElements {
		return fmt.Errorf("the document has more than %d elements", maxElements)
	}
	return xml.Unmarshal(data, out)
}

// get sends a request once and decodes the XML response.
func (s *Source) get(ctx context.Context, r s3client.Request, limit int64, out any) error {
	data, err := s.Client.Read(ctx, r, limit)
	if err != nil {
		return err
	}
	return decode(data, out)
}

// page is like get for a listing page, and retries transient errors.
func (s *Source) page(ctx context.Context, bucket string, query url.Values, out any) error {
	_, err := migrate.Retry(ctx, func() (any, error) {
		return nil, s.get(ctx, s3client.Request{Path: bucket, Query: query}, maxPage, out)
	})
	return err
}

// unsupported reports whether an error indicates that a store lacks an operation.
func unsupported(err error) bool {
	e, ok := errors.AsType[*s3client.Error](err)
	return ok && (e.Status == http.StatusNotImplemented || e.Status == http.StatusMethodNotAllowed ||
		strings.HasSuffix(e.Code, "NotImplemented"))
}

// Buckets implements migrate.Source.
func (s *Source) Buckets(ctx context.Context) (all []migrate.Bucket, err error) {
	for query := (url.Values{}); len(all) < maxBuckets; {
		var page struct {
			XMLName           xml.Name `xml:"ListAllMyBucketsResult"`
			Names             []string `xml:"Buckets>Bucket>Name"`
			ContinuationToken string
		}
		if err := s.page(ctx, "", query, &page); err != nil {
			return nil, err
		}
		for _, name := range page.Names {
			all = append(all, migrate.Bucket{Name: strings.Clone(name[:min(len(name), 256)])})
		}
		if page.ContinuationToken == "" || len(page.Names) == 0 {
			return all, nil
		}
		query.Set("continuation-token", page.ContinuationToken)
	}
	return nil, fmt.Errorf("there are more than %d buckets", maxBuckets)
}

// Versioned reports whether a bucket has or had versioning.
func (s *Source) Versioned(ctx context.Context, bucket string) (bool, error) {
	var versioning struct{ Status string }
	if err := s.page(ctx, bucket, url.Values{"versioning": {""}}, &versioning); err != nil && !unsupported(err) {
		return false, err
	}
	return versioning.Status != "", nil
}

// Exists implements migrate.Prober.
func (s *Source) Exists(ctx context.Context, b migrate.Bucket, key, id string) (bool, error) {
	if id == "null" { // a store without versions may misread any version ID
		if versioned, err := s.Versioned(ctx, b.Name); err != nil {
			return false, err
		} else if !versioned {
			id = ""
		}
	}
	_, err := s.head(ctx, version{b.Name, key, id}.request(http.MethodHead))
	switch s3client.Status(err) {
	case http.StatusNotFound:
		return false, nil
	case http.StatusMethodNotAllowed: // a delete marker
		return true, nil
	}
	return err == nil, err
}

// head returns a response without reading its body.
func (s *Source) head(ctx context.Context, r s3client.Request) (*http.Response, error) {
	resp, err := s.Client.Do(ctx, r)
	if r.Method == http.MethodHead && s3client.Status(err) == http.StatusNotFound && !s.MinIO {
		r.Method = http.MethodGet // SeaweedFS finds the object m beside m/n only by GET
		resp, err = s.Client.Do(ctx, r)
	}
	if err == nil {
		resp.Body.Close()
	}
	return resp, err
}
