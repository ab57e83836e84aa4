//go:build long

package regions

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// "make bench WHAT=replication" installs MinIO and rclone, and runs these in a network namespace.

const (
	benchRoundTrip = 100 * time.Millisecond
	benchRounds    = 3
	benchClients   = 32
)

func rivalCommand(t testing.TB, name string, args ...string) *exec.Cmd {
	program := filepath.Join(testutil.MustGet(harness.Root())(t), "bin", "replication", "bin", name)
	c := exec.CommandContext(t.Context(), program, args...)
	c.Env = []string{"HOME=" + t.TempDir(), "PATH=/usr/bin:/bin"}
	return c
}

func runRival(t testing.TB, c *exec.Cmd) {
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", c.Path, err, out)
	}
}

// startRivalMinIO returns the bucket of a new MinIO server, whose keys are "minioadmin".
func startRivalMinIO(t testing.TB) (_ siteBucket, address string) {
	address = fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
	server := rivalCommand(t, "minio", "server", "--address", address, t.TempDir())
	server.Env = append(server.Env, "MINIO_BROWSER=off", "MINIO_UPDATE=off")
	testutil.Must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	config := accessKey{"minioadmin", "minioadmin"}.config(
		&harness.Server{Region: "us-east-1", Endpoint: "http://" + address})
	b := siteBucket{t: t, name: new("data"), Client: s3.NewFromConfig(config)}
	testutil.EventuallySucceeds(t, "MinIO does not start", func() error {
		_, err := b.CreateBucket(t.Context(),
			&s3.CreateBucketInput{Bucket: b.name, ObjectLockEnabledForBucket: new(true)})
		return err
	})
	return b, address
}

func numberedKey(prefix string, i int) string { return fmt.Sprintf("%s/%07d", prefix, i) }

// putMany signs its requests itself, because the SDK takes more processor time than a server.
func (b siteBucket) putMany(prefix string, n, size int) {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: benchClients}}
	defer client.CloseIdleConnections()
	o, signer := b.Options(), v4.NewSigner()
	key := testutil.MustGet(o.Credentials.Retrieve(b.t.Context()))(b.t)
	var clients errgroup.Group
	clients.SetLimit(benchClients)
	for i := range n {
		clients.Go(func() error {
			r, err := http.NewRequestWithContext(b.t.Context(), http.MethodPut,
				*o.BaseEndpoint+"/data/"+numberedKey(prefix, i), bytes.NewReader(body))
			if err != nil {
				return err
			}
			r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
			if err := signer.SignHTTP(r.Context(), key, r, "UNSIGNED-PAYLOAD", "s3", o.Region, time.Now()); err != nil {
				return err
			}
			response, err := client.Do(r)
			if err != nil {
				return err
			}
			response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("PUT %s: %s", r.URL, response.Status)
			}
			return nil
		})
	}
	testutil.Must(b.t, clients.Wait())
}

// awaitMany waits until the bucket has the keys of putMany, and returns when the last had arrived. It lists only once
// the last key is there, because listings slow MinIO down.
func (b siteBucket) awaitMany(prefix string, n int) time.Time {
	for next := n - 1; ; time.Sleep(20 * time.Millisecond) {
		if _, err := b.HeadObject(b.t.Context(),
			&s3.HeadObjectInput{Bucket: b.name, Key: new(numberedKey(prefix, next))}); err != nil {
			continue
		}
		seen, present := time.Now(), map[string]bool{}
		pages := s3.NewListObjectsV2Paginator(b, &s3.ListObjectsV2Input{Bucket: b.name, Prefix: new(prefix + "/")})
		for pages.HasMorePages() {
			for _, o := range testutil.MustGet(pages.NextPage(b.t.Context()))(b.t).Contents {
				present[*o.Key] = true
			}
		}
		for present[numberedKey(prefix, next)] {
			next--
		}
		if next < 0 {
			return seen
		}
	}
}

// benchResults has the values of all rounds, by their unit.
type benchResults map[string][]float64

func (r benchResults) add(unit string, value float64) { r[unit] = append(r[unit], value) }

