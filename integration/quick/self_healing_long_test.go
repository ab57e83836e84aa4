//go:build long

package quick

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestScrubRepairsFromTheScheduledBackup(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c, passphrase := newClient(t, cloud.Start()), filepath.Join(cloud.TempDir(), "passphrase")
		createLockedBucket(c, "/vault", "")
		all := putEveryKind(c, "/vault")
		testutil.Must(t, os.WriteFile(passphrase, []byte(rand.Text()), 0o600))
		c.node.MustCLI("backup", "schedule", cloud.TempDir(), "--passphrase-file", passphrase, "--every", "24h")
		time.Sleep(time.Minute)
		corruptBlobs(c)
		c.node.MustCLI("admin", "scrub")
		all.wantHealed(c, "/vault")
	})
}

func TestRecoveredClusterFindsAndRepairsItsLosses(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		nodes := cloud.StartCluster(3, cloudtest.RegionFlags("us-east-1")...)
		a, b := lockedPair(t, cloud, nodes...)
		all := putEveryKind(a, "/vault")
		a.node.MustCLI("admin", "replication", "sync")
		corruptBlobs(a)
		corruptBlobs(newClient(t, nodes[1]))
		a.node.MustCLI("admin", "scrub")
		all.wantHealed(a, "/vault")

		for _, n := range append(nodes, b.node) {
			testutil.Must(t, n.Stop())
		}
		a.node.MustCLI("cluster", "recover", "--accept-loss")
		testutil.Must(t, a.node.Start())
		time.Sleep(90 * time.Second)
		wantLosses(a, 5)
		testutil.Must(t, b.node.Start())
		time.Sleep(3 * time.Minute)
		all.wantHealed(a, "/vault")
	})
}

func TestScrubCoversAllStorageNodes(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		nodes := cloud.StartCluster(3)
		c := newClient(t, nodes[0])
		createLockedBucket(c, "/vault", "")
		all := putEveryKind(c, "/vault")
		time.Sleep(time.Minute)
		scrub := func() (r struct {
			Counts struct{ Corrupt, Repaired int }
		}) { testutil.Must(t, c.node.DecodeCLI(&r, "admin", "scrub")); return r }
		// The erasure code survives one bad node, so the second round depends on the repairs of the first.
		for _, n := range nodes[1:] {
			corruptBlobs(newClient(t, n))
			if got := scrub().Counts; got.Corrupt == 0 || got.Repaired != got.Corrupt {
				t.Fatalf("with corruption on another node, the scrub counts %+v", got)
			}
		}
		all.wantHealed(c, "/vault")

		for _, n := range nodes[1:] {
			corruptBlobs(newClient(t, n))
		}
		scrub()
		time.Sleep(time.Second)
		for _, n := range nodes {
			wantLosses(newClient(t, n), 5)
		}

		name := testutil.MustGet(nodes[2].ClusterStatus())(t).Nodes[2].Name
		testutil.Must(t, nodes[2].Stop())
		if out, err := c.node.CLI("admin", "scrub"); err == nil || !strings.Contains(err.Error(), "scrubbed: "+name) {
			t.Errorf("without the node %s, the scrub returns %v: %s", name, err, out)
		}
	})
}
