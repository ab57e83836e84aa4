package regions

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// saver saves the state of a region, and returns the function that restarts the region from that state.
type saver func(*virtualPair, *cloudtest.Node) (goBack func())

func saveBackup(p *virtualPair, n *cloudtest.Node) func() {
	backup := p.cloud.TempDir()
	n.MustCLI("backup", backup, "--keys", "clear")
	return func() {
		testutil.Must(p.t, n.Stop())
		n.Data = []string{p.cloud.TempDir()}
		n.MustCLI("restore", backup)
		testutil.Must(p.t, n.Start())
	}
}

func saveSnapshot(p *virtualPair, n *cloudtest.Node) func() {
	testutil.Must(p.t, n.Stop())
	snapshot := p.cloud.CopyDisk(n.Data[0], true)
	testutil.Must(p.t, n.Start())
	return func() {
		testutil.Must(p.t, n.Stop())
		n.Data = []string{snapshot}
		testutil.Must(p.t, n.Start())
		time.Sleep(10 * time.Second)
		p.wantStatus(n, "the paired region knows a later state")
	}
}

func withEachSaver(t *testing.T, test func(*testing.T, *virtualPair, saver)) {
	t.Parallel()
	for name, save := range map[string]saver{"backup": saveBackup, "snapshot": saveSnapshot} {
		t.Run(name, func(t *testing.T) { inVirtualTime(t, func(t *testing.T, p *virtualPair) { test(t, p, save) }) })
	}
}

func (p *pair[S]) deleteKey(s S, user string, k accessKey) {
	testutil.MustGet(iam.NewFromConfig(p.config(s)).DeleteAccessKey(p.t.Context(),
		&iam.DeleteAccessKeyInput{UserName: &user, AccessKeyId: &k.AccessKey}))(p.t)
}

func TestRestoredHomeTakesTheNewerIdentities(t *testing.T) {
	withEachSaver(t, func(t *testing.T, p *virtualPair, save saver) {
		const policy = "AmazonS3ReadOnlyAccess"
		leaked, late := p.createUser(p.a, "leaked", policy), p.createUser(p.a, "late", policy)
		goBack := save(p, p.a)
		p.deleteKey(p.a, "leaked", leaked)
		hired := p.createUser(p.a, "hired", policy)
		p.awaitListing(p.b, hired, "")

		goBack()
		p.deleteKey(p.a, "late", late)
		for _, name := range []string{"more", "changes", "than", "were", "lost"} {
			p.createUser(p.a, name, policy)
		}
		p.cli(p.a, "admin", "confirm-original")
		time.Sleep(30 * time.Second)
		for _, n := range []*cloudtest.Node{p.a, p.b} {
			p.awaitListing(n, hired, "")
			p.awaitListing(n, leaked, "InvalidAccessKeyId")
			p.awaitListing(n, late, "InvalidAccessKeyId")
		}
		p.awaitListing(p.b, p.createUser(p.a, "afterwards", policy), "")
	})
}

func TestRestoredRegionGetsWhatItLostButNotWhatWasPurged(t *testing.T) {
	withEachSaver(t, func(t *testing.T, p *virtualPair, save saver) {
		a, b := p.mirroredBuckets()
		purged, tagged := a.write("kept", 1), a.write("kept", 2)
		a.write("deleted", 1)
		time.Sleep(90 * time.Second)
		b.delete("kept", purged)
		goBack := save(p, p.b)
		a.write("original", 1)
		written := time.Now()
		b.write("replica", 1)
		a.delete("deleted", nil)
		testutil.Must(t, a.tag("kept", tagged, "later"))
		p.wantCovered("a delivered object", written, true)

		goBack()
		p.wantCovered("a lost object", written, false)
		p.cli(p.b, "admin", "confirm-original")
		confirmed := time.Now()
		time.Sleep(30 * time.Second)
		p.wantCovered("the confirmation", confirmed, true)
		b.wantCurrent("after the confirmation", "kept:2 original:1 replica:1")
		a.delete("kept", purged)
		a.wantSame(b, true)
		if equal := p.recovery(p.b).Equal; equal.Before(confirmed) {
			t.Errorf("the buckets were last found equal at %v, want after %v", equal, confirmed)
		}
	})
}

