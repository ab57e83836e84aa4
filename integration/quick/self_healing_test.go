package quick

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// storedObjects maps "KEY?versionId=ID" to the version's data.
type storedObjects map[string]string

// putEveryKind writes objects that are plain, encrypted, multipart and copied. common has names and values of headers.
func putEveryKind(c *client, bucket string, common ...string) storedObjects {
	write := func(method, path, body string, headers ...string) tenant.Body {
		call := s3(method, bucket+path, body)
		for pair := range slices.Chunk(slices.Concat(headers, common), 2) {
			call = call.With(pair[0], pair[1])
		}
		return c.must(call)
	}
	const sse = "x-amz-server-side-encryption"
	data := map[string]string{}
	for _, key := range []string{"plain", "sse", "kms", "parts"} {
		data[key] = strings.Repeat(rand.Text(), 24_000)
	}
	data["copy"] = data["plain"]
	write("PUT", "/plain", data["plain"])
	write("PUT", "/copy", "", "x-amz-copy-source", bucket+"/plain")
	write("PUT", "/sse", data["sse"], sse, "AES256")
	write("PUT", "/kms", data["kms"], sse, "aws:kms")
	upload := bucket + "/parts?uploadId=" + write("POST", "/parts?uploads", "", sse, "aws:kms").Text("UploadId")
	c.must(s3("PUT", upload+"&partNumber=1", data["parts"]))
	c.must(s3("POST", upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+
		c.must(s3("GET", upload, "")).Text("ETag")+"</ETag></Part></CompleteMultipartUpload>"))
	all, listed := storedObjects{}, c.must(s3("GET", bucket+"?versions", ""))
	for i, key := range listed.Texts("Key") {
		all[key+"?versionId="+listed.Texts("VersionId")[i]] = data[key]
	}
	return all
}

func createLockedBucket(c *client, bucket, configuration string) {
	c.must(s3("PUT", bucket, configuration).With("x-amz-bucket-object-lock-enabled", "true"))
	c.must(s3("PUT", bucket+"?object-lock", `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>
		<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>
		</ObjectLockConfiguration>`))
}

// wantHealed checks the status first, because a read would start a repair.
func (all storedObjects) wantHealed(c *client, bucket string) {
	c.t.Helper()
	wantLosses(c, 0)
	for version, data := range all {
		c.wantBody(s3("GET", bucket+"/"+version, ""), data)
	}
}

func wantLosses(c *client, n int) {
	c.t.Helper()
	status := fmt.Sprint(c.node.CLI("status"))
	if n == 0 && (strings.Contains(status, "missing their data") || strings.Contains(status, "healthy copy")) ||
		n > 0 && !strings.Contains(status, fmt.Sprint(n, " objects are missing their data")) {
		c.t.Fatalf("the status does not report %d losses:\n%s\n%s", n, status, c.node.MustCLI("admin", "losses"))
	}
}

// corruptBlobs damages every blob of more than 200 KB on a running node.
func corruptBlobs(c *client) {
	for _, name := range testutil.MustGet(filepath.Glob(c.node.Data[0] + "/blobs/segments/*.seg"))(c.t) {
		f := testutil.MustGet(os.OpenFile(name, os.O_WRONLY, 0))(c.t)
		for at, end := int64(100_000), min(testutil.MustGet(f.Stat())(c.t).Size(), 32<<20); at < end; at += 200_000 {
			testutil.MustGet(f.WriteAt([]byte("bit rot"), at))(c.t)
		}
		testutil.Must(c.t, f.Close())
	}
}

// lockedPair replicates objects from the bucket "vault" of some nodes to the bucket "mirror" of a second region.
func lockedPair(t *testing.T, cloud *cloudtest.Cloud, east ...*cloudtest.Node) (_, _ *client) {
	west, account := cloud.Start(cloudtest.RegionFlags("us-west-2")...), east[0].CreateAccount("shared")
	cloud.Pair(east, []*cloudtest.Node{west}, account.ID)
	a, b := &client{east[0].ClientOf(account), t, east[0]}, &client{west.ClientOf(account), t, west}
	role := a.createRole("Service", "s3.amazonaws.com", "*")
	b.await(api("iam:ListRolePolicies", "RoleName=worker"), "member", "p")
	createLockedBucket(a, "/vault", "")
	createLockedBucket(b, "/mirror",
		"<CreateBucketConfiguration><LocationConstraint>us-west-2</LocationConstraint></CreateBucketConfiguration>")
	a.must(s3("PUT", "/vault?replication", `<ReplicationConfiguration><Role>`+role+`</Role><Rule>
		<Status>Enabled</Status><Prefix/><SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status>
		</SseKmsEncryptedObjects></SourceSelectionCriteria><Destination><Bucket>arn:aws:s3:::mirror</Bucket>
		<EncryptionConfiguration><ReplicaKmsKeyID>`+b.must(api("kms:CreateKey", "{}")).Text("Arn")+`</ReplicaKmsKeyID>
		</EncryptionConfiguration></Destination></Rule></ReplicationConfiguration>`))
	return a, b
}

