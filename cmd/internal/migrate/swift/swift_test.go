package swift

import (
	"bytes"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The tests against a real Swift are in integration/migration. These servers do what a real Swift does not.

// connect returns a source whose listings come from the handler. The first token expires at once.
func connect(t *testing.T, listing http.HandlerFunc) *Source {
	var tokens atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/auth":
			w.Header().Set("X-Storage-Url", "http://"+r.Host+"/account")
			w.Header().Set("X-Auth-Token", fmt.Sprint(tokens.Add(1)))
		case r.URL.Path != "/account":
			t.Errorf("the token was sent to %s", r.URL)
		case r.Header.Get("X-Auth-Token") == "1":
			w.WriteHeader(http.StatusUnauthorized)
		case r.Method == http.MethodGet:
			listing(w, r)
		}
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"ST_USER": "user", "ST_KEY": "key"}
	return testutil.MustGet(Open(t.Context(), server.URL+"/auth", func(name string) string { return env[name] }))(t)
}

func TestHostileListingsEndWithAnError(t *testing.T) {
	endless := func(start, more string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			for _, err := io.WriteString(w, start); err == nil && more != ""; {
				_, err = io.WriteString(w, strings.Repeat(more, 4096))
			}
		}
	}
	for name, handler := range map[string]http.HandlerFunc{
		"the same page": endless(`[{"name":"a"}]`, ""), "cut": endless(`[`, ""),
		"endless name": endless(`[{"name":"`, "a"), "endless list": endless(`[`, "{},"),
		"redirect": http.RedirectHandler("/elsewhere", http.StatusFound).ServeHTTP,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if all, err := connect(t, handler).Buckets(t.Context()); err == nil {
				t.Errorf("got the buckets %v, want an error", all)
			}
		})
	}
}

func TestLargeObjectIsVerifiedBySegment(t *testing.T) {
	etag := fmt.Sprintf("%x",
		md5.Sum(fmt.Appendf(nil, "%x%x%x", md5.Sum([]byte("ab")), md5.Sum(nil), md5.Sum([]byte("c")))))
	for _, body := range []string{"abc", "abd", "xbc", "ab", "abcd"} {
		v := &segmentVerifier{
			io.NopCloser(iotest.OneByteReader(strings.NewReader(body))), []int64{2, 0, 1}, etag, md5.New(), md5.New(),
		}
		if _, err := io.ReadAll(v); (err == nil) != (body == "abc") {
			t.Errorf("reading %q instead of abc returned %v", body, err)
		}
	}
}

func FuzzListing(f *testing.F) {
	f.Add(`[{"name":"003a/b/1700000000.12345"},{"name":"Ünï"},{"name":"xn--a"},{"name":"sthree-x"},{"name":"_"}]`)
	f.Fuzz(func(t *testing.T, text string) {
		items, _ := parseItems(strings.NewReader(text))
		for _, it := range items {
			if name := bucketName(it.Name); object.CheckBucketName(name) != nil {
				t.Errorf("the container %q got the invalid name %q", it.Name, name)
			}
			if key, _, ok := parseArchived(it.Name); ok && key == "" {
				t.Errorf("%q is a version of the empty key", it.Name)
			}
		}
	})
}

func FuzzHeaders(f *testing.F) {
	f.Add("X-Container-Read", ".r:*,.r:-.example.com,.rlistings,a:b")
	f.Add("X-Container-Meta-Web-Index", "</Suffix><Injected/>")
	f.Add("X-Delete-At", "1900000000")
	f.Fuzz(func(t *testing.T, name, value string) {
		h := http.Header{"Content-Length": {"1"}, "X-Container-Meta-Temp-Url-Key": {"hidden"}}
		h.Set(name, value)
		_, _ = describe(h)
		c := &container{run: migrate.NewRun(migrate.Options{})}
		for setting, document := range c.translate("bucket", h).Documents {
			switch {
			case bytes.Contains(document, []byte("<Injected")),
				bytes.Contains(document, []byte("hidden")) && !strings.Contains(strings.ToLower(name+value), "hidden"),
				setting == "policy" && (!json.Valid(document) || !strings.Contains(value, ".r:")):
				t.Errorf("%s: %q gave the %s %s", name, value, setting, document)
			}
		}
	})
}
