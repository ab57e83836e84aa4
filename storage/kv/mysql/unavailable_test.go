//go:build system

package mysql_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

func open(t *testing.T, c mysql.Config) *mysql.Store {
	t.Helper()
	s := testutil.MustGet(mysql.Open(c))(t)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func create(t *testing.T, url string) *mysql.Store {
	t.Helper()
	s := open(t, config(url))
	testutil.Must(t, s.Create(t.Context()))
	return s
}

// openWithShortTimeout is for errors after which the store retries until its timeout.
func openWithShortTimeout(t *testing.T, url string) *mysql.Store {
	c := config(url)
	c.Timeout = 2 * time.Second
	return open(t, c)
}

func put(key, value string) *kv.Batch {
	var b kv.Batch
	b.Put([]byte(key), []byte(value))
	return &b
}

func errorOf[T any](_ T, err error) error { return err }

// wantRefused checks that every use of shard 1 fails for a reason.
func wantRefused(t *testing.T, s *mysql.Store, reason error) {
	t.Helper()
	ctx := t.Context()
	var conditional kv.Batch
	conditional.IfExists([]byte("missing"))
	for name, err := range map[string]error{
		"Health":    s.Health(ctx),
		"Get":       errorOf(s.Get(ctx, 1, []byte("missing"))),
		"View":      errorOf(s.View(ctx, 1)),
		"Commit":    errorOf(s.Commit(ctx, 1, put("refused", ""))),
		"condition": errorOf(s.Commit(ctx, 1, &conditional)),
		"Watch":     errorOf(s.Watch(ctx, 1, 0)),
	} {
		if !errors.Is(err, reason) || !errors.Is(err, kv.ErrUnavailable) ||
			strings.Contains(err.Error(), server.Password) {
			t.Errorf("%s returned %v, want ErrUnavailable with %q and no password", name, err, reason)
		}
	}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s returned %v, want %v", what, got, want)
	}
}

func TestWipedDatabaseIsNeverNotFound(t *testing.T) {
	t.Parallel()
	for _, fence := range []string{"&fence=on", "&fence=off"} {
		url := server.NewDatabase(t) + fence
		wantRefused(t, open(t, config(url)), mysql.ErrEmpty)
		for _, wipe := range []string{"TRUNCATE kv", "DROP TABLE kv", "DELETE FROM kv WHERE shard = 1 AND k = x'00'"} {
			s := create(t, url)
			testutil.MustGet(s.Commit(t.Context(), 1, put("a", "1")))(t)
			server.Exec(t, url, wipe)
			wantRefused(t, s, mysql.ErrEmpty)
		}
		wantError(t, "Create after the loss of a head", open(t, config(url)).Create(t.Context()), mysql.ErrEmpty)
	}
}

func TestCreateResumesAndKeepsData(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	create(t, url)
	server.Exec(t, url, "DELETE FROM kv WHERE shard > 0")
	testutil.MustGet(create(t, url).Commit(t.Context(), 1, put("a", "1")))(t)
	testutil.MustGet(create(t, url).Get(t.Context(), 1, []byte("a")))(t)
}

func TestForeignDatabaseIsRefused(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	owner := create(t, url)
	otherCluster, otherShards := config(url), config(url)
	otherCluster.Cluster, otherShards.Shards = "other", 9
	for _, c := range []mysql.Config{otherCluster, otherShards} {
		s := open(t, c)
		wantError(t, "Create", s.Create(t.Context()), mysql.ErrForeign)
		wantRefused(t, s, mysql.ErrForeign)
	}
	if head, err := owner.Head(t.Context(), 1); head != 0 || err != nil {
		t.Errorf("the owner's shard is at %d, %v, want it unchanged", head, err)
	}
}

func TestDatabaseThatLostCommitsIsRefused(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	testutil.MustGet(create(t, url).Commit(t.Context(), 1, put("a", "1")))(t)
	s := openWithShortTimeout(t, url)
	testutil.EventuallySucceeds(t, "a read", func() error { return errorOf(s.Head(t.Context(), 1)) })
	server.Exec(t, url, "DELETE FROM kv WHERE k > x'00'; UPDATE kv SET rev = 0")
	wantRefused(t, s, mysql.ErrRolledBack)
}

