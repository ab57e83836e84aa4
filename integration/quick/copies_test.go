package quick

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// restored returns a stopped node with a backup of n.
func restored(cloud *cloudtest.Cloud, n *cloudtest.Node) *cloudtest.Node {
	destination, clone := cloud.TempDir(), cloud.NewNode(n.Flags...)
	clone.SecretKey, clone.Env = n.SecretKey, n.Env
	n.MustCLI("backup", destination, "--keys", "clear")
	clone.MustCLI("restore", destination)
	return clone
}

// copyFiles returns a copy of a stopped node's directory.
func copyFiles(t *testing.T, cloud *cloudtest.Cloud, dir string) string {
	to := cloud.TempDir()
	testutil.Must(t, os.CopyFS(to, os.DirFS(dir)))
	testutil.Must(t, filepath.WalkDir(to, func(path string, _ fs.DirEntry, _ error) error {
		return os.Chmod(path, 0o700)
	}))
	return to
}

func wantUnconfirmed(t *testing.T, n *cloudtest.Node, after string, want bool) {
	t.Helper()
	time.Sleep(3 * time.Second)
	status := fmt.Sprint(n.CLI("status"))
	if got := strings.Contains(status, "aureole admin confirm-original"); got != want {
		t.Errorf("after %s, the status asks for confirmation: %v, want %v\n%s", after, got, want, status)
	}
}

func TestRestoredRegionLeavesItsPeerAloneUntilConfirmed(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		primary, secondary, account := replicatingPair(t, cloud)
		clone := restored(cloud, primary.node)
		testutil.Must(t, clone.Start())
		(&client{clone.ClientOf(account), t, clone}).must(s3("PUT", "/source/trial", "data"))
		primary.createUser(allow("s3:*", ""))
		time.Sleep(time.Minute)
		secondary.want(s3("GET", "/replica", ""), "Key")

		// At the original's address, the copy gets the peer's calls. Its older identities must not spread.
		testutil.Must(t, errors.Join(primary.node.Stop(), clone.Stop()))
		primary.node.Data = clone.Data
		testutil.Must(t, primary.node.Start())
		time.Sleep(time.Minute)
		if users := secondary.must(api("iam:ListUsers", "")).Texts("UserName"); len(users) != 1 {
			t.Errorf("the peer of an unconfirmed copy has the users %q, want the one created after the backup", users)
		}
		wantUnconfirmed(t, primary.node, "a restore and a restart", true)
		primary.node.MustCLI("admin", "confirm-original")
		secondary.await(s3("GET", "/replica", ""), "Key", "trial")
	})
}

func TestCloneKeepsTheOriginalsTieredData(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		original, tier := cloud.Start("--delete-grace", "5s"), newClient(t, cloud.Start())
		tier.must(s3("PUT", "/tier", ""))
		original.MustCLI("admin", "target", "put", "tier", "--kind", "s3", "--url", tier.node.Endpoint,
			"--access-key", tier.node.AccessKey, "--secret", tier.node.SecretKey, "--bucket", "tier")
		original.MustCLI("admin", "cold", "map", "STANDARD_IA", "tier")
		c, body := newClient(t, original), strings.Repeat("data", 100_000)
		c.must(s3("PUT", "/files", ""))
		c.must(s3("PUT", "/files/key", body).With("x-amz-storage-class", "STANDARD_IA"))
		time.Sleep(time.Minute)
		testutil.Must(t, original.Stop())

		clone := cloud.NewNode(original.Flags...)
		clone.SecretKey, clone.Data = original.SecretKey, []string{copyFiles(t, cloud, original.Data[0])}
		testutil.Must(t, errors.Join(clone.Start(), original.Start()))
		newClient(t, clone).wantBody(s3("GET", "/files/key", ""), body)
		newClient(t, clone).must(s3("DELETE", "/files/key", ""))
		time.Sleep(3 * time.Minute)
		newClient(t, original).wantBody(s3("GET", "/files/key", ""), body)
		wantUnconfirmed(t, original, "a restart", false)
		wantUnconfirmed(t, clone, "a copy", true)
	})
}

