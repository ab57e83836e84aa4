package cluster_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/integration/testutil"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/platform"
)

func TestEmptyDirectoryFoundsAClusterOnlyAfterInit(t *testing.T) {
	join := func(path string, c cluster.NodeConfig) error {
		c.Dir = testutil.MustGet(datadir.Open(path))(t)
		defer c.Dir.Close()
		c.EndpointIP, c.ElectionTimeout, c.Logger = net.IPv4(127, 0, 0, 1), time.Second, slog.New(slog.DiscardHandler)
		_, err := cluster.Join(t.Context(), c)
		return err
	}
	if err := join(t.TempDir(), cluster.NodeConfig{}); err != nil {
		t.Errorf("the first start of a single server returned %v, want no error", err)
	}
	for _, c := range []cluster.NodeConfig{{Address: "127.0.0.1:0"}, {Name: "a"}, {Zone: "rack"}} {
		path := t.TempDir()
		for try := range 2 { // a service manager repeats the start
			if err := join(path, c); !errors.Is(err, cluster.ErrNotInitialized) {
				t.Errorf("start %d with %+v returned %v, want ErrNotInitialized", try+1, c, err)
			}
		}
		testutil.Must(t, datadir.Init(path))
		if err := join(path, c); err != nil {
			t.Errorf("a start with %+v after Init returned %v, want no error", c, err)
		}
	}
}

func TestStatusNamesTheNodesThatMayFoundASecondRegion(t *testing.T) {
	h := &hosts{calls: map[string]bool{}}
	first := start(t, "", "", false, h)
	warnings := func(s *server) (string, int) {
		text := fmt.Sprint(testutil.MustGet(s.Status(t.Context()))(t).Problems)
		return text, strings.Count(text, "second, empty region")
	}
	if text, n := warnings(first); n != 0 {
		t.Errorf("a single server has the problems %s, want no warning", text)
	}
	b := start(t, "b", first.token(t), false, h)
	testutil.EventuallySucceeds(t, "the other node warns of the first node only", func() error {
		if text, n := warnings(b); n != 1 || strings.Contains(text, "--node-name b,") {
			return errors.New(text)
		}
		return nil
	})
}

func TestJoinAtTheAddressOfALostNodeIsRefusedAtOnce(t *testing.T) {
	a := start(t, "a", "", false, &hosts{calls: map[string]bool{}})
	token := testutil.MustGet(membership.ParseToken(a.token(t)))(t)
	// Nobody responds at the other addresses of the token, so a call to them would show in the error.
	lost := membership.NodeInfo{ID: "lost", Name: "c", Address: freeAddress(t, "127.0.9.1"), State: membership.Joining}
	testutil.Must(t, membership.ChangeRoster(t.Context(), a.store, func(r *membership.Roster) error {
		r.Nodes = append(r.Nodes, lost)
		return nil
	}))
	identity := testutil.MustGet(new(datadir.Secrets).Identity(a.path))(t) // any key will do
	wiped := membership.NodeInfo{ID: "wiped", Name: "c", Address: lost.Address, Key: identity.PublicKey()}
	join := func(addresses ...string) string {
		token := token
		token.Addresses = addresses
		_, err := membership.Join(t.Context(), platform.Network{}, token, wiped, "r")
		return fmt.Sprint(err)
	}
	if got := join(lost.Address, token.Addresses[0], freeAddress(t, "127.0.9.2")); strings.Contains(got, "\n") ||
		!strings.Contains(got, `"aureole cluster remove --force c"`) {
		t.Errorf("the join returned %q, want only the refusal, with its remedy", got)
	}
	if got := join(lost.Address); !strings.Contains(got, "the address of this node") {
		t.Errorf("a join with no other address returned %q, want an error that says so", got)
	}
}
