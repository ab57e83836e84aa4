package swift

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
)

// largeSuffix follows the ETag of a large object. Without a suffix, S3's clients take that ETag for the MD5 of the
// content, and refuse the download.
const largeSuffix = "-1"

// inspect reads a version's headers and sets its Size and Open. If keep is true the headers are cached, so that Open
// sends a request only for the body.
func (c *container) inspect(ctx context.Context, v *stored, keep bool) error {
	if v.Marker {
		return nil
	}
	o, err := c.open(ctx, v.at, false)
	if errors.Is(err, errNotFound) {
		if h, _ := c.headLink(ctx, v.at); h.Get("X-Symlink-Target") != "" {
			return fmt.Errorf("a symlink to %s, which does not exist", h.Get("X-Symlink-Target"))
		}
	}
	if err != nil {
		return err
	}
	if day := o.Tags[expiryTag]; day != "" {
		c.mu.Lock()
		c.expiries[day] = true
		c.mu.Unlock()
	}
	at, etag := v.at, o.ETag
	v.Size = o.Size
	if !keep {
		o = nil
	}
	v.Open = func(ctx context.Context, body bool) (*migrate.Object, error) {
		if !body && o != nil {
			return o, nil
		}
		now, err := c.open(ctx, at, body)
		if err == nil && body && now.ETag != etag {
			now.Body.Close()
			return nil, migrate.ErrChanged
		} else if errors.Is(err, errNotFound) {
			return nil, migrate.ErrChanged
		}
		return now, err
	}
	return nil
}

func (c *container) open(ctx context.Context, at resource, body bool) (*migrate.Object, error) {
	method := http.MethodHead
	if body {
		method = http.MethodGet
	}
	resp, err := c.do(ctx, method, at, nil)
	if err != nil {
		return nil, err
	}
	o, err := describe(resp.Header)
	if err == nil && c.publicACL != "" {
		err = c.checkOrigin(ctx, resp.Header)
	}
	var sizes []int64
	// OpaqueETag marks a large object, which is verified by segment.
	if err == nil && body && o.OpaqueETag {
		sizes, err = c.segmentSizes(ctx, at, resp.Header)
	}
	if err != nil || !body {
		resp.Body.Close()
		return o, err
	}
	o.Body = resp.Body
	if sizes != nil {
		o.Verified, o.Body = true, &segmentVerifier{
			ReadCloser: resp.Body, sizes: sizes, want: strings.TrimSuffix(o.ETag, largeSuffix),
			segment: md5.New(), total: md5.New(),
		}
	}
	return o, nil
}

// checkOrigin rejects a symlink or dynamic large object in a public container if it points at less public content.
// Swift checks the content's own ACL on each read, so any writer can point at private data, which a copy would expose.
func (c *container) checkOrigin(ctx context.Context, h http.Header) error {
	check := func(name string) error {
		if name == c.name {
			return nil
		}
		other, err := c.head(ctx, resource{container: name})
		// ".r:*" means publicly readable. ".rlistings" affects only listings, so ignore it.
		acl := strings.ReplaceAll(other.Get("X-Container-Read"), ",.rlistings", "")
		if err == nil && acl != ".r:*" && acl != strings.ReplaceAll(c.publicACL, ",.rlistings", "") ||
			errors.Is(err, errNotFound) {
			return fmt.Errorf("its copy would publish content of the container %s, which has another ACL", name)
		}
		return err
	}
	if target := h.Get("Content-Location"); target != "" { // /VERSION/ACCOUNT/CONTAINER/OBJECT
		account, _, err := c.session(ctx, "")
		names := strings.SplitN(unescape(target), "/", 5)
		if err != nil || len(names) < 5 || names[2] != unescape(path.Base(account)) {
			return cmp.Or(err, errors.New("its copy would publish content of another account"))
		}
		if err := check(names[3]); err != nil {
			return err
		}
	}
	manifest := h.Get("X-Object-Manifest")
	if manifest == "" {
		return nil
	}
	segments, prefix, _ := strings.Cut(unescape(manifest), "/")
	if err := check(segments); err != nil {
		return err
	}
	return c.list(ctx, segments, prefix, false, func(it item) error {
		if it.Symlink != "" { // it may point to any other symlink
			return fmt.Errorf("its copy would publish the target of the symlink %s", it.Name)
		}
		return nil
	})
}

