package region

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const account = "111111111111"

var probe = Endpoint[string, int64]{Name: "probe", MaxBody: 1 << 20}

// serveProbe counts the bytes of the body, or does what the request names.
func serveProbe(_ context.Context, _ string, in *string, body io.Reader) (*int64, io.ReadCloser, error) {
	switch *in {
	case "refuse":
		return nil, nil, errs.New(errs.NoSpace, "Full", "no\x1b space")
	case "panic":
		panic("asked for")
	case "break":
		return nil, io.NopCloser(io.MultiReader(zeros(1<<19), iotest.ErrReader(io.ErrNoProgress))), nil
	case "flood":
		return nil, io.NopCloser(zeros(1<<20 + 1)), nil
	}
	n, err := io.Copy(io.Discard, body)
	return &n, nil, err
}

func zeros(n int) io.Reader { return bytes.NewReader(make([]byte, n)) }

func startRegion(t *testing.T, name string) *Service {
	ctx, store, log := t.Context(), localtest.Open(t, vfs.NewMem()), slog.New(slog.DiscardHandler)
	state := testutil.MustGet(OpenState(ctx, store, log))(t)
	t.Cleanup(state.Close)
	users := testutil.MustGet(iam.Open(ctx, iam.Config{
		Store: store, Sharing: state.Sharing, Sealer: testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t),
	}))(t)
	t.Cleanup(users.Close)
	listener := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	s := NewService(Config{
		Name: name, State: state, IAM: users, Logger: log, Listen: listener.Addr().String(), Endpoint: name + ":9000",
	})
	probe.Handle(s, serveProbe)
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(ctx, listener, state.CatchUp) })
	t.Cleanup(serving.Wait)
	return s
}

// startPair pairs two regions. The first address of a is that of a node that is down.
func startPair(t *testing.T) (a, b *Service) {
	a, b = startRegion(t, "a"), startRegion(t, "b")
	_, _, err := a.cfg.IAM.CreateUser(t.Context(), "acme", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	reach := Reach{Addresses: []string{"127.0.0.1:1", a.cfg.Listen}}
	token := testutil.MustGet(a.CreateToken(t.Context(), reach, []string{account}))(t)
	testutil.Must(t, b.Pair(t.Context(), token, Reach{}))
	return a, b
}

func TestCallsEndWholeOrWithAnError(t *testing.T) {
	_, b := startPair(t)
	ctx := t.Context()
	if n := testutil.MustGet(probe.Call(ctx, b, account, new(""), zeros(1<<20)))(t); *n != 1<<20 {
		t.Errorf("the peer has got %d bytes, want 1 MiB", *n)
	}
	if _, err := probe.Call(ctx, b, account, new(""), zeros(1<<20+1)); err == nil {
		t.Error("the peer has taken a body beyond the limit")
	}
	if _, err := probe.Call(ctx, b, account, new(""), iotest.ErrReader(io.ErrShortWrite)); !errors.Is(err,
		io.ErrShortWrite) {
		t.Errorf("a body that fails: got %v, want its error", err)
	}
	_, err := probe.Call(ctx, b, account, new("refuse"), nil)
	if errs.KindOf(err) != errs.NoSpace || errs.ReasonOf(err) != "Full" || explain(err) != "no  space" {
		t.Errorf("a refusal arrived as %q", err)
	}
	if _, err := probe.Call(ctx, b, account, new("panic"), nil); !errors.Is(err, ErrUnavailable) {
		t.Errorf("a panic arrived as %v", err)
	}
	_, err = Endpoint[string, int]{Name: "newer"}.Call(ctx, b, account, nil, nil)
	if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "same version") {
		t.Errorf("a call of another version: %v", err)
	}
	for _, fault := range []string{"break", "flood"} {
		_, stream, err := probe.Open(ctx, b, account, &fault)
		if err == nil {
			_, err = io.Copy(io.Discard, stream)
			stream.Close()
		}
		if err == nil {
			t.Errorf("a stream with the fault %q seems whole", fault)
		}
	}
}

func TestLimitSlowsBothDirections(t *testing.T) {
	a, b := startPair(t)
	testutil.Must(t, a.SetLimit(t.Context(), 2<<20))
	for _, from := range []*Service{a, b} {
		start := time.Now()
		testutil.MustGet(probe.Call(t.Context(), from, account, new(""), zeros(1<<20)))(t)
		if took := time.Since(start); took < 400*time.Millisecond {
			t.Errorf("1 MiB from %s took %v at 2 MiB a second", from.cfg.Name, took)
		}
	}
}

func TestOnlyThePeerCallsAndOnlyForSharedAccounts(t *testing.T) {
	a, b := startPair(t)
	ctx, stranger := t.Context(), startRegion(t, "c")
	refused := func(what string, from *Service, to *Site, account string) {
		t.Helper()
		sending := from.link.begin(ctx, "") // without the caller's own checks
		defer sending.end()
		if response, err := sending.send(to, call{name: probe.Name, account: account}); err == nil {
			response.Body.Close()
			if response.StatusCode != 503 {
				t.Errorf("%s got the status %d, want 503", what, response.StatusCode)
			}
		}
	}
	invited := testutil.MustGet(parseToken(testutil.MustGet(stranger.CreateToken(ctx, Reach{}, nil))(t)))(t)
	siteA := b.currentState().Peer
	refused("a stranger", stranger, siteA, account)
	refused("a stranger at a region with a token", b, &invited.Site, account)
	refused("a call to a server with another key", b, &Site{Addresses: siteA.Addresses, Key: invited.Key}, account)
	refused("a call for no account", b, siteA, "")
	refused("a call for the operator", b, siteA, a.operator())
	testutil.MustGet(probe.Call(ctx, b, account, new(""), nil))(t)
	testutil.Must(t, a.Unpair(ctx))
	refused("an open connection after a cut", b, siteA, account)
	if !a.cfg.State.Sharing(account).Guarded {
		t.Error("the guard has ended with the pair")
	}
}

func TestPeerHoldsOnlyAFewExportsInMemory(t *testing.T) {
	a, b := startPair(t)
	in := &accountRequest{ID: account, Identities: true}
	unread, end := context.WithCancel(t.Context())
	for range maxExports {
		_, _, err := a.serveAccount(unread, "", in, nil)
		testutil.Must(t, err)
	}
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, _, err := a.serveAccount(brief, "", in, nil); err == nil {
		t.Error("a further export has begun")
	}
	end()
	for range maxExports + 1 {
		testutil.MustGet(accountCall.Call(t.Context(), b, "", in, nil))(t)
	}
}
