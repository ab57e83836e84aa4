package regions

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestReplicaEqualsItsOriginalAndFillsAnEmptyRegion(t *testing.T) {
	inVirtualTime(t, testReplicaEqualsItsOriginalAndFillsAnEmptyRegion)
}

func testReplicaEqualsItsOriginalAndFillsAnEmptyRegion(t *testing.T, p *virtualPair) {
	a, b, role := newSiteBucket(t, p.config(p.a)), newSiteBucket(t, p.config(p.b)), p.sharedReplicationRole()
	a.put("old", "the null version", s3.PutObjectInput{})
	a.withLock().put("old", "older than the rule", s3.PutObjectInput{})
	for _, destination := range []string{"data", "absent"} {
		if err := a.tryReplicateTo(destination, role); testutil.ErrorCode(err) != "InvalidRequest" {
			t.Errorf("a rule to %s, which has no versioning: %v, want InvalidRequest", destination, err)
		}
	}
	testutil.Must(t, errors.Join(b.withLock().tryReplicateTo("data", role), a.tryReplicateTo("data", role)))
	locked := a.put("locked", "text", s3.PutObjectInput{
		ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new(inHours(1)), ObjectLockLegalHoldStatus: "ON",
		Metadata: map[string]string{"m": "1"}, Tagging: new("t=1"), CacheControl: new("no-cache"),
		ChecksumAlgorithm: "SHA256", StorageClass: "STANDARD_IA", ACL: "aws-exec-read",
	})
	a.put("old", "", s3.PutObjectInput{ServerSideEncryption: "AES256"})
	a.put("kms", strings.Repeat("kms", 1<<20), s3.PutObjectInput{ServerSideEncryption: "aws:kms"})
	a.putParts("parts", s3.CreateMultipartUploadInput{})
	a.putParts("parts", s3.CreateMultipartUploadInput{ServerSideEncryption: "aws:kms:dsse"})
	a.delete("locked", nil)
	p.awaitReplicas()
	p.refuses(p.a, "6 equal, 2 missing; 0 queued", "admin", "replication", "sync", "--compare")
	p.cli(p.a, "admin", "replication", "sync")
	a.wantSame(b, true)
	if h := b.head("kms", nil); h.ReplicationStatus != "REPLICA" || !strings.Contains(*h.SSEKMSKeyId, ":site-b:") {
		t.Errorf("the replica is %s with the key %s, want REPLICA and a key of site-b", h.ReplicationStatus,
			*h.SSEKMSKeyId)
	}

	// A lifted hold follows only with the consent of the other operator, and holds up no other change.
	p.cli(p.a, "region", "unlock", p.account)
	testutil.Must(t, errors.Join(a.hold("locked", locked, "OFF"), a.retain("locked", locked, "COMPLIANCE", inHours(9))))
	p.awaitBacklog(p.a, "0 waiting, 1 failed\n    failed: The legal hold stays")
	if h := b.head("locked", locked); h.ObjectLockLegalHoldStatus != "ON" ||
		h.ObjectLockRetainUntilDate.Before(inHours(5)) {
		t.Errorf("the guarded replica has the hold %s until %v, want ON and the longer retention",
			h.ObjectLockLegalHoldStatus, h.ObjectLockRetainUntilDate)
	}
	p.cli(p.b, "region", "unlock", p.account)
	p.cli(p.a, "admin", "replication", "sync")
	a.wantSame(b, true)

	p.replaceA()
	b.put("old", "after the failover", s3.PutObjectInput{})
	a = newSiteBucket(t, p.config(p.a)).withLock()
	testutil.Must(t, a.tryReplicateTo("data", role))
	p.cli(p.b, "admin", "replication", "sync", "data")
	testutil.Must(t, a.tag("locked", locked, "both are replicas"))
	p.awaitReplicas()
	if n := len(b.wantSame(a, true)); n != 9 {
		t.Errorf("the regions have %d versions, want 9", n)
	}
	p.cli(p.a, "admin", "replication", "sync", "--compare")
}

