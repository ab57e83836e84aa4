package s3source

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// md5ETag matches an ETag that may be computed as in S3.
var md5ETag = regexp.MustCompile(`^[0-9a-fA-F]{32}(-[1-9][0-9]{0,4})?$`)

// version identifies a version. An empty id is not sent.
type version struct{ bucket, key, id string }

func (v version) request(method string, subresource ...string) s3client.Request {
	r := s3client.Request{Method: method, Path: v.bucket + "/" + v.key, Query: url.Values{}}
	if v.id != "" {
		r.Query.Set("versionId", v.id)
	}
	for _, name := range subresource {
		r.Query.Set(name, "")
	}
	return r
}

// Readable returns v with its Open function set. etag is the ETag from the listing, or "".
func (s *Source) Readable(bucket, key string, v migrate.Version, etag string) migrate.Version {
	name, size := version{bucket, key, v.ID}, v.Size
	v.Open = func(ctx context.Context, body bool) (*migrate.Object, error) {
		o, err := s.open(ctx, name, body, etag, size)
		switch s3client.Status(err) {
		case http.StatusNotFound:
			return nil, migrate.ErrChanged
		case http.StatusBadRequest:
			return nil, fmt.Errorf("the source refuses to read the object, as it does without the SSE-C key (%w)",
				err)
		}
		return o, err
	}
	return v
}

func (s *Source) open(ctx context.Context, v version, body bool, etag string, size int64) (*migrate.Object, error) {
	// Open the body now only for single-part objects. Finding parts may take thousands of requests, during which an
	// open body would time out.
	early := body && etag != "" && partsIn(etag) == 0
	o, err := s.read(ctx, v, early)
	if err != nil {
		return nil, err
	}
	if etag != "" && etag != o.ETag && size > 0 && !o.OpaqueETag && (v.id == "" || v.id == "null") {
		err = migrate.ErrChanged // the object was overwritten after it was listed
	} else {
		err = s.complete(ctx, v, o)
	}
	if err == nil && body && !early {
		var second *migrate.Object
		if second, err = s.read(ctx, v, true); err == nil {
			o.Body = second.Body
			if second.ETag != o.ETag {
				err = migrate.ErrChanged
			}
		}
	}
	if err != nil && o.Body != nil {
		o.Body.Close()
	}
	return o, err
}

// read sends GetObject or HeadObject.
func (s *Source) read(ctx context.Context, v version, body bool) (*migrate.Object, error) {
	r, send := v.request(http.MethodHead), s.head
	if body {
		r.Method, send = http.MethodGet, s.Client.Do
	}
	r.Header = http.Header{"X-Amz-Checksum-Mode": {"ENABLED"}}
	resp, err := send(ctx, r)
	if err != nil {
		return nil, err
	}
	o := &migrate.Object{Size: resp.ContentLength, ETag: strings.Trim(resp.Header.Get("Etag"), `"`),
		Header: resp.Header}
	o.OpaqueETag = o.Header.Get("X-Amz-Server-Side-Encryption") != "" || !md5ETag.MatchString(o.ETag)
	if body {
		o.Body = resp.Body
	}
	if n := o.Header.Get("X-Amz-Missing-Meta"); n != "" {
		o.Notes = append(o.Notes, "without "+n+" metadata entries that the source cannot send")
	}
	return o, nil
}

// complete fills in the attributes of o that need additional requests, such as tags.
func (s *Source) complete(ctx context.Context, v version, o *migrate.Object) (err error) {
	count := o.Header.Get("X-Amz-Tagging-Count")
	// Without the header, only MinIO is known to have no tags. Ask other sources, unless they lack tagging.
	if count != "0" && (count != "" || !s.MinIO && !s.noTags.Load()) {
		var out struct {
			Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
		}
		if err := s.get(ctx, v.request(http.MethodGet, "tagging"), maxDocument/16, &out); unsupported(err) {
			s.noTags.Store(true)
		} else if migrate.Transient(err) || err != nil && count != "" {
			return fmt.Errorf("reading the tags: %w", err)
		} else if err != nil && s3client.Status(err) != http.StatusNotFound {
			o.Notes = append(o.Notes, "the tags could not be read: "+err.Error())
		}
		o.Tags = map[string]string{}
		for _, t := range out.Tags {
			o.Tags[t.Key] = t.Value
		}
	}
	if shared, err := s.shared(ctx, v.request(http.MethodGet, "acl")); migrate.Transient(err) {
		return err
	} else if shared {
		o.Notes = append(o.Notes, "without its ACL, which grants access to others; use a bucket policy")
	}
	if n := partsIn(o.ETag); n > 0 {
		if o.Parts, err = s.parts(ctx, v, n, o.Size); o.Parts == nil {
			o.OpaqueETag, o.Notes = true, append(o.Notes, "has one part, because the source does not report its parts")
		}
	}
	return err
}

