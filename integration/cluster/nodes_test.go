//go:build long

package cluster

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var files = flag.Int("sync.files", 300, "files that TestCLISyncSurvivesANodeKill copies")

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want one with %q", err, text)
	}
}

func (m *node) refuses(text string, args ...string) {
	m.t.Helper()
	_, err := m.CLI(args...)
	wantError(m.t, err, text)
}

// removeLost removes a node that was killed, as soon as m has noticed that.
func (m *node) removeLost(lost *node) { m.remove("--force", lost.name) }

func (m *node) remove(args ...string) {
	testutil.EventuallySucceeds(m.t, "remove", func() error {
		out, err := m.CLI(append([]string{"cluster", "remove"}, args...)...)
		if strings.Contains(out, "there is no node") { // an earlier attempt with an unknown outcome has removed it
			return nil
		}
		return err
	})
}

// In the end, none of the nodes on which the first objects were written is left.
func TestGrowAndReplaceEveryNode(t *testing.T) {
	a := alone(t, "--default-encryption", "AES256")
	a.fill(0, 30)
	grown, n := make(chan struct{}), 30
	var b, c *node
	defer func() { <-grown }()
	go func() { defer close(grown); b = a.add(); c = b.add() }()
	for growing := true; growing; n++ {
		a.fill(n, n+1)
		select {
		case <-grown:
			growing = false
		case <-time.After(20 * time.Millisecond):
		}
	}
	if s := a.settle(); s.Tolerates != 1 {
		t.Fatalf("the status with three nodes is %+v, want it to tolerate one failure", s)
	}
	b.refuses("drain it first", "cluster", "remove", a.name)
	b.refuses("stop it before", "cluster", "remove", "--force", a.name)
	if voters, _, err := a.SumMetric("aureole_cluster_voters"); err != nil || voters != 3*16 {
		t.Errorf("the metrics have %v votes, %v", voters, err)
	}

	a.Kill()
	b.check(n)
	c.fill(n, n+7)
	d := c.add() // while a is unreachable
	b.removeLost(a)
	b.settle()
	wantError(t, a.Start(), "was removed")

	e := d.add()
	if out := d.cli("cluster", "plan", "drain", b.name); !strings.Contains(out, "3 voters, and 3 replicas") ||
		d.settle().Nodes[0].State != "active" {
		t.Fatalf("the plan says %s", out)
	}
	d.cli("cluster", "drain", c.name)
	d.cli("cluster", "promote", c.name)
	d.cli("cluster", "drain", b.name)
	testutil.EventuallySucceeds(t, "remove after drain", func() error {
		_, err := d.CLI("cluster", "remove", b.name)
		return err
	})
	testutil.Must(t, b.Stop(t.Context()))
	d.settle()
	if out := e.cli("admin", "scrub"); !strings.Contains(out, `"shardsDiffering": 0`) {
		t.Errorf("the scrub printed %s, want no differing shards", out)
	}
	c.Kill()
	e.check(n + 7)
}

func TestJoinIsRefused(t *testing.T) {
	a, used, b := alone(t), alone(t), newNode(t)
	used.fill(0, 7)
	testutil.Must(t, used.Stop(t.Context()))
	token := a.token()
	wantError(t, used.serve("--join", token), "holds the data of a server")
	testutil.Must(t, used.Start())
	used.check(7)
	wantError(t, b.serve("--join", token[:40]), "the token is incomplete")
	wantError(t, b.serve("--join", a.cli("cluster", "token", "--valid", "1ns")), "has expired")
	wantError(t, b.serve("--join", token, "--region", "eu-west-1"), "--region us-east-1")
	wantError(t, b.serve("--join", token, "--cluster-address", "127.0.0.1:9002"), "cannot reach this node")
	if out := a.cli("cluster", "status"); !strings.Contains(out, "alone") {
		t.Fatalf("after refusals only: %s", out)
	}
	testutil.Must(t, b.serve("--join", token))
	wantError(t, newNode(t).serve("--join", token), "used already")
	testutil.Must(t, b.Stop(t.Context()))
	wantError(t, b.serve("--join", used.token()), "another cluster")
}

func TestRecoverTheSurvivorOfTwo(t *testing.T) {
	t.Parallel()
	a := alone(t)
	b := a.add()
	a.settle()
	a.fill(0, 21)
	a.Kill()
	b.Kill()
	b.refuses("--accept-loss", "cluster", "recover")
	b.cli("cluster", "recover", "--accept-loss")
	testutil.Must(t, b.serve())
	b.fill(21, 28)
	c := b.add()
	wantError(t, a.Start(), "was removed")
	c.check(28)
}

