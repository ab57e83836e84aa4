package swift

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	openstack "github.com/ncw/swift/v2"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	timeout     = time.Minute // longest wait for data from the server
	attempts    = 4
	maxDocument = 8 << 20 // bytes of a listing, a manifest or a token's catalogue
	maxItems    = 10_000  // per listing or a manifest
)

var errNotFound = errors.New("not found")

// client sends GET and HEAD requests to one account.
type client struct {
	transport http.RoundTripper

	mu   sync.Mutex
	auth *openstack.Connection // used only to authenticate: the library's listings support neither versions nor limits
}

// session returns the account URL and a token. It authenticates again if the current token equals refused, a token that
// the server has rejected.
func (c *client) session(ctx context.Context, refused string) (account, token string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// AuthUrl is empty if the user gave only a token, which cannot be renewed.
	if a := c.auth; a.AuthUrl != "" && (!a.Authenticated() || a.AuthToken == refused) {
		known := a.StorageUrl
		err = a.Authenticate(ctx)
		a.StorageUrl = cmp.Or(known, a.StorageUrl)
	}
	return strings.TrimSuffix(c.auth.StorageUrl, "/"), c.auth.AuthToken, err
}

// authTransport limits the response size for the Swift library, and disables redirects so that the password is never
// sent to another address.
type authTransport struct{ http.RoundTripper }

func (t authTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := roundTrip(t.RoundTripper, r)
	if err == nil {
		resp.Header.Del("Location")
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxDocument)
	}
	return resp, err
}

// roundTrip sends a request, and gives up on a server that stalls.
func roundTrip(t http.RoundTripper, r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(timeout, func() { cancel(errors.New("no data for a minute")) })
	resp, err := t.RoundTrip(r.WithContext(ctx))
	timer.Stop()
	if err != nil {
		cancel(nil)
		return nil, fmt.Errorf("%w: %w", migrate.ErrTransient, err)
	}
	resp.Body = &watchedBody{resp.Body, timer, cancel}
	return resp, nil
}

type watchedBody struct {
	io.ReadCloser
	timer  *time.Timer
	cancel context.CancelCauseFunc
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(timeout)
	n, err := b.ReadCloser.Read(p)
	b.timer.Stop()
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %v", migrate.ErrTransient, err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}

// resource names the account, a container, an object or a version.
type resource struct{ container, object, version string }

// do returns a successful response, or an error such as errNotFound. It retries transient failures.
func (c *client) do(ctx context.Context, method string, r resource, query url.Values) (resp *http.Response, err error) {
	var u url.URL
	for _, name := range []string{r.container, r.object} {
		if name != "" {
			u.Path += "/" + name
		}
	}
	all := url.Values{}
	maps.Copy(all, query)
	if r.version != "" {
		all.Set("version-id", r.version)
	}
	var refused string
	for n := 1; ; n++ {
		resp, err = c.try(ctx, method, u.EscapedPath()+"?"+all.Encode(), &refused)
		if !errors.Is(err, migrate.ErrTransient) || n == attempts || !peer.Sleep(ctx, 100*time.Millisecond<<n) {
			return resp, err
		}
	}
}

func (c *client) try(ctx context.Context, method, target string, refused *string) (*http.Response, error) {
	const rateLimited = 498
	account, token, err := c.session(ctx, *refused)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, account+target, nil)
	if err != nil {
		return nil, err
	}
	// Without X-Newest, a stale replica may respond, and the final run could copy overwritten data.
	req.Header = http.Header{"X-Auth-Token": {token}, "X-Newest": {"true"}}
	// Swift may send a stray final chunk after a container's HEAD response, so the connection cannot be reused.
	req.Close = method == http.MethodHead && strings.Count(target, "/") < 2
	resp, err := roundTrip(c.transport, req)
	if err != nil || resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusNoContent {
		return resp, err
	}
	resp.Body.Close()
	switch code := resp.StatusCode; {
	case code == http.StatusNotFound:
		return nil, errNotFound
	case code == http.StatusConflict:
		return nil, errors.New("a segment or the target of a symlink is missing or has changed (status 409)")
	case code == http.StatusUnauthorized && *refused == "":
		// The token may have expired. Retry once with a new one.
		*refused = token
		fallthrough
	case code >= http.StatusInternalServerError, code == http.StatusTooManyRequests, code == rateLimited:
		return nil, fmt.Errorf("%w: status %d", migrate.ErrTransient, code)
	}
	return nil, fmt.Errorf("refused by Swift: %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
}

func (c *client) head(ctx context.Context, r resource) (http.Header, error) {
	resp, err := c.do(ctx, http.MethodHead, r, nil)
	if err != nil {
		return nil, err
	}
	return resp.Header, resp.Body.Close()
}

// item is an entry of a listing or of a manifest.
type item struct {
	Name        string
	Bytes       int64
	ContentType string `json:"content_type"`
	Modified    string `json:"last_modified"`
	Version     string `json:"version_id"`
	Symlink     string `json:"symlink_path"`
	Range       string
	Nested      bool   `json:"sub_slo"`
	LargeETag   string `json:"slo_etag"`
}

func (c *client) items(ctx context.Context, r resource, query url.Values) ([]item, error) {
	resp, err := c.do(ctx, http.MethodGet, r, query)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNoContent {
		return nil, nil
	}
	return parseItems(resp.Body)
}

func parseItems(r io.Reader) (all []item, err error) {
	d := json.NewDecoder(io.LimitReader(r, maxDocument))
	if first, err := d.Token(); err != nil || first != json.Delim('[') {
		return nil, errors.New("the response is not a list")
	}
	for err == nil && d.More() && len(all) < maxItems {
		all = append(all, item{})
		err = d.Decode(&all[len(all)-1])
	}
	if last, _ := d.Token(); err != nil || last != json.Delim(']') {
		return nil, errors.New("the list is damaged, truncated or too long")
	}
	return all, nil
}

// list visits the containers of the account, or the objects or versions of a container, sorted by name.
func (c *client) list(ctx context.Context, container, prefix string, versions bool, visit func(item) error) error {
	// Larger pages gain nothing, because each entry takes requests of its own.
	query := url.Values{"format": {"json"}, "limit": {"100"}, "prefix": {prefix}}
	if versions {
		query.Set("versions", "")
	}
	var last item
	for { // until a page is empty: some servers return short pages
		page, err := c.items(ctx, resource{container: container}, query)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, it := range page {
			if len(it.Name) > 8*maxName || len(it.Version) > 64 {
				return fmt.Errorf("the listing has an impossible name after %q", last.Name)
			}
			// Version IDs are timestamps in descending order. The null version comes first, and "null" sorts above any
			// timestamp.
			if it.Name == "" || it.Name < last.Name ||
				it.Name == last.Name && (!versions || it.Version >= last.Version) {
				return fmt.Errorf("the listing does not advance after %q", last.Name)
			}
			if err := visit(it); err != nil {
				return err
			}
			last = it
		}
		query.Set("marker", last.Name)
		if last.Version == nullVersion {
			// After version_marker=null, Swift 2.30 omits all versions that have an ID; 2.38 does not.
			query.Set("version_marker", "9999999999.99999")
		} else if versions {
			query.Set("version_marker", last.Version)
		}
	}
}
