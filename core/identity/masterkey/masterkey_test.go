package masterkey_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

var (
	firstKey = bytes.Repeat([]byte{7}, iam.KeySize)
	quiet    = slog.New(slog.DiscardHandler)
)

// files is the node.key of a node.
type files struct {
	keys [][]byte
	full bool
}

func (f *files) MasterKeys() ([][]byte, error) { return slices.Clone(f.keys), nil }

func (f *files) SaveMasterKeys(keys [][]byte) error {
	if f.full {
		return errors.New("the disk is full")
	}
	f.keys = slices.Clone(keys)
	return nil
}

// shared is the store of a single server, or of a cluster of the nodes a, b and c.
type shared struct {
	kv.Store
	t       *testing.T
	alone   bool
	commits atomic.Int64 // that may still succeed
	files   map[string]*files
}

func (s *shared) Standalone() bool                                        { return s.alone }
func (s *shared) Coordinate(ctx context.Context, f func(context.Context)) { f(ctx) }
func (s *shared) Coordinates(context.Context) bool                        { return true }
func (s *shared) Version() kv.Version                                     { return kv.BinaryVersion }
func (s *shared) Track(*kv.Subscription, bool)                            {}

func (s *shared) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if s.commits.Add(-1) < 0 {
		return kv.Result{}, kv.ErrClosed
	}
	return s.Store.Commit(ctx, shard, b)
}

func newStore(t *testing.T, alone bool) *shared {
	s := &shared{
		Store: localtest.Open(t, vfs.NewMem()), t: t, alone: alone,
		files: map[string]*files{},
	}
	s.commits.Store(1e9)
	testutil.Must(t, cluster.ChangeRoster(t.Context(), s, func(r *cluster.Roster) error {
		r.Version = kv.BinaryVersion
		for _, id := range []string{"a", "b", "c"} {
			r.Nodes = append(r.Nodes, cluster.NodeInfo{ID: id, Name: id, Key: peertest.Key(id).Public()})
			s.files[id] = &files{keys: [][]byte{firstKey}}
		}
		return nil
	}))
	return s
}

// node returns the keyring of a node, which does not follow the store yet.
func (s *shared) node(id string) *masterkey.Rotator {
	k := testutil.MustGet(masterkey.New(masterkey.Config{
		Store: s, Local: s, Files: s.files[id], Node: id, Logger: quiet,
		Key: func() (peer.Key, error) { return peertest.Key(id), nil },
	}))(s.t)
	s.t.Cleanup(k.Close)
	return &masterkey.Rotator{Keyring: k, Rows: slices.Concat(iam.Declaration().Sealed, kms.Declaration().Sealed,
		delivery.Declaration().Sealed)}
}

func (s *shared) openIAM(sealer *iam.Sealer) *iam.Service {
	service := testutil.MustGet(iam.Open(s.t.Context(), iam.Config{Store: s, Sealer: sealer}))(s.t)
	s.t.Cleanup(service.Close)
	return service
}