func TestBadSettingsAreRefusedUntilCorrected(t *testing.T) {
	url := server.NewDatabase(t)
	create(t, url)
	s := openWithShortTimeout(t, url)
	for _, c := range []struct {
		bad, good string
		reason    error
	}{
		{"innodb_flush_log_at_trx_commit = 2", "innodb_flush_log_at_trx_commit = 1", mysql.ErrUnsafe},
		{"innodb_doublewrite = DETECT_ONLY", "innodb_doublewrite = 'ON'", mysql.ErrUnsafe},
		{"read_only = ON", "read_only = OFF", mysql.ErrReadOnly},
	} {
		server.Exec(t, "", "SET GLOBAL "+c.bad)
		wantRefused(t, s, c.reason)
		fresh := open(t, config(url))
		wantError(t, "Create with "+c.bad, fresh.Create(t.Context()), c.reason)
		server.Exec(t, "", "SET GLOBAL "+c.good)
		testutil.EventuallySucceeds(t, "a read", func() error { return errorOf(s.Head(t.Context(), 1)) })
	}
}

func TestConnectionNeedsCertificateAndPassword(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	create(t, url)
	otherCA := testutil.MustGet(testutil.MakeCerts(t.TempDir()))(t).CA
	err := open(t, config(url+"&tls-ca="+otherCA)).Health(t.Context())
	if !errors.Is(err, mysql.ErrUnreachable) || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("Health with another authority returned %v, want an error about the certificate", err)
	}
	c := config(url + "&password-file=")
	c.Password = server.Password + "x"
	wantRefused(t, open(t, c), mysql.ErrUnreachable)
	c.Password = server.Password
	c.URL = strings.Replace(c.URL, server.Address, "127.0.0.1:1", 1) + "&fallback=" + server.Address
	testutil.Must(t, open(t, c).Health(t.Context()))
}

func TestKilledServerLosesNoAcknowledgedCommit(t *testing.T) {
	s := create(t, server.NewDatabase(t))
	view := testutil.MustGet(s.View(t.Context(), 1))(t)
	var acknowledged, unknown atomic.Int64
	var stop atomic.Bool
	var writers sync.WaitGroup
	for w := range 8 {
		writers.Go(func() {
			for n := 0; !stop.Load(); n++ {
				b := put(fmt.Sprint(w, "/", n), "")
				b.Add([]byte("count"), 1)
				switch _, err := s.Commit(t.Context(), 1, b); {
				case err == nil:
					acknowledged.Add(1)
					defer func() { wantError(t, "Get", errorOf(s.Get(t.Context(), 1, b.Ops[0].Key)), nil) }()
				case errors.Is(err, kv.ErrUnknownOutcome):
					unknown.Add(1)
				default:
					t.Errorf("Commit returned %v, want it to outlast the restart", err)
					return
				}
			}
		})
	}
	testutil.Eventually(t, "commits", func() bool { return acknowledged.Load() > 100 })
	server.Kill()
	stop.Store(true)
	wantError(t, "Health", s.Health(t.Context()), mysql.ErrUnreachable)
	writers.Go(func() { wantError(t, "Heads during the restart", errorOf(s.Heads(t.Context())), nil) })
	server.Restart(t)
	writers.Wait()
	wantError(t, "Close of a view from before the kill", view.Close(), mysql.ErrUnreachable)
	value := testutil.MustGet(s.Get(t.Context(), 1, []byte("count")))(t)
	count := testutil.MustGet(kv.DecodeCounter(value.Data))(t)
	if count < acknowledged.Load() || count > acknowledged.Load()+unknown.Load() || kv.Index(count) != value.Revision {
		t.Errorf("the counter is %d at index %d, after %d acknowledged commits and %d unknown", count, value.Revision,
			acknowledged.Load(), unknown.Load())
	}
}
