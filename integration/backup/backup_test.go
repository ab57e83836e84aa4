package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// load writes, replaces and deletes objects until it is stopped, and records which writes were acknowledged.
type load struct {
	mu      sync.Mutex
	written map[string]int // sizes of the objects that are never deleted
	stop    atomic.Bool
	done    sync.WaitGroup
}

func (l *load) start(t *testing.T, c *s3.Client) {
	l.written = map[string]int{}
	testutil.MustGet(c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("load")}))(t)
	for w := range 4 {
		l.done.Go(func() {
			for i := 0; !l.stop.Load(); i++ {
				size := []int{500, 20_000, 300_000}[i%3]
				key := fmt.Sprintf("stays/%d/%d", w, i)
				if i%2 == 1 {
					// replaced and deleted repeatedly, to give the collector work
					key = fmt.Sprintf("goes/%d/%d", w, i%10)
				}
				if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{
					Bucket: aws.String("load"), Key: &key, Body: bytes.NewReader(content(key, size)),
				}); err != nil {
					t.Errorf("put %s: %v", key, err)
					return
				}
				if i%2 == 0 {
					l.mu.Lock()
					l.written[key] = size
					l.mu.Unlock()
				} else if i%4 == 3 {
					if _, err := c.DeleteObject(t.Context(),
						&s3.DeleteObjectInput{Bucket: aws.String("load"), Key: &key}); err != nil {
						t.Errorf("delete %s: %v", key, err)
						return
					}
				}
			}
		})
	}
}

func content(key string, size int) []byte {
	seed := uint64(size)
	for _, c := range []byte(key) {
		seed = seed*31 + uint64(c)
	}
	return harness.Bytes(seed, size)
}

// acknowledged returns the writes that have been acknowledged so far.
func (l *load) acknowledged() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := map[string]int{}
	for k, v := range l.written {
		m[k] = v
	}
	return m
}

// check verifies that every write acknowledged before the backup exists, and that all other objects are complete.
func check(t *testing.T, c *s3.Client, acknowledged map[string]int) {
	t.Helper()
	pages := s3.NewListObjectsV2Paginator(c, &s3.ListObjectsV2Input{Bucket: aws.String("load")})
	found := 0
	for pages.HasMorePages() {
		page := testutil.MustGet(pages.NextPage(t.Context()))(t)
		for _, o := range page.Contents {
			out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: aws.String("load"), Key: o.Key})
			if err != nil {
				t.Errorf("GetObject %s after the restore: %v", *o.Key, err)
				continue
			}
			body, err := io.ReadAll(out.Body)
			testutil.Must(t, errors.Join(err, out.Body.Close()))
			if !bytes.Equal(body, content(*o.Key, len(body))) {
				t.Errorf("%s has different content after the restore", *o.Key)
			}
			if size, ok := acknowledged[*o.Key]; ok && size == len(body) {
				found++
			}
		}
	}
	if found != len(acknowledged) {
		t.Errorf("%d of %d objects that were acknowledged before the backup are there", found, len(acknowledged))
	}
}

type listed struct {
	ID       string `json:"id"`
	Bytes    int64  `json:"bytes"`
	NewBytes int64  `json:"newBytes"`
	State    string `json:"state"`
}

func list(t *testing.T, env []string, place string) (all []listed) {
	t.Helper()
	out := testutil.MustGet(aureole(t, env, "backup", "list", place, "--json"))(t)
	testutil.Must(t, json.Unmarshal([]byte(out), &all))
	return all
}