func (r benchResults) report(b *testing.B) {
	for unit, values := range r {
		b.Logf("%s: %.0f", unit, values)
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// BenchmarkReplicationOfSmallObjects measures from the first PUT until the destination has all objects.
func BenchmarkReplicationOfSmallObjects(b *testing.B) {
	const n = 4000
	p, results := startPair(b), benchResults{}
	ours, ourCopy := p.mirroredBuckets()
	theirs, source := startRivalMinIO(b)
	theirCopy, target := startRivalMinIO(b)
	const url = "http://minioadmin:minioadmin@"
	mc := rivalCommand(b, "mc", "replicate", "add", "a/data", "--remote-bucket", url+p.link.proxy(b, target)+"/data")
	mc.Env = append(mc.Env, "MC_HOST_a="+url+source)
	runRival(b, mc)
	p.link.SetRoundTrip(benchRoundTrip)
	for round := range benchRounds {
		for name, sites := range map[string][2]siteBucket{"aureole": {ours, ourCopy}, "minio": {theirs, theirCopy}} {
			prefix, started := fmt.Sprint(round), time.Now()
			sites[0].putMany(prefix, n, 4<<10)
			results.add(name+"-objects/s", n/sites[1].awaitMany(prefix, n).Sub(started).Seconds())
		}
	}
	results.report(b)
}

// BenchmarkReplicationOfOverwrites compares new keys, which are sent in parallel, with overwrites, which are ordered.
func BenchmarkReplicationOfOverwrites(b *testing.B) {
	const n = 4000
	p, results := startPair(b), benchResults{}
	source, _ := p.mirroredBuckets()
	p.link.SetRoundTrip(benchRoundTrip)
	for round := range benchRounds {
		for _, unit := range []string{"new-keys/s", "overwrites/s"} {
			started := time.Now()
			source.putMany(fmt.Sprint(round), n, 4<<10)
			p.awaitReplicas()
			results.add(unit, n/time.Since(started).Seconds())
		}
	}
	results.report(b)
}

// BenchmarkReplicationOfLargeObjects lets the command sync and rclone copy the same objects between the same servers.
func BenchmarkReplicationOfLargeObjects(b *testing.B) {
	const mebibytes = 512
	for _, n := range []int{8, 1} {
		b.Run(fmt.Sprintf("%dx%dMiB", n, mebibytes/n), func(b *testing.B) {
			p, results := startPair(b), benchResults{}
			from, to := newSiteBucket(b, p.config(p.a)).withLock(), newSiteBucket(b, p.config(p.b))
			from.putMany("large", n, mebibytes/n<<20)
			role := p.sharedReplicationRole()
			remote := func(s *harness.Server, address string) string {
				return fmt.Sprintf(":s3,provider=Other,region=%s,endpoint='http://%s',access_key_id=%s,"+
					"secret_access_key='%s',no_check_bucket:data",
					s.Region, address, p.root.AccessKey, p.root.SecretKey)
			}
			p.link.SetRoundTrip(benchRoundTrip)
			for round := range benchRounds {
				to.name = new(fmt.Sprint("copy", round))
				testutil.MustGet(to.CreateBucket(b.Context(),
					&s3.CreateBucketInput{Bucket: to.name, ObjectLockEnabledForBucket: new(true)}))(b)
				testutil.Must(b, from.tryReplicateTo(*to.name, role))
				started := time.Now()
				p.cli(p.a, "admin", "replication", "sync", "--no-wait")
				results.add("aureole-MiB/s", mebibytes/to.awaitMany("large", n).Sub(started).Seconds())
				started = time.Now()
				runRival(b, rivalCommand(b, "rclone", "copy", "--no-check-dest", remote(p.a, p.a.Host),
					remote(p.b, p.link.proxy(b, p.b.Host))))
				results.add("rclone-MiB/s", mebibytes/time.Since(started).Seconds())
			}
			results.report(b)
		})
	}
}

// BenchmarkReplicationWithThePeerDown gives the same PUTs to a server with a rule and to a server without one.
func BenchmarkReplicationWithThePeerDown(b *testing.B) {
	const rounds, n = 21, 10_000
	p, other, results := startPair(b), startPair(b), benchResults{}
	with, _ := p.mirroredBuckets()
	without := newSiteBucket(b, other.config(other.a)).withLock()
	p.b.Kill()
	other.b.Kill()
	used := map[string]time.Duration{} // the work between the rounds counts too
	for round := range rounds {
		measure := func(name string, s *harness.Server, bucket siteBucket) {
			started := time.Now()
			bucket.putMany(fmt.Sprint(round), n, 4<<10)
			results.add(name+"-µs/put", float64(time.Since(started).Microseconds())/n)
			u := testutil.MustGet(s.Usage())(b)
			results.add(name+"-cpu-µs/put", float64((u.CPU-used[name]).Microseconds())/n)
			results.add(name+"-rss-MiB", float64(u.RSS>>20))
			used[name] = u.CPU
		}
		measure("rule", p.a, with)
		measure("none", other.a, without)
	}
	b.Log(p.cli(p.a, "admin", "replication", "status"))
	results.report(b)
}

// BenchmarkReplicationToMinIO checks a real target. It is here because it needs the same programs and namespace.
func BenchmarkReplicationToMinIO(b *testing.B) {
	const n = 2000
	p := startUnpaired(b, func(string) []string { return nil })
	from, key := newSiteBucket(b, operatorOf(p.a).config(p.a)).withLock(), accessKey{"minioadmin", "minioadmin"}
	to, address := startRivalMinIO(b)
	p.exerciseTarget(from, to, key)
	p.putTarget(p.a, "http://"+p.link.proxy(b, address), "us-east-1", key)
	p.link.SetRoundTrip(benchRoundTrip)
	started := time.Now()
	from.putMany("small", n, 4<<10)
	b.ReportMetric(n/to.awaitMany("small", n).Sub(started).Seconds(), "objects/s")
}
