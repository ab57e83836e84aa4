//go:build long

package cluster

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/xml"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// Each round has its own keys in all buckets, which are in different shards. The first bucket keeps versions.
const (
	buckets      = 4
	keysPerRound = 3
)

// access is what a request has done to one key. The value of a key is its ETag, or "" if it does not exist.
type access struct {
	write, conditional bool
	value, old         string
	refused, unknown   bool
}

func register() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			switch a := input.(access); {
			case !a.write:
				return a.value == state, state
			case a.conditional && a.old != state:
				return a.refused || a.unknown, state
			default:
				return !a.refused, a.value
			}
		},
	}
}

// history is what all clients have seen.
type history struct {
	t                                  *testing.T
	clock, responses, written, unknown atomic.Int64
	operations                         int // that were verified

	mu        sync.Mutex
	byKey     map[string][]porcupine.Operation
	versions  map[[2]string]string // ETags of acknowledged versions, by path and id
	instances map[string]string    // client tokens of acknowledged instances, by id
}

// newHistory creates the buckets.
func newHistory(t *testing.T, m *node) *history {
	for i := range buckets {
		m.want(200, wire.Request{Method: "PUT", Path: fmt.Sprint("/bucket", i)})
	}
	m.want(200, wire.Request{Method: "PUT", Path: "/bucket0", Query: "versioning=",
		Body: []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")})
	return &history{
		t: t, byKey: map[string][]porcupine.Operation{}, versions: map[[2]string]string{},
		instances: map[string]string{},
	}
}

func (h *history) add(path string, call int64, a access) {
	op := porcupine.Operation{Input: a, Call: call, Return: h.clock.Add(1)}
	if a.unknown {
		op.Return = math.MaxInt64
		h.unknown.Add(1)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.byKey[path] = append(h.byKey[path], op)
}

func etags(content []byte) (whole, onePart string) {
	sum := md5.Sum(content)
	return fmt.Sprintf(`"%x"`, sum), fmt.Sprintf(`"%x-1"`, md5.Sum(sum[:]))
}

// client sends random requests to one node. It never retries.
type client struct {
	*history
	http wire.Client
	seen map[string]string
}

func (h *history) client(m *node) *client {
	return &client{h, wire.Client{Target: m.target()}, map[string]string{}}
}

func (c *client) run(ctx context.Context, round int) {
	defer c.http.Close()
	for ; ctx.Err() == nil; time.Sleep(*pause) {
		bucket := fmt.Sprint("/bucket", rand.N(buckets))
		path := fmt.Sprint(bucket, "/", round, "-", rand.N(keysPerRound))
		for i := 0; i < *reads && ctx.Err() == nil; i++ {
			c.read([]string{"HEAD", "GET"}[i%2], fmt.Sprint(bucket, "/", round, "-", rand.N(keysPerRound)))
		}
		switch n := rand.N(12); {
		case n < 4:
			c.read("GET", path)
		case n < 6:
			c.list(bucket, round)
		case n < 7:
			c.write(wire.Request{Method: "DELETE", Path: path}, access{})
		default:
			c.put(path, n%2 == 0, rand.N(5) == 0)
		}
	}
}

// send returns nil if the request has no result. notApplied reports that the request is known to have changed nothing.
func (c *client) send(r wire.Request) (reply *wire.Reply, notApplied bool) {
	reply, err := c.http.Do(&r)
	code := ""
	if err == nil && (reply.Status >= 300 || r.Method == "POST") {
		code = reply.Code()
		if r.Method == "HEAD" {
			code = cmp.Or(map[int]string{404: "NoSuchKey", 503: "ServiceUnavailable"}[reply.Status], "other")
		}
	}
	switch {
	case err != nil, code == "ServiceUnavailable":
		time.Sleep(400 * time.Millisecond)
		return nil, errors.Is(err, wire.ErrNotSent)
	case code == "ConditionalRequestConflict":
		return nil, true
	case code != "" && code != "NoSuchKey" && code != "PreconditionFailed":
		c.t.Errorf("%s %s?%s: %d %s", r.Method, r.Path, r.Query, reply.Status, reply.Body)
		return nil, false
	}
	if code != "" {
		reply.Status = max(reply.Status, 400) // a slow completion has its error in the body
	}
	c.responses.Add(1)
	return reply, false
}

// etagOf returns the ETag of the response to a GET, after comparing it with the body.
func (h *history) etagOf(path string, r *wire.Reply) string {
	if r.Status != 200 {
		return ""
	}
	etag := r.Header.Get("ETag")
	if whole, onePart := etags(r.Body); etag != whole && etag != onePart {
		h.t.Errorf("the body of %s does not have its ETag %s", path, etag)
	}
	return etag
}

func (c *client) read(method, path string) {
	call := c.clock.Add(1)
	r, _ := c.send(wire.Request{Method: method, Path: path})
	if r == nil {
		return
	}
	c.seen[path] = r.Header.Get("ETag")
	if method == "GET" {
		c.seen[path] = c.etagOf(path, r)
	}
	c.add(path, call, access{value: c.seen[path]})
}

// list counts as a read of each key, listed or not.
func (c *client) list(bucket string, round int) {
	call := c.clock.Add(1)
	r, _ := c.send(wire.Request{Method: "GET", Path: bucket, Query: fmt.Sprint("list-type=2&prefix=", round, "-")})
	if r == nil {
		return
	}
	var page struct{ Contents []struct{ Key, ETag string } }
	if err := xml.Unmarshal(r.Body, &page); err != nil {
		c.t.Error(err)
	}
	listed := map[string]string{}
	for _, o := range page.Contents {
		listed[o.Key] = o.ETag
	}
	for k := range keysPerRound {
		key := fmt.Sprint(round, "-", k)
		c.add(bucket+"/"+key, call, access{value: listed[key]})
	}
}

func (c *client) put(path string, conditional, multipart bool) {
	size := 40 + rand.N(1000) // in the store
	if n := rand.N(100); n == 0 {
		size += 300_000 // streamed to the devices
	} else if n < 4 {
		size += 530_000 // erasure coded
	} else if n < 15 {
		size += 17_000
	}
	r := wire.Request{
		Method: "PUT", Path: path, Body: harness.Bytes(uint64(c.clock.Add(1)), size), SHA256: wire.UnsignedPayload,
	}
	whole, onePart := etags(r.Body)
	a := access{value: whole, conditional: conditional, old: c.seen[path]}
	if multipart {
		var upload struct {
			ID string `xml:"UploadId"`
		}
		if begun, _ := c.send(wire.Request{Method: "POST", Path: path, Query: "uploads="}); begun == nil ||
			xml.Unmarshal(begun.Body, &upload) != nil {
			return
		}
		r.Query = "partNumber=1&uploadId=" + upload.ID
		if part, _ := c.send(r); part == nil {
			return
		}
		a.value, r = onePart, wire.Request{Method: "POST", Path: path, Query: "uploadId=" + upload.ID, Body: []byte(
			"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + whole +
				"</ETag></Part></CompleteMultipartUpload>")}
	}
	if conditional && a.old == "" {
		r.Set("If-None-Match", "*")
	} else if conditional {
		r.Set("If-Match", a.old)
	}
	c.write(r, a)
}

func (c *client) write(r wire.Request, a access) {
	call := c.clock.Add(1)
	reply, notApplied := c.send(r)
	if notApplied {
		return
	}
	a.write, a.unknown, a.refused = true, reply == nil, reply != nil && reply.Status >= 300
	c.add(r.Path, call, a)
	if a.unknown || a.refused {
		return
	}
	c.written.Add(1)
	c.seen[r.Path] = a.value
	if id := reply.Header.Get("X-Amz-Version-Id"); id != "" && a.value != "" && strings.HasPrefix(r.Path, "/bucket0/") {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.versions[[2]string{r.Path, id}] = a.value
	}
}

// verify reads every key and every acknowledged version once more, and checks the history of each key.
func (h *history) verify(m *node) {
	for version, etag := range h.versions {
		if got := h.etagOf(version[0],
			m.want(200, wire.Request{Method: "GET", Path: version[0], Query: "versionId=" + version[1]})); got != etag {
			h.t.Errorf("version %v has the ETag %s, want %s", version, got, etag)
		}
	}
	for path := range h.byKey {
		h.add(path, h.clock.Add(1), access{
			value: h.etagOf(path, do(h.t, m.target(), wire.Request{Method: "GET", Path: path})),
		})
		h.operations += len(h.byKey[path])
		if res := porcupine.CheckOperationsTimeout(register(), h.byKey[path], waitTimeout); res != porcupine.Ok {
			h.t.Fatalf("the history of %s is %v: %+v", path, res, h.byKey[path])
		}
	}
}
