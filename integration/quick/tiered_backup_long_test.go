//go:build long

package quick

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// tieredVault returns a server whose versioned bucket "vault" has every kind of object in a remote tier.
func tieredVault(t *testing.T, cloud *cloudtest.Cloud) (c, tier *client, all storedObjects) {
	c, tier = newClient(t, cloud.Start("--delete-grace", "10s")), newClient(t, cloud.Start())
	tier.must(s3("PUT", "/tier", ""))
	c.node.MustCLI("admin", "target", "put", "tier", "--kind", "s3", "--url", tier.node.Endpoint,
		"--access-key", tier.node.AccessKey, "--secret", tier.node.SecretKey, "--bucket", "tier")
	c.node.MustCLI("admin", "cold", "map", "STANDARD_IA", "tier")
	c.must(s3("PUT", "/vault", ""))
	c.must(s3("PUT", "/vault?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	all = putEveryKind(c, "/vault", "x-amz-storage-class", "STANDARD_IA")
	c.must(s3("PUT", "/vault/sse", "makes the tiered version noncurrent"))
	time.Sleep(time.Minute)
	if n := len(tieredBlobs(tier)); n != len(all) {
		t.Fatalf("the tier has %d blobs, want %d", n, len(all))
	}
	return c, tier, all
}

func tieredBlobs(tier *client) (paths []string) {
	for _, key := range tier.must(s3("GET", "/tier", "")).Texts("Key") {
		if !strings.HasSuffix(key, "README") {
			paths = append(paths, "/tier/"+key)
		}
	}
	return paths
}

func emptyTier(tier *client) {
	for _, path := range tieredBlobs(tier) {
		tier.must(s3("DELETE", path, ""))
	}
}

func TestBackupIncludesTieredDataOnRequest(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c, tier, all := tieredVault(t, cloud)
		dir := cloud.TempDir()
		backUp := []string{"backup", dir, "--keys", "clear"}
		for _, out := range []string{c.node.MustCLI(backUp...), c.node.MustCLI("backup", "list", dir)} {
			if !strings.Contains(out, "3.0 MiB in remote tiers") {
				t.Errorf("the output does not say what the backup lacks:\n%s", out)
			}
		}
		backUp = append(backUp, "--include-tiered")

		// A blob that fails after its first block must not be saved in part.
		intact := map[string]string{}
		for _, path := range tieredBlobs(tier) {
			intact[path] = string(tier.must(s3("GET", path, "")))
			tier.must(s3("PUT", path, intact[path][:300_000]+"bit rot"+intact[path][300_007:]))
		}
		if out, err := c.node.CLI(backUp...); !strings.Contains(fmt.Sprint(err), "without the data") {
			t.Fatalf("a backup of damaged tiered data gives %v: %s", err, out)
		}
		for path, data := range intact {
			tier.must(s3("PUT", path, data))
		}
		c.node.MustCLI(backUp...)
		if status := c.node.MustCLI("status"); strings.Contains(status, "in remote tiers") {
			t.Errorf("the status says that the backup lacks tiered data:\n%s", status)
		}

		// Later backups do not read the tier again, and keep the data when the first ones are pruned.
		emptyTier(tier)
		c.node.MustCLI("backup", dir, "--keys", "clear")
		c.node.MustCLI(backUp...)
		c.node.MustCLI("backup", "prune", dir, "--keep", "1")
		c.node.MustCLI("backup", "verify", dir)

		for version := range all {
			if strings.HasPrefix(version, "kms") {
				c.must(s3("DELETE", "/vault/"+version, ""))
			}
		}
		c.node.MustCLI("backup", "restore-bucket", "vault", "--from", dir)
		all.wantHealed(c, "/vault")

		testutil.Must(t, c.node.Stop())
		emptyTier(tier)
		restored := cloud.NewNode("--delete-grace", "10s")
		restored.SecretKey, restored.Env = c.node.SecretKey, c.node.Env
		restored.MustCLI("restore", dir, "--include-tiered")
		testutil.Must(t, tier.node.Stop())
		testutil.Must(t, restored.Start())
		c = newClient(t, restored)
		all.wantHealed(c, "/vault")

		testutil.Must(t, tier.node.Start())
		restored.MustCLI("admin", "confirm-original")
		time.Sleep(2 * time.Minute)
		if n := len(tieredBlobs(tier)); n != len(all) {
			t.Errorf("after the confirmation, the tier has %d blobs, want %d", n, len(all))
		}
		all.wantHealed(c, "/vault")
	})
}

func TestScrubRepairsATierFromTheScheduledBackup(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c, tier, all := tieredVault(t, cloud)
		passphrase := filepath.Join(cloud.TempDir(), "passphrase")
		testutil.Must(t, os.WriteFile(passphrase, []byte(rand.Text()), 0o600))
		c.node.MustCLI("backup", "schedule", cloud.TempDir(), "--passphrase-file", passphrase, "--include-tiered")
		time.Sleep(time.Minute)
		emptyTier(tier)
		c.node.MustCLI("admin", "scrub")
		all.wantHealed(c, "/vault")

		// The versions have new blobs now, so they need a new backup. Then reads repair them too.
		c.node.MustCLI("backup", "schedule", cloud.TempDir(), "--passphrase-file", passphrase, "--include-tiered")
		time.Sleep(2 * time.Minute)
		if len(tieredBlobs(tier)) != len(all) {
			t.Fatal("the repaired versions are not in the tier")
		}
		emptyTier(tier)
		all.wantHealed(c, "/vault")
	})
}
