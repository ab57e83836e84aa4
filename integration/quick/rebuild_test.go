package quick

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const sseHeader = "x-amz-server-side-encryption"

// putEveryKind writes an object of each kind under a prefix of the bucket "files", and returns their data by path.
func (c *client) putEveryKind(prefix string, seed uint64) map[string]string {
	objects := make(map[string]string)
	create := func(name string, size int) (path, body string) {
		path = "/files/" + prefix + name
		objects[path] = string(harness.Bytes(seed+uint64(len(objects)), size))
		return path, objects[path]
	}
	for _, method := range []string{"", "AES256", "aws:kms", "aws:kms:dsse"} {
		for _, size := range []int{50, 5000, 600_000} {
			path, body := create(fmt.Sprint(len(method), "-", size), size)
			call := s3("PUT", path, body)
			if method != "" {
				call = call.With(sseHeader, method)
			}
			c.must(call)
		}
	}
	path, body := create("multipart", 100_000)
	upload := path + "?uploadId=" + c.must(s3("POST", path+"?uploads", "").With(sseHeader, "AES256")).Text("UploadId")
	c.must(s3("PUT", upload+"&partNumber=1", body))
	c.must(post("s3", upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part>"+
		"</CompleteMultipartUpload>", c.must(s3("GET", upload, "")).Text("ETag")))
	path, body = create("copy", 100_000)
	c.must(s3("PUT", path+"/source", body))
	c.must(s3("PUT", path, "").With("x-amz-copy-source", path+"/source"))
	c.must(s3("DELETE", path+"/source", ""))
	return objects
}

// writeUntilStopped writes small objects in the background. The returned function waits until a write fails, and
// returns when each earlier path was acknowledged.
func (c *client) writeUntilStopped() func() map[string]time.Time {
	var writing sync.WaitGroup
	acknowledged := make(map[string]time.Time)
	writing.Go(func() {
		for n := 0; c.t.Context().Err() == nil; n++ {
			path := fmt.Sprint("/files/load/", n)
			if _, err := c.Do(s3("PUT", path, path)); err != nil {
				return
			}
			acknowledged[path] = time.Now()
			time.Sleep(time.Second / 2)
		}
	})
	return func() map[string]time.Time { writing.Wait(); return acknowledged }
}

func TestMetadataIsRebuiltFromTheDataDisks(t *testing.T) {
	t.Parallel()
	flags := []string{"--orphan-grace", "1s", "--delete-grace", "20s"}
	threeDisks := func(t *testing.T, cloud *cloudtest.Cloud, more ...string) []*cloudtest.Node {
		n := cloud.NewNode(append(more, flags...)...)
		n.Data = []string{cloud.TempDir(), cloud.TempDir(), cloud.TempDir()}
		testutil.Must(t, n.Start())
		return []*cloudtest.Node{n}
	}
	for name, test := range map[string]func(*testing.T, *cloudtest.Cloud){
		"one disk":    func(t *testing.T, c *cloudtest.Cloud) { testRebuild(t, []*cloudtest.Node{c.Start(flags...)}) },
		"three disks": func(t *testing.T, c *cloudtest.Cloud) { testRebuild(t, threeDisks(t, c)) },
		"three nodes": func(t *testing.T, c *cloudtest.Cloud) { testRebuild(t, c.StartCluster(3, flags...)) },
		"metadata disk": func(t *testing.T, c *cloudtest.Cloud) {
			disk := c.TempDir()
			testRebuild(t, threeDisks(t, c, "--store-dir", disk), filepath.Join(disk, "*"))
		},
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); cloudtest.Run(t, test) })
	}
}