func TestRestoredServerExpiresNothingUntilConfirmed(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		original := cloud.NewNode()
		original.Env = []string{"AUREOLE_LIFECYCLE_DAY=20s"}
		testutil.Must(t, original.Start())
		c := newClient(t, original)
		c.must(s3("PUT", "/files", ""))
		c.must(s3("PUT", "/files/key", "data"))
		c.must(s3("PUT", "/files?lifecycle", `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>
			<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>`))
		clone := restored(cloud, original)
		c.await(s3("GET", "/files", ""), "Key")

		testutil.Must(t, clone.Start())
		time.Sleep(2 * time.Minute)
		c = newClient(t, clone)
		c.wantBody(s3("GET", "/files/key", ""), "data")
		clone.MustCLI("admin", "confirm-original")
		c.await(s3("GET", "/files", ""), "Key")
	})
}

func TestRestoredServerNeedsItsRegionName(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		clone := restored(cloud, cloud.Start("--region", "site-a"))
		clone.Flags = nil
		if err := clone.Start(); !strings.Contains(fmt.Sprint(err), "--region site-a") {
			t.Fatalf("a start without the region's name returned %v, want an error with the name", err)
		}
		clone.Flags = []string{"--region", "site-a"}
		testutil.Must(t, clone.Start())
	})
}

func TestRestorePrintsTheSettingsWithoutSecrets(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		n, destination := cloud.Start("--region", "site-a", "--sigv4-only"), cloud.TempDir()
		n.MustCLI("backup", destination, "--keys", "none")
		out := cloud.NewNode().MustCLI("restore", destination, "--keys", "none")
		if !strings.Contains(out, "region: site-a") || !strings.Contains(out, "sigv4-only: true") ||
			!strings.Contains(out, "root-secret-access-key: (not saved)") || strings.Contains(out, n.SecretKey) {
			t.Errorf("the restore lacks a setting, or shows the root's secret:\n%s", out)
		}
	})
}

func TestServerIsACopyOnlyIfAllItsDisksAre(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		n := cloud.NewNode()
		n.Data = []string{cloud.TempDir(), cloud.TempDir(), cloud.TempDir()}
		testutil.Must(t, n.Start())
		change := func(what string, disks []string, unconfirmed bool, replace func(string) string) {
			testutil.Must(t, n.Stop())
			for i, dir := range disks {
				disks[i] = replace(dir)
				testutil.Must(t, os.RemoveAll(dir))
			}
			testutil.Must(t, n.Start())
			wantUnconfirmed(t, n, what, unconfirmed)
		}
		change("new mount points", n.Data, false, func(dir string) string {
			testutil.Must(t, os.Rename(dir, dir+".new"))
			return dir + ".new"
		})
		copied := func(dir string) string { return copyFiles(t, cloud, dir) }
		change("a copy of the first disk", n.Data[:1], false, copied)
		change("a copy of the other disks", n.Data[1:], false, copied)
		change("a copy of all disks", n.Data, true, copied)
	})
}

func TestClusterIsACopyOnlyIfAllItsNodesAre(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		nodes := cloud.StartCluster(3)
		restartFromCopies := func(nodes ...*cloudtest.Node) {
			for _, n := range nodes {
				testutil.Must(t, n.Stop())
				n.Data[0] = copyFiles(t, cloud, n.Data[0])
			}
			for _, n := range nodes {
				n.Launch()
			}
			for _, n := range nodes {
				testutil.Must(t, n.WaitReady())
			}
		}
		for _, n := range nodes {
			restartFromCopies(n)
			wantUnconfirmed(t, n, "a copy of "+n.Name, false)
		}
		restartFromCopies(nodes...)
		testutil.Must(t, nodes[0].Restart())
		wantUnconfirmed(t, nodes[0], "a copy of all nodes", true)
		nodes[1].MustCLI("admin", "confirm-original")
		wantUnconfirmed(t, nodes[2], "the confirmation", false)
	})
}
