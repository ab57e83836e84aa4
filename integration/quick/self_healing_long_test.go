//go:build long

package quick

import (
	"crypto/rand"
	"os"
	"path/filepath"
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
