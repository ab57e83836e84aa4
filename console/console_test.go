package console_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"

	"github.com/aureole-cloud/aureole/console"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const script = "console.log('a script')"

// newConsole returns a console on port 9003 with a small build, for an endpoint on port 9000.
func newConsole(t *testing.T) *console.Console {
	dir := t.TempDir()
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	testutil.MustGet(w.Write([]byte(script)))(t)
	testutil.Must(t, w.Close())
	testutil.Must(t, os.Mkdir(filepath.Join(dir, "assets"), 0o755))
	for name, content := range map[string][]byte{
		"index.html": []byte(`<meta content="{settings}">`), "assets/main-1.js.gz": compressed.Bytes(),
		"private.gz": compressed.Bytes(),
	} {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	return console.New(console.Config{
		Console: console.Origin{Port: 9003}, Endpoint: console.Origin{Port: 9000}, Region: `a"b`, Dir: dir,
	})
}

// send returns the response of a handler, and its body. The headers are pairs of names and values.
func send(t *testing.T, h fiber.Handler, method, url string, headers ...string) (*http.Response, string) {
	t.Helper()
	app := fiber.New()
	app.Use(h)
	r := httptest.NewRequestWithContext(t.Context(), method, url, nil)
	r.RequestURI = ""
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp := testutil.MustGet(app.Test(r, -1))(t)
	defer resp.Body.Close()
	return resp, string(testutil.MustGet(io.ReadAll(resp.Body))(t))
}

func TestEveryViewGetsThePageForItsHost(t *testing.T) {
	resp, body := send(t, newConsole(t).Handle, "GET", "http://cloud.test:9003/s3/buckets/a.js")
	const want = `<meta content="{&#34;endpoint&#34;:&#34;http://cloud.test:9000&#34;,&#34;region&#34;:&#34;a\&#34;b&#34;}">`
	if body != want {
		t.Errorf("the page is %s, want %s", body, want)
	}
	policy := resp.Header.Get("Content-Security-Policy")
	for _, directive := range []string{
		"default-src 'none';", "script-src 'self';", "connect-src http://cloud.test:9000 ws://cloud.test:9000;",
		"frame-ancestors 'none'",
	} {
		if !strings.Contains(policy, directive) {
			t.Errorf("the policy %q lacks %q", policy, directive)
		}
	}
}

func TestAssets(t *testing.T) {
	c := newConsole(t)
	if resp, body := send(t, c.Handle, "GET", "http://h/assets/main-1.js"); body != script ||
		!strings.HasPrefix(resp.Header.Get("Content-Type"), "text/javascript") {
		t.Errorf("without compression: got %q with %v, want the script", body, resp.Header)
	}
	if resp, body := send(t, c.Handle, "GET", "http://h/assets/main-1.js", "Accept-Encoding", "gzip"); body == script ||
		resp.Header.Get("Content-Encoding") != "gzip" {
		t.Errorf("with compression: got %q with %v, want gzip", body, resp.Header)
	}
	for _, path := range []string{"/assets/main-2.js", "/assets/../private", "/assets/%2e%2e%2fprivate", "/private"} {
		if resp, body := send(t, c.Handle, "GET", "http://h"+path); body == script ||
			resp.Header.Get("Cache-Control") != "" && resp.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("GET %s: got %q with %v, want no file and nothing to cache", path, body, resp.Header)
		}
	}
	if resp, _ := send(t, c.Handle, "PUT", "http://h/bucket"); resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("PUT: got %s, want 405", resp.Status)
	}
}

func TestWithoutABuildThePageSaysHowToGetIt(t *testing.T) {
	c := console.New(console.Config{Dir: t.TempDir()})
	if _, body := send(t, c.Handle, "GET", "http://h/"); !strings.Contains(body, "install nodejs") {
		t.Errorf("got %q, want advice on how to get the console", body)
	}
}

func TestOriginForAHost(t *testing.T) {
	for _, c := range []struct {
		origin     console.Origin
		host, want string
	}{
		{console.Origin{Port: 9003}, "Cloud.test:9000", "http://cloud.test:9003"},
		{console.Origin{Port: 443, TLS: true}, "cloud.test:9000", "https://cloud.test"},
		{console.Origin{Port: 9003}, "[::1]", "http://[::1]:9003"},
		{console.Origin{URL: "https://console.test"}, "other.test", "https://console.test"},
		{console.Origin{Port: 9003}, "a; script-src b", ""},
		{console.Origin{Port: 9003}, "[fe80::1%a;b]:1", ""},
		{console.Origin{Port: 9003}, "", ""},
	} {
		if got := c.origin.For([]byte(c.host)); got != c.want {
			t.Errorf("%+v for %q: got %q, want %q", c.origin, c.host, got, c.want)
		}
	}
}

func TestEndpointAllowsOnlyTheConsole(t *testing.T) {
	h := newConsole(t).Allow(func(c *fiber.Ctx) error { return c.SendStatus(http.StatusForbidden) })
	for origin, allowed := range map[string]bool{
		"http://cloud.test:9003": true, "http://cloud.test:9000": false, "https://cloud.test:9003": false,
		"http://other.test:9003": false, "null": false,
	} {
		for _, method := range []string{"OPTIONS", "PUT"} {
			resp, _ := send(t, h, method, "http://cloud.test:9000/bucket", "Origin", origin,
				"Access-Control-Request-Method", "PUT")
			want, wantStatus := "", http.StatusForbidden
			if allowed {
				want = origin
			}
			if allowed && method == "OPTIONS" {
				wantStatus = http.StatusNoContent
			}
			if got := resp.Header.Get("Access-Control-Allow-Origin"); got != want || resp.StatusCode != wantStatus {
				t.Errorf("%s from %s: %s allows %q, want %d and %q", method, origin, resp.Status, got, wantStatus, want)
			}
		}
	}
}