// testRebuild deletes all replicas of the metadata store under load, and the files that match lost.
func testRebuild(t *testing.T, nodes []*cloudtest.Node, lost ...string) {
	first, c := nodes[0], newClient(t, nodes[0])
	c.must(s3("PUT", "/files", ""))
	awaitLoad := newClient(t, first).writeUntilStopped()
	time.Sleep(20 * time.Second) // past the first checkpoint
	old, alice := c.putEveryKind("old/", 0), c.createUser(allow("s3:GetObject", ""))
	c.must(s3("PUT", "/versioned", ""))
	c.must(s3("PUT", "/versioned?versioning",
		"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	c.must(s3("PUT", "/versioned/hidden", ""))
	c.must(deleteObjects("versioned", "<Object><Key>hidden</Key></Object><Object><Key>absent</Key></Object>"))
	time.Sleep(32 * time.Second)
	recent, failure := c.putEveryKind("recent/", 100), time.Now()
	rebuild := []string{"rebuild"}
	for _, n := range nodes {
		testutil.Must(t, n.Abort())
		rebuild = append(rebuild, n.Data...)
	}
	load := awaitLoad()
	if out, err := first.CLI(rebuild...); err == nil || !strings.Contains(out, "intact") {
		t.Fatalf("the rebuild of an intact store returned %v: %s", err, out)
	}
	for _, dir := range rebuild[1:] {
		lost = append(lost, filepath.Join(dir, "store"), filepath.Join(dir, "store-log"))
	}
	for _, pattern := range lost {
		for _, path := range testutil.MustGet(filepath.Glob(pattern))(t) {
			testutil.Must(t, os.RemoveAll(path))
		}
	}

	_, report, _ := strings.Cut(first.MustCLI(rebuild...), "Changes after ")
	reported := testutil.MustGet(time.Parse(time.RFC3339, strings.Fields(report)[0]))(t)
	if failure.Sub(reported) > 20*time.Second {
		t.Errorf("the recovery point is %v before the failure", failure.Sub(reported))
	}
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		testutil.Must(t, n.WaitReady())
	}
	for path, acknowledged := range load {
		if acknowledged.Before(reported) {
			old[path] = path
		}
	}
	for path, body := range old {
		newClient(t, nodes[len(nodes)-1]).wantBody(s3("GET", path, ""), body)
	}
	newClient(t, first).want(s3("GET", "/versioned", ""), "Key")
	newClient(t, first).want(s3("GET", "/versioned?versions", ""), "Key", "absent", "hidden", "hidden")
	alice.must(s3("GET", "/files/old/copy", ""))
	alice.wantError(s3("PUT", "/files/denied", ""), "AccessDenied")
	wantUnconfirmed(t, first, "a rebuild", true)
	newClient(t, first).wantSalvaged(recent)
}

// wantSalvaged checks that garbage collection spares the large ones among some lost objects.
func (c *client) wantSalvaged(lost map[string]string) {
	c.want(s3("GET", "/files?prefix=recent", ""), "Key")
	c.node.MustCLI("admin", "confirm-original")
	c.must(s3("PUT", "/found", ""))
	for range 2 {
		time.Sleep(30 * time.Second)
		c.node.MustCLI("admin", "gc")
	}
	for range 2 {
		c.node.MustCLI("admin", "salvage", "found")
	}
	for path, body := range lost {
		if len(body) > 16<<10 {
			key := c.must(s3("GET", "/found?prefix="+url.QueryEscape(path[1:]+"/"), "")).Text("Key")
			c.wantBody(s3("GET", "/found/"+key, ""), body)
		}
	}
	if keys := c.must(s3("GET", "/found", "")).Texts("Key"); len(keys) != 6 {
		c.t.Errorf("salvaged %q, want 6 objects", keys)
	}
}

func TestNodeReportsCommitsThatTheClusterHasLost(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		nodes := cloud.StartCluster(3)
		a, b, c := nodes[0], nodes[1], nodes[2]
		put := func(n *cloudtest.Node, key string) {
			for range 25 {
				newClient(t, n).must(s3("PUT", "/files/"+key, key))
			}
		}
		newClient(t, a).must(s3("PUT", "/files", ""))
		testutil.Must(t, errors.Join(b.Stop(), c.Stop()))
		snapshot := copyFiles(t, cloud, c.Data[0])
		testutil.Must(t, os.Remove(filepath.Join(snapshot, "original"))) // a disk snapshot is not recognized as a copy
		testutil.Must(t, c.Start())
		put(a, "lost")
		testutil.Must(t, errors.Join(a.Stop(), c.Stop(), os.RemoveAll(c.Data[0]), os.Rename(snapshot, c.Data[0])))
		b.Launch()
		testutil.Must(t, errors.Join(c.Start(), b.WaitReady()))
		put(b, "kept")
		put(c, "kept")

		err := a.Start()
		time.Sleep(15 * time.Second)
		if err = errors.Join(err, a.Stop()); !strings.Contains(fmt.Sprint(err), "was set aside") {
			testutil.Must(t, err)
		}
		testutil.Must(t, a.Start()) // as "aureole serve" does
		newClient(t, a).want(s3("GET", "/files", ""), "Key", "kept")
		if status := fmt.Sprint(a.CLI("status")); !strings.Contains(status, "acknowledged writes were lost") {
			t.Errorf("the status does not report the loss:\n%s", status)
		}
	})
}
