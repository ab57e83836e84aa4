package regions

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type recoveryStatus struct {
	Incoming             bool
	RecoveryPoint, Equal time.Time
}

// recovery returns what a region says about its replica of the only bucket.
func (p *pair[S]) recovery(s S) recoveryStatus {
	var status struct{ RecoveryPoints []recoveryStatus }
	testutil.Must(p.t, json.Unmarshal([]byte(p.cli(s, "region", "status", "--json")), &status))
	for _, b := range status.RecoveryPoints {
		if b.Incoming {
			return b
		}
	}
	return recoveryStatus{}
}

// wantCovered lets a minute pass, and checks whether site-b claims to have the writes up to a time.
func (p *pair[S]) wantCovered(what string, acknowledged time.Time, want bool) {
	p.t.Helper()
	time.Sleep(time.Minute)
	if point := p.recovery(p.b).RecoveryPoint; point.After(acknowledged) != want {
		p.t.Fatalf("%s at %v: the recovery point is %v, want it later: %v\n%s", what, acknowledged, point, want,
			p.cli(p.a, "region", "status"))
	}
}

func (p *pair[S]) wantStatus(s S, text string) {
	p.t.Helper()
	if out, _ := s.CLI("status"); !strings.Contains(out, text) {
		p.t.Errorf("the status of %s lacks %q:\n%s", s.Target().Region, text, out)
	}
}

// current returns the keys and the sizes of the current objects.
func (b siteBucket) current() string {
	var all []string
	list := testutil.MustGet(b.ListObjectsV2(b.t.Context(), &s3.ListObjectsV2Input{Bucket: b.name}))(b.t)
	for _, o := range list.Contents {
		all = append(all, fmt.Sprint(*o.Key, ":", *o.Size))
	}
	return strings.Join(all, " ")
}

func (b siteBucket) wantCurrent(when, want string) {
	b.t.Helper()
	if got := b.current(); got != want {
		b.t.Fatalf("%s, %s has %q, want %q", when, b.Options().Region, got, want)
	}
}

// write puts an object, and returns its version ID after time has advanced.
func (b siteBucket) write(key string, size int) *string {
	defer time.Sleep(time.Millisecond)
	return b.put(key, strings.Repeat("x", size), s3.PutObjectInput{})
}

func TestDeletionsAndOverwritesWaitForEarlierWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := p.mirroredBuckets()
		a.write("index", 1)
		a.write("old", 1)
		p.wantCovered("an idle bucket", time.Now().Add(45*time.Second), true)
		p.cli(p.a, "region", "limit", "128KiB")
		a.write("pack", 10_000_000)
		written := time.Now()
		testutil.Must(t, a.tag("index", a.write("index", 2), "a change must not take its version along"))
		a.delete("old", nil)
		a.write("small", 1)
		p.wantCovered("an object in transit", written, false)
		b.wantCurrent("while the pack is in transit", "index:1 old:1 small:1")
		p.wantCovered("a delivered object", written, true)
		a.wantSame(b, true)

		p.destroy(p.a)
		point := p.recovery(p.b).RecoveryPoint
		time.Sleep(time.Minute)
		testutil.Must(t, p.b.Restart())
		p.cli(p.b, "region", "cut")
		const metric = `aureole_replication_recovery_point_timestamp_seconds{bucket="data",source="data"}`
		shown, seconds := p.cli(p.b, "region", "status"), testutil.MustGet(p.b.Metrics())(t)[metric]
		if !strings.Contains(shown, point.Format(time.RFC3339)) || int64(seconds) != point.Unix() {
			t.Errorf("without the primary, want the recovery point %v, got the metric %v and\n%s", point, seconds,
				shown)
		}
	})
}

func TestOrderedWritesShareRoundTrips(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := p.mirroredBuckets()
		p.link.SetRoundTrip(time.Second)
		for i := range 100 {
			a.write("key", i*200)
			a.delete("key", nil)
		}
		time.Sleep(20 * time.Second)
		a.wantSame(b, true)
		p.link.SetRoundTrip(0)
	})
}

func TestRefusedObjectHoldsBackDeletionsButNotNewKeys(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := p.mirroredBuckets()
		a.write("old", 1)
		a.write("refused", 1)
		p.wantCovered("a delivered object", time.Now(), true)
		testutil.MustGet(b.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: b.name, Policy: new(
			`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:ReplicateObject","Resource":"arn:aws:s3:::data/refused*"}}`,
		)}))(t)
		first := a.write("refused-new", 1)
		testutil.Must(t, a.tag("refused-new", first, "fails too"))
		a.delete("old", nil)
		a.write("refused", 2)
		written := time.Now()
		a.write("new", 1)
		a.delete("new", nil)
		p.wantCovered("a refused object", written, false)
		b.wantCurrent("after a refused object", "new:1 old:1 refused:1")
		p.wantStatus(p.a, "replication has failed")

		a.delete("refused-new", first)
		p.wantCovered("a refused overwrite", written, false)
		b.wantCurrent("after a refused overwrite", "new:1 refused:1")
		p.refuses(p.a, "held back", "admin", "replication", "sync")
		testutil.MustGet(b.DeleteBucketPolicy(t.Context(), &s3.DeleteBucketPolicyInput{Bucket: b.name}))(t)
		p.cli(p.a, "admin", "replication", "sync")
		a.wantSame(b, true)
		p.wantCovered("a sync", written, true)
	})
}