// Only a and b have the last objects, and c has heard nothing from b since b's data directory was copied.
func TestNodeWithOutdatedDirectoryElectsNobody(t *testing.T) {
	t.Parallel()
	a, b, c := three(t)
	a.fill(0, 1)
	c.Kill()
	b.Kill()
	older := t.TempDir()
	sh(t, `cp -a "$1"/. "$2"`, b.disk, older)
	testutil.Must(t, b.Start())
	a.fill(1, 7)
	a.Kill()
	b.Kill()
	sh(t, `rm -r "$1"/*; cp -a "$2"/. "$1"`, b.disk, older)
	testutil.Must(t, b.Launch())
	testutil.Must(t, c.Launch())
	testutil.EventuallySucceeds(t, "the warning", func() error {
		return exec.Command("grep", "-q", "is a copy", b.LogFile).Run()
	})
	time.Sleep(2 * time.Second) // for an election that must not succeed
	testutil.Must(t, a.Start())
	c.check(7)
	if log := a.LogTail(1 << 20); strings.Contains(log, "is a copy") {
		t.Errorf("an unchanged data directory was mistaken for an outdated copy:\n%s", log)
	}
}

func TestAnyNodeServesCurrentState(t *testing.T) {
	t.Parallel()
	a, b, c := three(t, "--delete-grace", "1s", harness.NoJournal)
	a.fill(0, 7)
	t.Run("keys and policies take effect at once", func(t *testing.T) {
		for i := range 5 {
			user := b.target()
			user.Access = fmt.Sprint("AKIAANOTHERUSER0000", i)
			a.cli("admin", "user", "create", "ann", "--access-key", user.Access, "--secret-key", user.Secret)
			read := func(code string) {
				t.Helper()
				if r := do(t, user, wire.Request{Method: "GET", Path: "/data/0"}); r.Code() != code {
					t.Fatalf("status %d, %q; want %q", r.Status, r.Code(), code)
				}
			}
			read("AccessDenied")
			c.want(204, wire.Request{Method: "PUT", Path: "/data", Query: "policy=", Body: []byte(
				`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::data/*"}]}`)})
			read("")
			a.want(204, wire.Request{Method: "DELETE", Path: "/data", Query: "policy="})
			read("AccessDenied")
			c.cli("admin", "user", "delete", "ann")
			read("InvalidAccessKeyId")
		}
	})
	t.Run("a bucket is created and deleted through all nodes at once", func(t *testing.T) {
		var all sync.WaitGroup
		for _, m := range []*node{a, b, c} {
			all.Go(func() {
				status := func(method, path string) int {
					return do(t, m.target(), wire.Request{Method: method, Path: path}).Status
				}
				for own, i := "/race/"+m.name, 0; i < 30; i++ {
					status("PUT", "/race")
					if status("PUT", own) == 200 && status("GET", own) != 200 {
						t.Error("an object has vanished with its bucket")
					}
					status("DELETE", own)
					status("DELETE", "/race")
				}
			})
		}
		all.Wait()
		a.want(200, wire.Request{Method: "PUT", Path: "/race"})
		b.want(200, wire.Request{Method: "PUT", Path: "/race/last"})
	})
	t.Run("a partitioned node refuses requests", func(t *testing.T) {
		a.dropPacketsFrom(b, c)
		b.fill(7, 14)
		if r, err := a.target().Do(&wire.Request{Method: "GET", Path: "/data/7"}); err != nil ||
			r.Code() != "ServiceUnavailable" {
			t.Errorf("GET: %v, %v; want ServiceUnavailable", r, err)
		}
		r := testutil.MustGet(http.Get(a.Admin + "/readyz"))(t)
		r.Body.Close()
		if r.StatusCode != 503 || !strings.Contains(a.cli("cluster", "status"), "serves no requests") {
			t.Errorf("/readyz says %s, and status %s", r.Status, a.cli("cluster", "status"))
		}
		a.dropPacketsFrom()
		a.check(14)
	})
	t.Run("also at a new address", func(t *testing.T) {
		testutil.Must(t, c.Stop(t.Context()))
		testutil.Must(t, c.serve("--cluster-address", c.ip+":9102"))
		c.check(14)
	})
	t.Run("copies are completed and collected everywhere", func(t *testing.T) {
		each := func(blobs int64) {
			_, err := b.ClusterWhen(waitTimeout, func(s harness.Cluster) bool {
				return s.Nodes[0].Blobs >= blobs && s.Nodes[0].Blobs <= 10*blobs &&
					s.Nodes[1].Blobs == s.Nodes[0].Blobs && s.Nodes[2].Blobs == s.Nodes[0].Blobs
			})
			testutil.Must(t, err)
		}
		each(6) // a retried request may have left more blobs
		for n := range 14 {
			c.want(204, wire.Request{Method: "DELETE", Path: fmt.Sprint("/data/", n)})
		}
		_, err := b.ClusterWhen(waitTimeout, func(s harness.Cluster) bool {
			return max(s.Nodes[0].Blobs, s.Nodes[1].Blobs, s.Nodes[2].Blobs) < 3
		})
		testutil.Must(t, err)
	})
}