// fill stores secrets of every kind. The function that it returns reads them with another sealer.
func (s *shared) fill(sealer *iam.Sealer) (check func(*iam.Sealer)) {
	t, ctx, users := s.t, s.t.Context(), s.openIAM(sealer)
	_, root := users.Root()
	account := root.Principal.AccountID
	var accessKeys []iam.AccessKey
	for n := range 40 { // more than one commit seals again
		_, key, err := users.CreateUser(ctx, fmt.Sprint("user", n), iam.CreateUserOptions{})
		testutil.Must(t, err)
		accessKeys = append(accessKeys, key)
	}
	private := ed25519.NewKeyFromSeed(firstKey)
	body := testutil.MustGet(x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{},
		private.Public(),
		private))(t)
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	testutil.MustGet(users.Certificates.CreateServerCertificate(ctx, account, "site", text("CERTIFICATE", body), "",
		iam.NewSecret(text("PRIVATE KEY", testutil.MustGet(x509.MarshalPKCS8PrivateKey(private))(t))),
		iam.Options{}))(t)
	testutil.Must(t, delivery.NewTargets(s, sealer, account).Put(ctx, delivery.Target{
		Name: "hook", Kind: delivery.Webhook, URL: "http://192.0.2.1/", Secret: iam.NewSecret("bearer"),
		Accounts: []string{account},
	}))
	keys := testutil.MustGet(kms.Open(ctx, kms.Config{Store: s, Sealer: sealer}))(t)
	defer keys.Close()
	key := testutil.MustGet(keys.CreateKey(ctx, kms.NewKey{Account: account}))(t)
	data, sealed, err := keys.Generate(ctx, key.ID, nil)
	testutil.Must(t, err)
	testutil.MustGet(keys.RotateKey(ctx, account, key.ID))(t)
	pair := testutil.MustGet(keys.CreateKey(ctx,
		kms.NewKey{Account: account, Type: kms.Type{Spec: "ECC_NIST_P256", Usage: kms.ForSignatures}}))(t)
	public := testutil.MustGet(keys.PublicKey(pair))(t)

	return func(sealer *iam.Sealer) {
		t.Helper()
		users := s.openIAM(sealer)
		for _, k := range accessKeys {
			if c, err := users.Secret(ctx, k.ID); err != nil || c.Secret != k.Secret {
				t.Errorf("the access key of %s has another secret, or the error %v", k.UserName, err)
			}
		}
		if got, err := delivery.NewTargets(s, sealer, account).Get(ctx, "hook"); got.Secret.Reveal() != "bearer" {
			t.Errorf("the target has another secret, or the error %v", err)
		}
		keys := testutil.MustGet(kms.Open(ctx, kms.Config{Store: s, Sealer: sealer}))(t)
		defer keys.Close()
		if got, err := keys.Open(ctx, key.ID, sealed, nil); got != data {
			t.Errorf("the data key has changed, or has the error %v", err)
		}
		got, err := keys.PublicKey(testutil.MustGet(keys.Resolve(ctx, account, pair.ID))(t))
		if !bytes.Equal(got, public) {
			t.Errorf("the key pair has changed, or has the error %v", err)
		}
	}
}

// wantOnlyNewest checks that the newest key alone opens all secrets, and that no row has a secret of the first key.
func (s *shared) wantOnlyNewest(id string, check func(*iam.Sealer)) {
	s.t.Helper()
	keys := s.files[id].keys
	check(testutil.MustGet(iam.NewSealer(keys[len(keys)-1]))(s.t))
	head := testutil.MustGet(iam.NewSealer(firstKey))(s.t).Seal("", iam.Secret{})[:5]
	v := testutil.MustGet(s.View(s.t.Context(), kv.Control))(s.t)
	defer v.Close()
	it := v.Scan(kv.ScanOptions{})
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if bytes.Contains(it.Value(), head) {
			s.t.Errorf("the row %q still has a secret of the first key", it.Key())
		}
	}
}

func TestRotationSealsEverySecretAgain(t *testing.T) {
	s := newStore(t, true)
	a := s.node("a")
	check := s.fill(a.Keyring.Sealer())
	before := a.Keyring.TokenKey()
	if status, err := a.Rotate(t.Context(), 0); err != nil || status.Version != 2 || status.Pending != 0 {
		t.Fatalf("the rotation returned %+v, %v; want version 2 and no pending rows", status, err)
	}
	s.wantOnlyNewest("a", check)
	if bytes.Equal(a.Keyring.TokenKey(), before) {
		t.Error("the key for tokens is that from before the rotation")
	}
}

func TestInterruptedRotationIsFinished(t *testing.T) {
	for commits, finished := int64(0), false; !finished; commits++ {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(t, commits%2 == 0)
			a := s.node("a")
			check := s.fill(a.Keyring.Sealer())
			s.commits.Store(commits)
			_, err := a.Rotate(t.Context(), 0)
			finished = err == nil
			s.commits.Store(1e9)

			id := map[bool]string{true: "a", false: "b"}[s.alone]
			restarted := s.node(id)
			testutil.Must(t, restarted.Keyring.Start(t.Context()))
			check(restarted.Keyring.Sealer())
			status := testutil.MustGet(restarted.Status(t.Context()))(t)
			if commits == 1 && status.Pending != 45 || status.Version != 1+int(min(commits, 1)) {
				t.Errorf("after %d commits the status is %+v", commits, status)
			}
			go restarted.Run(t.Context(), quiet, nil)
			time.Sleep(time.Second)
			if commits > 0 {
				s.wantOnlyNewest(id, check)
			}
		})
	}
}

func TestSecretThatIsCommittedLateIsSealedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, false)
		a := s.node("a")
		go a.Run(t.Context(), quiet, nil)
		testutil.MustGet(a.Rotate(t.Context(), 0))(t)
		synctest.Wait() // the job's first round would seal rows again that the old key must still open
		check := s.fill(testutil.MustGet(iam.NewSealer(firstKey))(t))
		check(a.Keyring.Sealer())
		time.Sleep(3 * time.Minute)
		s.wantOnlyNewest("a", check)
	})
}

func TestUnreachableNodeLearnsTheKeysAndRemovedNodeDoesNot(t *testing.T) {
	s := newStore(t, false)
	a, b, ctx := s.node("a"), s.node("b"), t.Context()
	check := s.fill(a.Keyring.Sealer())
	testutil.Must(t, cluster.ChangeRoster(ctx, s, func(r *cluster.Roster) error {
		r.Find("c").State = cluster.Removed
		return nil
	}))
	for range 2 {
		testutil.MustGet(a.Rotate(ctx, 0))(t)
	}
	s.files["b"].full = true
	check(b.Keyring.Sealer()) // meets the rows before its keyring has seen the rotation
	if _, err := b.Keyring.Sync(ctx); err == nil {
		t.Error("Sync succeeded although node.key cannot be written")
	}
	s.files["b"].full = false
	testutil.MustGet(b.Keyring.Sync(ctx))(t)
	if !slices.EqualFunc(s.files["a"].keys, s.files["b"].keys, bytes.Equal) {
		t.Errorf("the nodes have different files with %d and %d keys", len(s.files["a"].keys), len(s.files["b"].keys))
	}
	if err := s.node("c").Keyring.Start(ctx); !errors.Is(err, iam.ErrNodeKey) {
		t.Errorf("the start of the removed node returned %v, want ErrNodeKey", err)
	}
}

func TestSessionsOfOlderKeysEnd(t *testing.T) {
	s := newStore(t, true)
	a, ctx := s.node("a"), t.Context()
	users := s.openIAM(a.Keyring.Sealer())
	var sessions []iam.Credential
	for _, step := range []struct {
		keep, after time.Duration
		want        string // whether each session is valid that long after the rotation
	}{
		{time.Hour, 30 * time.Minute, "[true]"}, {2 * time.Hour, 90 * time.Minute, "[false true]"},
		{0, 0, "[false false false]"}, {time.Hour, 0, "[false false false true]"},
	} {
		_, key, err := users.CreateUser(ctx, fmt.Sprint("user", len(sessions)), iam.CreateUserOptions{})
		testutil.Must(t, err)
		user := testutil.MustGet(users.Secret(ctx, key.ID))(t).Principal
		user.Root = false // sessions of roots last only an hour
		sessions = append(sessions, testutil.MustGet(users.Sessions.SessionToken(ctx, user, 36000, iam.Code{}))(t))
		testutil.MustGet(a.Rotate(ctx, step.keep))(t)
		var valid []bool
		for _, c := range sessions {
			_, err := users.Credential(ctx, c.Principal.AccessKeyID, c.SessionToken.Reveal(),
				time.Now().Add(step.after))
			valid = append(valid, err == nil)
		}
		if fmt.Sprint(valid) != step.want {
			t.Errorf("%v after a rotation that keeps sessions for %v, they are %v, want %s", step.after, step.keep,
				valid,
				step.want)
		}
	}
}

func TestRefusedRotationChangesNothing(t *testing.T) {
	s := newStore(t, true)
	a := s.node("a")
	s.files["a"].full = true
	if _, err := a.Rotate(t.Context(), 0); err == nil {
		t.Error("a single server has rotated its key without writing node.key")
	}
	if status, err := a.Status(t.Context()); err != nil || status.Version != 1 {
		t.Errorf("the status is %+v, %v; want version 1", status, err)
	}
}

func TestRestartAfterASettledRotationReadsNoSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, false)
		a := s.node("a")
		s.fill(a.Keyring.Sealer())
		testutil.MustGet(a.Rotate(t.Context(), 0))(t)
		for start, wantReads := range []bool{true, false} {
			restarted, reads := s.node("a"), false
			restarted.Rows = append(restarted.Rows, table.SealedRows{Prefix: iam.RowPrefix,
				Rewrite: func(_, _ []byte, _ func(string, *[]byte)) ([]byte, error) { reads = true; return nil, nil }})
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Second)
			restarted.Run(ctx, quiet, nil)
			cancel()
			if reads != wantReads {
				t.Errorf("start %d has read secrets: %t, want %t", start, reads, wantReads)
			}
		}
	})
}