// describe translates the headers of an object.
func describe(h http.Header) (*migrate.Object, error) {
	o := &migrate.Object{ETag: strings.Trim(h.Get("Etag"), `"`), Header: http.Header{}}
	var err error
	if o.Size, err = strconv.ParseInt(h.Get("Content-Length"), 10, 64); err != nil || o.Size < 0 {
		return nil, errors.New("has no size, like a dynamic large object with 10,000 segments or more")
	}
	if len(o.ETag) > 2*md5.Size {
		return nil, errors.New("the ETag is not an MD5")
	}
	for name, values := range h {
		if meta, ok := strings.CutPrefix(name, "X-Object-Meta-"); ok {
			o.Header["X-Amz-Meta-"+meta] = values
		} else if strings.HasPrefix(name, "Content-") || name == "Cache-Control" || name == "Expires" {
			o.Header[name] = values
		}
	}
	if h.Get("X-Object-Manifest") != "" || strings.EqualFold(h.Get("X-Static-Large-Object"), "true") {
		o.ETag, o.OpaqueETag = o.ETag+largeSuffix, true
	}
	if prefix := h.Get("X-Object-Manifest"); prefix != "" {
		o.Notes = append(o.Notes, "is a copy of the segments below "+prefix+", and does not follow their changes")
	}
	if target := h.Get("Content-Location"); target != "" {
		o.Notes = append(o.Notes, "is a copy of "+target+" instead of a symlink")
	}
	if at := number(h, "X-Delete-At"); at > 0 && at < 1e10 {
		const day = 24 * time.Hour // lifecycle rules act at midnight
		o.Tags = map[string]string{expiryTag: time.Unix(at-1, 0).UTC().Truncate(day).Add(day).Format(time.DateOnly)}
	}
	return o, nil
}

// segmentSizes returns the sizes of a large object's segments, or nil if its ETag cannot be computed from its content.
func (c *container) segmentSizes(ctx context.Context, at resource, h http.Header) (sizes []int64, err error) {
	plain := true
	add := func(it item) error {
		plain = plain && it.Name != "" && it.Bytes >= 0 && !it.Nested && it.Range+it.LargeETag+it.Symlink == ""
		if sizes = append(sizes, it.Bytes); len(sizes) > maxItems {
			return fmt.Errorf("more than %d segments", maxItems)
		}
		return nil
	}
	if manifest := h.Get("X-Object-Manifest"); manifest == "" {
		var segments []item
		segments, err = c.items(ctx, at, url.Values{"multipart-manifest": {"get"}})
		for _, it := range segments {
			err = add(it)
		}
	} else if h.Get("Content-Location") == "" { // the target of a symlink may be in another account
		container, prefix, _ := strings.Cut(unescape(manifest), "/")
		sizes = []int64{} // there may be no segment
		err = c.list(ctx, container, prefix, false, add)
	}
	if !plain {
		sizes = nil
	}
	return sizes, err
}

// unescape decodes a name in a header. Like Swift, it accepts a stray percent sign.
func unescape(name string) string {
	if decoded, err := url.PathUnescape(name); err == nil {
		return decoded
	}
	return name
}

// segmentVerifier checks, while a large object is read, that the MD5 of the segment MD5s equals the ETag. On a mismatch
// the last read fails.
type segmentVerifier struct {
	io.ReadCloser
	sizes          []int64 // what is left of each segment
	want           string
	segment, total hash.Hash
}

func (v *segmentVerifier) Read(p []byte) (int, error) {
	n, err := v.ReadCloser.Read(p)
	rest := p[:n]
	for len(v.sizes) > 0 {
		k := min(int64(len(rest)), v.sizes[0])
		v.segment.Write(rest[:k])
		if rest, v.sizes[0] = rest[k:], v.sizes[0]-k; v.sizes[0] > 0 {
			break
		}
		v.total.Write(hex.AppendEncode(nil, v.segment.Sum(nil)))
		v.segment.Reset()
		v.sizes = v.sizes[1:]
	}
	ended := len(v.sizes) == 0 || errors.Is(err, io.EOF)
	if len(rest) > 0 || ended && hex.EncodeToString(v.total.Sum(nil)) != v.want {
		return 0, errors.New("the segments do not match the ETag of the large object")
	}
	if errors.Is(err, migrate.ErrTransient) { // mid-body, Swift can report a bad segment only by disconnecting
		err = fmt.Errorf("%w; a segment may be missing or changed", err)
	}
	return n, err
}