func TestRecoveryPointExcludesWhatWasNeverQueued(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := newSiteBucket(t, p.config(p.a)).withLock(), newSiteBucket(t, p.config(p.b)).withLock()
		a.write("before", 1)
		written := time.Now()
		testutil.Must(t, a.tryReplicateTo("data", p.sharedReplicationRole()))
		time.Sleep(time.Minute)
		p.wantCovered("an object that predates the rule", written, false)
		p.wantStatus(p.a, "replicas in the paired region differ")
		p.cli(p.a, "admin", "replication", "sync")
		p.wantCovered("a sync", time.Now(), true)
		a.wantSame(b, true)

		rules := testutil.MustGet(a.GetBucketReplication(t.Context(), &s3.GetBucketReplicationInput{Bucket: a.name}))(t)
		rule := &rules.ReplicationConfiguration.Rules[0]
		rule.SourceSelectionCriteria, rule.Destination.EncryptionConfiguration = nil, nil
		testutil.MustGet(a.PutBucketReplication(t.Context(),
			&s3.PutBucketReplicationInput{Bucket: a.name, ReplicationConfiguration: rules.ReplicationConfiguration}))(t)
		p.wantCovered("a new rule", time.Now(), true)
		a.put("kms", "x", s3.PutObjectInput{ServerSideEncryption: "aws:kms"})
		p.wantCovered("an object that the rule excludes", time.Now(), false)
	})
}

func TestUploadThatBeganBeforeTheRuleIsReplicated(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		a, b := newSiteBucket(t, p.config(p.a)).withLock(), newSiteBucket(t, p.config(p.b)).withLock()
		role := p.sharedReplicationRole()
		signed := testutil.MustGet(s3.NewPresignClient(a.Client).PresignPutObject(t.Context(),
			&s3.PutObjectInput{Bucket: a.name, Key: new("slow")}))(t)
		body, upload := io.Pipe()
		go func() {
			defer upload.Close()
			for i := range 8 {
				_, _ = upload.Write(make([]byte, 500_000)) // the request reports errors
				time.Sleep(2 * time.Second)
				if i == 2 && a.tryReplicateTo("data", role) != nil {
					t.Error("the rule was refused")
				}
			}
		}()
		request := testutil.MustGet(http.NewRequest(http.MethodPut, signed.URL, body))(t)
		request.ContentLength = 4_000_000
		testutil.MustGet(cloudtest.HTTPClient(p.a.Target()).Do(request))(t).Body.Close()
		p.wantCovered("a slow upload", time.Now(), true)
		b.wantCurrent("at the recovery point", "slow:4000000")
	})
}

func TestTargetGetsEncryptionAndChecksums(t *testing.T) {
	unpairedInVirtualTime(t, func(t *testing.T, p *virtualPair) {
		inA := operatorOf(p.a).config(p.a)
		a, b := newSiteBucket(t, inA).withLock(), newSiteBucket(t, operatorOf(p.b).config(p.b)).withLock()
		p.putTarget(p.a, p.b.Endpoint, "site-b", operatorOf(p.b))
		testutil.Must(t, a.tryReplicateTo("far", newReplicationRole(t, inA)))
		a.put("whole", "text", s3.PutObjectInput{ServerSideEncryption: "AES256", ChecksumAlgorithm: "SHA256"})
		for _, kind := range types.ChecksumType("").Values() {
			a.putParts(string(kind), s3.CreateMultipartUploadInput{ServerSideEncryption: "AES256", ChecksumType: kind})
		}
		p.awaitReplicas()
		for _, key := range []string{"whole", "COMPOSITE", "FULL_OBJECT"} {
			describe := func(in siteBucket) string {
				o := testutil.MustGet(in.HeadObject(t.Context(),
					&s3.HeadObjectInput{Bucket: in.name, Key: &key, ChecksumMode: "ENABLED"}))(t)
				text, _ := json.Marshal(
					[]any{o.ServerSideEncryption, o.ChecksumSHA256, o.ChecksumCRC32, o.ChecksumType})
				return string(text)
			}
			if got, want := describe(b), describe(a); got != want {
				t.Errorf("the replica of %s has %s, want %s", key, got, want)
			}
		}
	})
}

func TestStatusReportsAWriteThatWaitsForTenMinutes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, p *virtualPair) {
		const problem = "the recovery point of the bucket data is over 10 minutes old"
		a, _ := p.mirroredBuckets()
		p.link.Cut()
		a.put("waiting", "data", s3.PutObjectInput{})
		time.Sleep(11 * time.Minute)
		p.wantStatus(p.a, problem)
		p.link.Restore()
		p.awaitReplicas()
		if out, _ := p.a.CLI("status"); strings.Contains(out, problem) {
			t.Errorf("the status still reports the write after it has arrived:\n%s", out)
		}
	})
}
