package cluster_test

import (
	"errors"
	"log/slog"
	"net"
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