func TestDeletionsWaitUntilARestoredRegionIsRefilled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := p.mirroredBuckets()
		a.write("old", 1)
		p.wantCovered("a delivered object", time.Now(), true)
		goBack := saveBackup(p, p.b)
		a.write("pack", 10_000_000)
		written := time.Now()
		p.awaitReplicas()
		p.cli(p.a, "region", "limit", "128KiB")
		goBack()
		p.cli(p.b, "admin", "confirm-original")
		a.delete("old", nil)
		p.wantCovered("an object that is sent again", written, false)
		b.wantCurrent("while the pack is in transit", "old:1")
		p.wantCovered("a delivered object", written, true)
		b.wantCurrent("in the end", "pack:10000000")
	})
}

func TestRestoredRegionIsRefilledOnceItAcceptsReplicas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := p.mirroredBuckets()
		goBack := saveBackup(p, p.b)
		a.write("key", 1)
		written := time.Now()
		p.wantCovered("a delivered object", written, true)
		goBack()
		testutil.MustGet(b.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: b.name, Policy: new(
			`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:ReplicateObject","Resource":"arn:aws:s3:::data/*"}}`,
		)}))(t)
		p.cli(p.b, "admin", "confirm-original")
		p.wantCovered("a lost object", written, false)
		testutil.MustGet(b.DeleteBucketPolicy(t.Context(), &s3.DeleteBucketPolicyInput{Bucket: b.name}))(t)
		p.wantCovered("the next comparison", written, true)
		a.wantSame(b, true)
	})
}

func TestSyncFindsObjectsThatOnlyThePeerHas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := newSiteBucket(t, p.config(p.a)).withLock(), newSiteBucket(t, p.config(p.b)).withLock()
		testutil.Must(t, a.tryReplicateTo("data", p.sharedReplicationRole()))
		a.write("both", 1)
		b.write("there", 1)
		p.awaitReplicas()
		p.refuses(p.a, "1 equal, 1 extra", "admin", "replication", "sync", "--compare")
	})
}

func TestPairingAgainAsksAboutDeletionsAndKeepsRevocations(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := p.mirroredBuckets()
		leaked := p.createUser(p.a, "leaked", "AmazonS3ReadOnlyAccess")
		a.write("cleaned", 1)
		a.write("obsolete", 1)
		time.Sleep(20 * time.Second)
		p.cli(p.a, "region", "cut")
		p.cli(p.b, "region", "cut")
		a.delete("obsolete", nil)
		b.delete("cleaned", nil)
		p.deleteKey(p.b, "leaked", leaked)

		token := p.cli(p.a, "region", "token", "--address", p.addresses["site-a"])
		p.cli(p.b, "region", "pair", token, "--address", p.addresses["site-b"])
		p.refuses(p.a, "data/obsolete", "region", "share", p.account)
		p.cli(p.a, "region", "share", p.account, "--delete-markers", "send")
		p.refuses(p.b, "data/cleaned", "region", "follow", "--replace", p.account)
		p.cli(p.b, "region", "follow", "--replace", p.account, "--delete-markers", "discard")
		time.Sleep(time.Minute)
		p.awaitReplicas()
		a.wantCurrent("after pairing again", "cleaned:1")
		b.wantCurrent("after pairing again", "")
		if status := p.cli(p.a, "region", "status"); !strings.Contains(status, "1 in conflict") {
			t.Errorf("the status does not show the object that only one region has deleted:\n%s", status)
		}
		p.awaitListing(p.a, leaked, "InvalidAccessKeyId")
		p.awaitListing(p.b, leaked, "InvalidAccessKeyId")
	})
}
