package distribution

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"
)

// Limits for every download.
const (
	stallTimeout = time.Minute
	totalTimeout = 12 * time.Hour
	maxRedirects = 10
)

// Download is a response body that is verified as it is read. Only one goroutine may call Read; the other methods are
// safe for concurrent use.
type Download struct {
	url     *url.URL
	ctx     context.Context
	cancel  context.CancelFunc
	stall   *time.Timer // cancels the download if the server stalls
	body    io.ReadCloser
	changed time.Time
	size    int64
	limit   int64
	read    atomic.Int64

	hash     hash.Hash // nil if there is no checksum
	checksum string
	verifier io.WriteCloser // nil unless the file itself is signed
}

// Open starts a download of at most limit bytes, without a checksum.
func Open(ctx context.Context, address string, limit int64) (*Download, error) {
	u, err := parseURL(address)
	if err != nil {
		return nil, err
	}
	return open(ctx, u, limit)
}

// parseURL parses an HTTP or HTTPS URL. The error omits the address, which may contain a password.
func parseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the address is not a URL of the form https://HOST/PATH or http://HOST/PATH")
	}
	return u, nil
}

func open(ctx context.Context, u *url.URL, limit int64) (_ *Download, err error) {
	d := &Download{url: u, limit: limit}
	ctx, d.cancel = context.WithTimeoutCause(ctx, totalTimeout, fmt.Errorf("not finished after %v", totalTimeout))
	ctx, stalled := context.WithCancelCause(ctx)
	d.ctx, d.stall = ctx, time.AfterFunc(stallTimeout, func() { stalled(fmt.Errorf("no data for %v", stallTimeout)) })
	defer func() {
		d.stall.Stop()
		if err != nil {
			err = d.failed(err)
			d.Close()
		}
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // the published checksum and size refer to the unencoded file
	resp, err := (&http.Client{CheckRedirect: checkRedirect}).Do(req)
	if err != nil {
		return nil, err
	}
	d.body, d.size = resp.Body, resp.ContentLength
	d.changed, _ = http.ParseTime(resp.Header.Get("Last-Modified")) // zero if there is none
	switch {
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	case d.size > limit:
		return nil, d.tooLarge()
	}
	return d, nil
}

func checkRedirect(next *http.Request, via []*http.Request) error {
	switch {
	case len(via) > maxRedirects:
		return errors.New("too many redirects")
	case via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https":
		return errors.New("redirected from HTTPS to plain HTTP")
	}
	return nil
}

func (d *Download) tooLarge() error { return fmt.Errorf("larger than %d MiB", d.limit>>20) }

// failed returns an error that names the URL. It does not wrap err: a failure to reach another
// machine must not be taken for a failure to listen on this one.
func (d *Download) failed(err error) error {
	if call, ok := errors.AsType[*url.Error](err); ok {
		err = call.Err
	}
	if cause := context.Cause(d.ctx); cause != nil {
		err = cause
	}
	return fmt.Errorf("%s: %s", redactURL(d.url), err.Error())
}

// redactURL returns a URL without its password and its query, which may have a signature.
func redactURL(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// Read implements io.Reader. It returns io.EOF only if the file is complete and matches its checksum and signature.
func (d *Download) Read(p []byte) (int, error) {
	d.stall.Reset(stallTimeout)
	n, err := d.body.Read(p)
	d.stall.Stop()
	if d.read.Add(int64(n)) > d.limit {
		return 0, d.failed(d.tooLarge())
	}
	if d.hash != nil {
		d.hash.Write(p[:n])
	}
	if errors.Is(err, io.EOF) && d.hash != nil {
		if got := hex.EncodeToString(d.hash.Sum(nil)); got != d.checksum {
			err = fmt.Errorf("the checksum is %s, but the published one is %s", got, d.checksum)
		}
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, d.failed(err)
	}
	if d.verifier != nil {
		// Collect the verdict if the verifier stopped early, or at EOF, the only error left here.
		if _, ended := d.verifier.Write(p[:n]); ended != nil || err != nil {
			if wrong := d.verifier.Close(); wrong != nil {
				return 0, wrong
			}
		}
	}
	return n, err
}

// Progress returns the number of bytes that were read, and the size of the file or -1.
func (d *Download) Progress() (read, size int64) { return d.read.Load(), d.size }

// Close ends the download.
func (d *Download) Close() error {
	d.cancel()
	if d.verifier != nil {
		_ = d.verifier.Close() // Read reports the result
	}
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}
