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
	"github.com/aureole-cloud/aureole/storage/datadir"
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