// TestBackupToABucketIsRestored stores the backups of a stopped server in a bucket of another server, without the
// encryption keys.
func TestBackupToABucketIsRestored(t *testing.T) {
	s, vault := harness.Start(t, harness.Options{Standalone: true}), harness.Start(t, harness.Options{TLS: true})
	fill(t, s)
	before := describe(t, client(t, s))
	_, err := aureole(t, vault.AWSEnv(), "backup", "s3://backups/a", "--data", s.Data[0], "--keys", "none",
		"--endpoint-url", s.Endpoint)
	if err == nil || !strings.Contains(err.Error(), "server that is being backed up") {
		t.Errorf("a server was backed up into itself: %v", err)
	}
	testutil.Must(t, s.Stop(t.Context()))
	env := vault.AWSEnv()
	if _, err := aureole(t, env, "backup", "s3://backups/a", "--data", s.Data[0], "--keys", "none"); err == nil ||
		!strings.Contains(err.Error(), "NoSuchBucket") && !strings.Contains(err.Error(), "bucket does not exist") {
		t.Errorf("no bucket: %v", err)
	}
	_, err = aureole(t, env, "backup", "s3://backups/a", "--data", s.Data[0])
	if code := exitCode(err); code != 2 || !strings.Contains(err.Error(), "--keys none") {
		t.Errorf("got %v, want an error that mentions the keys", err)
	}
	makeBucket(t, vault, "backups")
	for range 2 {
		testutil.MustGet(aureole(t, env, "backup", "s3://backups/a", "--data", s.Data[0], "--keys", "none"))(t)
	}
	if all := list(t, env, "s3://backups/a/"); len(all) != 2 || all[1].NewBytes > all[1].Bytes/20 {
		t.Errorf("unexpected list of backups: %+v", all)
	}
	testutil.MustGet(aureole(t, env, "backup", "prune", "s3://backups/a", "--keep", "1"))(t)
	testutil.MustGet(aureole(t, env, "backup", "verify", "s3://backups/a"))(t)

	to := directories(t, 1)
	if _, err := aureole(t, env, "restore", "s3://backups/a", "--data", to[0]); err == nil ||
		!strings.Contains(err.Error(), "--node-key") {
		t.Errorf("without keys: %v", err)
	}
	testutil.MustGet(aureole(t, env, "restore", "s3://backups/a", "--data", to[0], "--keys", "none"))(t)
	if out, err := aureole(t, nil, "serve", "--data", to[0], "--listen", "127.0.0.1:0", "--admin-listen",
		"off"); err == nil || !strings.Contains(out, "node.key is missing") {
		t.Errorf("a server started without its key: %v", err)
	}
	testutil.Must(t, os.RemoveAll(to[0]))
	_, err = aureole(t, env, "restore", "s3://backups/a", "--data", to[0], "--node-key",
		filepath.Join(vault.Data[0], "node.key"))
	if err == nil || !strings.Contains(err.Error(), "not belong to the server") {
		t.Errorf("another server's key: %v", err)
	}
	_, err = aureole(t, env, "restore", "s3://backups/a", "--data", to[0], "--node-key",
		filepath.Join(s.Data[0], "node.key"))
	testutil.Must(t, err)
	restart(t, s, to...)
	same(t, before, describe(t, client(t, s)))
}

func exitCode(err error) int {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode()
	}
	return -1
}

// makeBucket creates a bucket with the command line, which trusts the server's certificate authority.
func makeBucket(t *testing.T, s *harness.Server, name string) {
	t.Helper()
	testutil.MustGet(client(t, s).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name}))(t)
}

func TestCopiesThatShareABodyAreRestored(t *testing.T) {
	noGrace := []string{"--delete-grace", "1ms", "--orphan-grace", "1ms"}
	s := harness.Start(t, harness.Options{Standalone: true, Args: noGrace})
	makeBucket(t, s, "data")
	send := func(method, key string, body []byte, headers ...wire.Field) []byte {
		t.Helper()
		to := s.Target()
		r, err := to.Do(&wire.Request{Method: method, Path: "/data/" + key, Body: body, Headers: headers})
		testutil.Must(t, err)
		if r.Status > 204 {
			t.Fatalf("%s %s returned %d %s", method, key, r.Status, r.Body)
		}
		return r.Body
	}
	data, place, restored := content("source", 1<<20), t.TempDir(), directories(t, 1)[0]
	send("PUT", "source", data)
	for _, key := range []string{"first", "second"} {
		send("PUT", key, nil, wire.Field{Name: "x-amz-copy-source", Value: "/data/source"})
	}
	send("DELETE", "source", nil)
	testutil.MustGet(s.CLI("backup", place, "--keys", "clear"))(t)
	testutil.MustGet(aureole(t, nil, "restore", place, "--unsigned", "--data", restored))(t)
	restart(t, s, restored)
	testutil.MustGet(s.CLI("admin", "confirm-original"))(t)
	send("DELETE", "first", nil)
	for range 3 {
		testutil.MustGet(s.CLI("admin", "gc"))(t)
	}
	if got := send("GET", "second", nil); string(got) != string(data) {
		t.Errorf("the last copy has %d other bytes than its source", len(got))
	}
}