func TestLossIsRememberedUntilRepairedOrDismissed(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c, backup := newClient(t, cloud.Start("--scrub-interval", "1m")), cloud.TempDir()
		createLockedBucket(c, "/vault", "")
		all := putEveryKind(c, "/vault")
		c.node.MustCLI("backup", backup, "--keys", "clear")
		createLockedBucket(c, "/later", "")
		putEveryKind(c, "/later")
		corruptBlobs(c)
		time.Sleep(3 * time.Minute)
		wantLosses(c, 10)
		testutil.Must(t, c.node.Restart())
		wantLosses(c, 10)

		c.node.MustCLI("admin", "dismiss-losses", "later")
		c.node.MustCLI("admin", "scrub")
		wantLosses(c, 5)
		c.node.MustCLI("backup", "restore-bucket", "vault", "--from", backup)
		all.wantHealed(c, "/vault")

		corruptBlobs(c) // nobody has noticed this yet
		c.node.MustCLI("backup", "restore-bucket", "vault", "--from", backup)
		all.wantHealed(c, "/vault")
	})
}

func TestPairedRegionsRepairEachOther(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		a, b := lockedPair(t, cloud, cloud.Start(cloudtest.RegionFlags("us-east-1")...))
		all := putEveryKind(a, "/vault")
		a.node.MustCLI("admin", "replication", "sync")

		corruptBlobs(a)
		for version, data := range all { // the damage is behind the first block, so the response has begun
			a.wantBody(s3("GET", "/vault/"+version, ""), data)
		}
		time.Sleep(5 * time.Second)
		all.wantHealed(a, "/vault")

		corruptBlobs(b)
		b.node.MustCLI("admin", "scrub")
		all.wantHealed(b, "/mirror")

		// Neither a replica nor an original is handed out against its bucket's policy.
		for _, side := range []struct {
			damaged, intact *client
			lost, good      string
		}{{a, b, "/vault", "mirror"}, {b, a, "/mirror", "vault"}} {
			side.intact.must(s3("PUT", "/"+side.good+"?policy", `{"Statement":{"Effect":"Deny","Principal":"*",
				"Action":"s3:GetObjectVersion*","Resource":"arn:aws:s3:::`+side.good+`/*"}}`))
			corruptBlobs(side.damaged)
			side.damaged.node.MustCLI("admin", "scrub")
			wantLosses(side.damaged, 5)
			if out, err := a.node.CLI("admin", "replication", "sync"); err == nil {
				t.Fatalf("sync succeeded although data is lost: %s", out)
			}
			side.intact.must(s3("DELETE", "/"+side.good+"?policy", ""))
			a.node.MustCLI("admin", "replication", "sync")
			all.wantHealed(side.damaged, side.lost)
		}
	})
}

func TestScrubCoversRemoteTiers(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		a, b, _ := replicatingPair(t, cloud)
		tier := newClient(t, cloud.Start())
		tier.must(s3("PUT", "/tier", ""))
		a.node.MustCLI("admin", "target", "put", "tier", "--kind", "s3", "--url", tier.node.Endpoint,
			"--access-key", tier.node.AccessKey, "--secret", tier.node.SecretKey, "--bucket", "tier")
		a.node.MustCLI("admin", "cold", "map", "STANDARD_IA", "tier")
		all := storedObjects{}
		for _, key := range []string{"a", "b", "c"} {
			all[key] = strings.Repeat(rand.Text(), 10_000)
			a.must(s3("PUT", "/source/"+key, all[key]).With("x-amz-storage-class", "STANDARD_IA"))
		}
		time.Sleep(time.Minute)
		a.node.MustCLI("backup", cloud.TempDir(), "--keys", "clear")
		if status := fmt.Sprint(a.node.CLI("status")); !strings.Contains(status, "KiB in remote tiers") {
			t.Errorf("the status does not say what the backup lacks:\n%s", status)
		}
		var blobs []string
		listed := tier.must(s3("GET", "/tier", ""))
		for i, size := range listed.Texts("Size") {
			if len(size) > 5 {
				blobs = append(blobs, "/tier/"+listed.Texts("Key")[i])
			}
		}
		tier.must(s3("DELETE", blobs[0], ""))
		tier.must(s3("PUT", blobs[1], "truncated"))
		tier.must(s3("PUT", blobs[2], "bit rot"+string(tier.must(s3("GET", blobs[2], ""))[7:])))

		testutil.Must(t, b.node.Stop())
		a.node.MustCLI("admin", "scrub")
		wantLosses(a, 3)
		testutil.Must(t, b.node.Start())
		time.Sleep(3 * time.Minute)
		all.wantHealed(a, "/source")

		testutil.Must(t, tier.node.Stop())
		a.node.MustCLI("admin", "scrub")
		if status := fmt.Sprint(a.node.CLI("status")); !strings.Contains(status, "could not read 3 objects") {
			t.Errorf("the status does not report the repaired objects in their unreachable tier:\n%s", status)
		}
	})
}