// shared reports whether an ACL has a grant for anyone other than the owner.
func (s *Source) shared(ctx context.Context, r s3client.Request) (bool, error) {
	if s.MinIO || s.noACLs.Load() {
		return false, nil
	}
	type grantee struct{ ID, URI, EmailAddress string }
	var acl struct {
		Owner    grantee
		Grantees []grantee `xml:"AccessControlList>Grant>Grantee"`
	}
	err := s.get(ctx, r, maxDocument/16, &acl)
	if unsupported(err) {
		s.noACLs.Store(true)
		return false, nil
	}
	return slices.ContainsFunc(acl.Grantees, func(g grantee) bool {
		// Garage names no owner, and shows the permissions of the caller's key.
		return g.URI+g.EmailAddress != "" || g.ID != "" && acl.Owner.ID != "" && g.ID != acl.Owner.ID
	}), err
}

// partsIn returns the number of parts that an ETag names.
func partsIn(etag string) int {
	_, count, _ := strings.Cut(etag, "-")
	if n, err := strconv.Atoi(count); err == nil && n > 0 && n <= object.MaxParts {
		return n
	}
	return 0
}

// parts returns a version's n parts, or nil if it cannot find parts whose sizes add up to size. It tries several APIs,
// because each is broken in some S3 implementation.
func (s *Source) parts(ctx context.Context, v version, n int, size int64) ([]migrate.Part, error) {
	ways := []func() ([]migrate.Part, error){
		func() ([]migrate.Part, error) { return s.attributes(ctx, v, n) },
		func() ([]migrate.Part, error) { return s.probe(ctx, v, http.MethodHead, n, size) },
		func() ([]migrate.Part, error) { return s.probe(ctx, v, http.MethodGet, n, size) },
	}
	if s.Parts != nil {
		ways = slices.Insert(ways, 0, func() ([]migrate.Part, error) { return s.Parts(ctx, v.bucket, v.key, v.id) })
	}
	var transient error
	for _, way := range ways {
		parts, err := way()
		if migrate.Transient(err) {
			transient = err
		}
		left := size
		for _, p := range parts {
			left -= p.Size
		}
		if err == nil && len(parts) == n && left == 0 {
			return parts, nil
		}
	}
	return nil, transient
}

// attributes lists the parts with GetObjectAttributes.
func (s *Source) attributes(ctx context.Context, v version, n int) (parts []migrate.Part, err error) {
	for after := 0; len(parts) < n && !s.noAttributes.Load(); after = parts[len(parts)-1].Number {
		var out struct {
			Parts []struct {
				Number int `xml:"PartNumber"`
				Size   int64
			} `xml:"ObjectParts>Part"`
		}
		r := v.request(http.MethodGet, "attributes")
		r.Header = http.Header{
			"X-Amz-Object-Attributes": {"ObjectParts"}, "X-Amz-Max-Parts": {"1000"},
			"X-Amz-Part-Number-Marker": {strconv.Itoa(after)},
		}
		err := s.get(ctx, r, maxDocument, &out)
		if unsupported(err) || err != nil && s3client.Status(err) == 0 && !migrate.Transient(err) {
			s.noAttributes.Store(true) // Garage ignores ?attributes and returns the object
		}
		if err != nil || len(out.Parts) == 0 || out.Parts[0].Number <= after {
			return nil, err
		}
		for _, p := range out.Parts {
			parts = append(parts, migrate.Part(p))
		}
	}
	return parts, nil
}

// probe asks for each part by its number.
func (s *Source) probe(
	ctx context.Context, v version, method string, n int, left int64,
) (parts []migrate.Part, _ error) {
	for number := 1; number <= n && left >= 0; number++ {
		r := v.request(method)
		r.Query.Set("partNumber", strconv.Itoa(number))
		resp, err := s.head(ctx, r)
		if err != nil {
			return nil, err
		}
		parts, left = append(parts, migrate.Part{Number: number, Size: resp.ContentLength}), left-resp.ContentLength
	}
	return parts, nil
}
