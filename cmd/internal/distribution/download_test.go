package distribution_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/distribution"
)

// The paths and the formats of the distributions are tested with the server, in integration/ec2api/pull_test.go.

type transport func(*http.Request) *http.Response

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if resp := f(r); resp != nil {
		return resp, nil
	}
	return nil, r.Context().Err()
}

// drip is a body without end that has some bytes after each pause.
type drip struct {
	ctx   context.Context
	pause time.Duration
	bytes int
}

func (d drip) Read(p []byte) (int, error) {
	select {
	case <-d.ctx.Done():
		return 0, d.ctx.Err()
	case <-time.After(d.pause):
		return min(len(p), d.bytes), nil
	}
}

func TestDownloadsAreBounded(t *testing.T) {
	body := func(size int64, pause time.Duration, bytes int) transport {
		return func(r *http.Request) *http.Response {
			slow := drip{r.Context(), pause, bytes}
			return &http.Response{StatusCode: 200, ContentLength: size, Body: io.NopCloser(slow)}
		}
	}
	redirect := func(to string) transport {
		return func(*http.Request) *http.Response {
			return &http.Response{StatusCode: 302, Header: http.Header{"Location": {to}}, Body: http.NoBody}
		}
	}
	defer func(saved http.RoundTripper) { http.DefaultTransport = saved }(http.DefaultTransport)
	for _, c := range []struct {
		name   string
		server transport
		want   string
	}{
		{"no response", func(r *http.Request) *http.Response { <-r.Context().Done(); return nil }, "no data for 1m"},
		{"a body that stalls", body(-1, time.Hour, 1), "no data for 1m"},
		{"a slow body", body(-1, 50*time.Second, 1), "not finished after 12h"},
		{"a body without end", body(-1, time.Second, 4096), "larger than 1 MiB"},
		{"a large size", body(1<<20+1, time.Hour, 1), "larger than 1 MiB"},
		{"a redirect without TLS", redirect("http://mirror.test/"), "plain HTTP"},
		{"a loop of redirects", redirect("https://mirror.test/"), "too many redirects"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				http.DefaultTransport = c.server
				ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
				defer cancel()
				d, err := distribution.Open(ctx, "https://me:secret@mirror.test/disk?signature=secret", 1<<20)
				if err == nil {
					defer d.Close()
					_, err = io.Copy(io.Discard, d)
				}
				if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
					t.Errorf("the download ended with %v, want %q and no secret", err, c.want)
				}
			})
		})
	}
}
