//go:build long

package regions

import (
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestDrillForRepositories destroys a region with locked repositories of restic and pgBackRest, restores both from the
// other region with the old keys, and goes back to an empty region.
func TestDrillForRepositories(t *testing.T) {
	p := startPair(t)
	a, b := p.mirroredBuckets()
	testutil.MustGet(a.PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{
		Bucket: a.name, ObjectLockConfiguration: &types.ObjectLockConfiguration{
			ObjectLockEnabled: "Enabled", Rule: &types.ObjectLockRule{
				DefaultRetention: &types.DefaultRetention{Mode: "COMPLIANCE", Days: new(int32(1))},
			},
		},
	}))(t)
	key, files, db := p.createUser(p.a, "backup", "AmazonS3FullAccess"), t.TempDir(), harness.StartPostgres(t)
	restic := func(s *harness.Server, args ...string) {
		harness.Run(t, harness.Command{Path: harness.Tool(t, "restic"), Args: append(args, "--no-cache"), Env: []string{
			"RESTIC_REPOSITORY=s3:" + s.Endpoint + "/" + *a.name + "/restic", "RESTIC_PASSWORD=drill",
			"AWS_ACCESS_KEY_ID=" + key.AccessKey, "AWS_SECRET_ACCESS_KEY=" + key.SecretKey,
		}})
	}
	backUp := func(s *harness.Server, day string) {
		content := testutil.MustGet(io.ReadAll(io.LimitReader(rand.Reader, 20<<20)))(t)
		testutil.Must(t, os.WriteFile(filepath.Join(files, day), content, 0o600))
		restic(s, "backup", files)
		db.SQL("INSERT INTO days VALUES ('" + day + "')")
		db.Backrest("backup")
	}
	restore := func(s *harness.Server, want string) {
		restored := t.TempDir()
		restic(s, "check", "--read-data")
		restic(s, "restore", "latest", "--target", restored)
		harness.Run(t, harness.Command{Path: "diff", Args: []string{"-r", files, restored + files}})
		db.Destroy()
		db.UseRepository(s, *a.name, key.AccessKey, key.SecretKey)
		db.Restore()
		if got := db.SQL("SELECT string_agg(day, ' ') FROM days"); got != want {
			t.Fatalf("the database from %s has %q, want %q", s.Region, got, want)
		}
	}

	restic(p.a, "init")
	db.UseRepository(p.a, *a.name, key.AccessKey, key.SecretKey)
	db.Backrest("stanza-create")
	db.SQL("CREATE TABLE days (day text)")
	backUp(p.a, "monday")
	p.awaitReplicas()
	p.awaitListing(p.b, key, "")
	p.destroy(p.a)

	p.cli(p.b, "region", "home", p.account)
	restore(p.b, "monday")
	backUp(p.b, "tuesday")

	p.replaceA()
	a = newSiteBucket(t, p.config(p.a)).withLock()
	rules := testutil.MustGet(b.GetBucketReplication(t.Context(), &s3.GetBucketReplicationInput{Bucket: b.name}))(t)
	testutil.Must(t, a.tryReplicateTo(*b.name, rules.ReplicationConfiguration.Role))
	p.cli(p.b, "admin", "replication", "sync")
	p.cli(p.a, "region", "home", p.account)
	restore(p.a, "monday tuesday")
	backUp(p.a, "wednesday")
	db.Destroy()
	p.awaitReplicas()
	a.wantSame(b, true)
	if mode := a.head("restic/config", nil).ObjectLockMode; mode != "COMPLIANCE" {
		t.Errorf("the repository has come back with the lock %q, want COMPLIANCE", mode)
	}
}