func TestBacklogAndFailuresOfReplicationShowUntilTheyEnd(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	a, b := p.mirroredBuckets()
	wantStatus := func(want string) {
		t.Helper()
		testutil.Eventually(t, "the status lacks "+want,
			func() bool { return strings.Contains(p.cli(p.a, "status"), want) })
	}
	p.link.Cut()
	a.put("first", "12345", s3.PutObjectInput{})
	p.awaitBacklog(p.a, "The paired region is unavailable")
	wantStatus("1 waiting (5 B")
	p.cli(p.b, "admin", "quota", "set", "--bucket", "data", "--bytes", "1")
	p.link.Restore()
	p.awaitBacklog(p.a, "waiting: The quota")
	p.cli(p.b, "admin", "quota", "set", "--bucket", "data", "--bytes", "0")
	p.awaitReplicas()

	testutil.MustGet(b.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: b.name, Policy: new(`{"Statement":
		[{"Effect":"Deny","Principal":"*","Action":"s3:ReplicateObject","Resource":"arn:aws:s3:::data/*"}]}`)}))(t)
	a.put("denied", "1", s3.PutObjectInput{})
	deleted := a.put("deleted", "2", s3.PutObjectInput{})
	wantStatus("replication has failed (versions: 2)")
	a.delete("deleted", deleted)
	p.a.Kill()
	testutil.Must(t, p.a.Start())
	wantStatus("replication has failed (versions: 1)")
	p.refuses(p.a, "2 refused", "admin", "replication", "sync")
	testutil.MustGet(b.DeleteBucketPolicy(t.Context(), &s3.DeleteBucketPolicyInput{Bucket: b.name}))(t)

	_, stranger := p.createAccount(p.a, "stranger")
	blind := p.createUser(p.a, "blind", "AdministratorAccess")
	testutil.MustGet(a.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{
		Bucket: a.name, Policy: new(`{"Statement":{"Effect":"Deny","Action":"s3:List*","Resource":"arn:aws:s3:::data",` +
			`"Principal":{"AWS":"arn:aws:iam::` + p.account + `:user/blind"}}}`),
	}))(t)
	for key, want := range map[accessKey]string{
		stranger: "does not exist", blind: "s3:ListBucketVersions", p.root: "1 missing; 1 queued",
	} {
		c := exec.CommandContext(t.Context(), p.a.Command().Path, "admin", "replication", "sync", "--own", "data",
			"--endpoint-url", p.a.Endpoint)
		c.Env = []string{
			"AWS_ACCESS_KEY_ID=" + key.AccessKey, "AWS_SECRET_ACCESS_KEY=" + key.SecretKey, "AWS_REGION=site-a",
		}
		if out, _ := c.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Fatalf("sync by a tenant printed %q, want %q", out, want)
		}
	}
	p.awaitReplicas()
	a.wantSame(b, true)
	if got := a.head("denied", nil).ReplicationStatus; got != "COMPLETED" {
		t.Errorf("after the sync the original is %s, want COMPLETED", got)
	}
}

func (p *pair[S]) putTarget(s S, url, region string, k accessKey, flags ...string) {
	p.cli(s, append([]string{
		"admin", "target", "put", "far", "--kind", "s3", "--url", url, "--bucket", "data", "--region", region,
		"--access-key", k.AccessKey, "--secret", k.SecretKey,
	}, flags...)...)
}

func TestTargetsInBothDirectionsGetLocksAndDoNotLoop(t *testing.T) {
	unpairedInVirtualTime(t, testTargetsInBothDirectionsGetLocksAndDoNotLoop)
}

func testTargetsInBothDirectionsGetLocksAndDoNotLoop(t *testing.T, p *virtualPair) {
	inA, inB := operatorOf(p.a).config(p.a), operatorOf(p.b).config(p.b)
	a, b := newSiteBucket(t, inA).withLock(), newSiteBucket(t, inB).withLock()
	p.putTarget(p.b, p.a.Endpoint, "site-a", operatorOf(p.a))
	testutil.Must(t, b.tryReplicateTo("far", newReplicationRole(t, inB)))
	p.exerciseTarget(a, b, operatorOf(p.b))

	p.putTarget(p.a, p.b.Endpoint, "site-b", operatorOf(p.b), "--bandwidth", "1MiB")
	started := time.Now()
	a.put("kms", strings.Repeat("k", 1<<20+64<<10),
		s3.PutObjectInput{ServerSideEncryption: "aws:kms", ObjectLockLegalHoldStatus: "ON"})
	b.put("back", "text", s3.PutObjectInput{})
	p.awaitReplicas()
	if time.Since(started) < time.Second {
		t.Errorf("more than 1 MiB took %v at 1 MiB a second", time.Since(started))
	}
	p.cli(p.b, "admin", "replication", "sync")
	a.wantSame(b, false)
}

// exerciseTarget makes b the target of a, which is the operator's bucket in site-a.
func (p *pair[S]) exerciseTarget(a, b siteBucket, key accessKey) {
	t, url, region := p.t, *b.Options().BaseEndpoint, b.Options().Region
	a.put("old", "1", s3.PutObjectInput{})
	a.put("old", "2", s3.PutObjectInput{})
	p.putTarget(p.a, url, region, accessKey{key.AccessKey, "a wrong secret"})
	testutil.Must(t, a.tryReplicateTo("far", newReplicationRole(t, operatorOf(p.a).config(p.a))))
	first := a.put("locked", "1", s3.PutObjectInput{
		ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new(inHours(1)), ObjectLockLegalHoldStatus: "ON",
		Metadata: map[string]string{"x-amz-acl": "public-read"},
	})
	p.awaitBacklog(p.a, "does not accept its access key")
	p.putTarget(p.a, url, region, key)
	a.putParts("locked", s3.CreateMultipartUploadInput{ObjectLockLegalHoldStatus: "ON"})
	a.delete("locked", nil)
	a.put("lost", "", s3.PutObjectInput{})
	p.awaitReplicas()
	testutil.Must(t, errors.Join(a.tag("locked", first, "noncurrent"), a.hold("locked", first, "OFF"),
		a.retain("locked", first, "COMPLIANCE", inHours(2))))
	lost := b.head("lost", nil)
	if lost.ReplicationStatus != "REPLICA" {
		t.Errorf("the replica is %q, want REPLICA", lost.ReplicationStatus)
	}
	b.delete("lost", lost.VersionId)
	p.awaitReplicas()
	p.refuses(p.a, "3 equal, 3 missing", "admin", "replication", "sync", "--compare")
	p.cli(p.a, "admin", "replication", "sync")
	p.cli(p.a, "admin", "replication", "sync", "--compare")
	p.awaitReplicas()
	if n := len(a.wantSame(b, false)); n != 6 {
		t.Errorf("the buckets have %d versions, want 6", n)
	}
}