func (m *node) aws(args ...string) string {
	env := append(m.AWSEnv(), "AWS_MAX_ATTEMPTS=10")
	return strings.TrimSpace(harness.Run(m.t, harness.Command{
		Path: harness.Tool(m.t, "aws1"), Env: env, Args: args, Timeout: time.Hour,
	}))
}

// The AWS CLI uploads files through one node and downloads them through another, while the third node is killed and
// restarted. An instance that was launched through a node without a hypervisor keeps running.
func TestCLISyncSurvivesANodeKill(t *testing.T) {
	a := alone(t, "--hypervisor", "test")
	b, c := a.add(), a.add()
	in, out := t.TempDir(), t.TempDir()
	for n := range *files {
		content := body(n)
		if n%10 != 0 {
			content = content[:min(len(content), 5000)]
		}
		testutil.Must(t, os.WriteFile(fmt.Sprint(in, "/", n), content, 0o600))
	}
	testutil.Must(t, os.WriteFile(in+"/disk.raw", make([]byte, 20<<20), 0o600))
	a.settle()
	image := strings.TrimSpace(c.cli("image", "import", in+"/disk.raw", "--name", "empty"))
	id := b.aws("ec2", "run-instances", "--image-id", image, "--instance-type", "t3.nano", "--query",
		"Instances[0].InstanceId", "--output", "text")
	a.fill(0, 0)
	synced, kills := make(chan struct{}), 0
	defer func() { <-synced }()
	go func() {
		defer close(synced)
		a.aws("s3", "sync", "--only-show-errors", in, "s3://data")
		b.aws("s3", "sync", "--only-show-errors", "s3://data", out)
	}()
	for running := true; running; kills++ {
		select {
		case <-synced:
			running = false
		case <-time.After(time.Duration(1+4*kills) * time.Second):
		}
		c.Kill()
		time.Sleep(time.Second)
		testutil.Must(t, c.Start())
	}
	harness.SameTrees(t, in, out)
	c.aws("ec2", "wait", "instance-running", "--instance-ids", id)
	c.aws("ec2", "get-console-output", "--instance-id", id)
	t.Logf("%d files, %d kills", *files, kills)
}

// The node that is backed up stores no object bodies, another node is unreachable, and objects are being replaced.
func TestBackupOfOneNodeRestoresTheCluster(t *testing.T) {
	t.Setenv("AUREOLE_BACKUP_PASSPHRASE", "correct horse battery")
	a, b, c := three(t, "--default-encryption", "AES256", "--delete-grace", "1s")
	d := a.add()
	testutil.EventuallySucceeds(t, "drain", func() error { _, err := d.CLI("cluster", "drain", d.name); return err })
	d.settle()
	a.fill(0, 21)
	c.Kill()
	place := t.TempDir() + "/backup"
	b.fillDuring(21, func() {
		testutil.EventuallySucceeds(t, "backup", func() error { // a backup needs stable leaders for a moment
			out, err := d.CLI("backup", place)
			t.Log(out)
			if strings.Contains(out, "without the data") {
				t.FailNow()
			}
			return err
		})
	})
	testutil.EventuallySucceeds(t, "snapshots", func() error {
		if left, _ := filepath.Glob(a.disk + "/blobs/snapshots/*"); len(left) > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
	for _, m := range []*node{a, b, d} {
		m.Kill()
	}
	restored := newNode(t)
	sh(t, `"$AUREOLE_TEST_BINARY" restore "$1" --data "$2"`, place, restored.disk)
	testutil.Must(t, restored.serve())
	restored.check(21)
	restored.add().check(21)
}

// fillDuring writes the first n objects again and again while f runs.
func (m *node) fillDuring(n int, f func()) {
	var done atomic.Bool
	var writing sync.WaitGroup
	defer writing.Wait()
	defer done.Store(true)
	writing.Go(func() {
		for ; !done.Load(); time.Sleep(100 * time.Millisecond) {
			m.fill(1, n)
		}
	})
	f()
}
