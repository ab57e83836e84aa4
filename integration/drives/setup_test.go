//go:build system

package drives

import (
	"bytes"
	"fmt"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const (
	diskSize = 560 << 20
	calm     = "Nothing needs attention"
)

type server struct {
	*harness.Server
	t       *testing.T
	objects int
}

// start starts a server on n disks, for each of which it calls mount. Its bodies cannot be read without its keys.
func start(t *testing.T, n int, mount func(testing.TB, string, int64), args ...string) *server {
	dir := t.TempDir()
	for i := range n {
		mount(t, fmt.Sprint(dir, "/data", i+1), diskSize)
	}
	return &server{t: t, Server: harness.Start(t, harness.Options{
		Standalone: true, Dir: dir, Devices: n, Args: append(args, "--default-encryption", "AES256"),
	})}
}

// asNode returns the settings of a node that joins the cluster of first, or founds a cluster if first is nil.
func asNode(t *testing.T, name string, first *server) []string {
	args := []string{"--node-name", name, "--cluster-address", fmt.Sprint("127.0.0.1:",
		testutil.MustGet(testutil.FreePort())(t))}
	if first != nil {
		args = append(args, "--join", testutil.MustGet(first.Token())(t))
	}
	return args
}

func newDisk(t *testing.T) string {
	dir := t.TempDir()
	faultfs.Tmpfs(t, dir, diskSize)
	return dir
}

// mountEmpty mounts a disk where another was. The cleanup of that disk unmounts it, after the server has stopped.
func mountEmpty(t *testing.T, dir string) {
	testutil.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", diskSize)))
}

func unmount(t *testing.T, dir string) { testutil.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) }

func (s *server) cli(args ...string) string {
	s.t.Helper()
	return testutil.MustGet(s.CLI(args...))(s.t)
}

// await runs a command until its output matches.
func (s *server) await(pattern string, args ...string) {
	s.t.Helper()
	testutil.EventuallySucceeds(s.t, fmt.Sprint(args, " prints ", pattern), func() error {
		out, err := s.CLI(args...)
		if err == nil && !regexp.MustCompile("(?s)"+pattern).MatchString(out) {
			err = fmt.Errorf("it prints %s", out)
		}
		return err
	})
}

// settle waits until all data is in its place and survives a loss.
func (s *server) settle() {
	s.t.Helper()
	s.await("pending: 0 partitions to move, 0 replicas", "ring")
	s.await("tolerated: [12].*"+calm, "status")
}

// do sends a request once.
func (s *server) do(method, path string, body []byte) []byte {
	s.t.Helper()
	to := s.Target()
	r := testutil.MustGet(to.Do(&wire.Request{Method: method, Path: path, Body: body}))(s.t)
	if r.Status != 200 {
		s.t.Fatalf("%s %s: %d %.300s, want 200", method, path, r.Status, r.Body)
	}
	return r.Body
}

// body returns the content of an object, whose size puts it in the store, in replicas or in fragments.
func body(n int) []byte { return harness.Bytes(uint64(n), []int{9000, 70_000, 600_000}[n%3]) }

// put writes n more objects.
func (s *server) put(n int) {
	s.t.Helper()
	if s.objects == 0 {
		s.do("PUT", "/data", nil)
	}
	for end := s.objects + n; s.objects < end; s.objects++ {
		s.do("PUT", fmt.Sprint("/data/", s.objects), body(s.objects))
	}
}

func (s *server) check() {
	s.t.Helper()
	for n := range s.objects {
		if !bytes.Equal(s.do("GET", fmt.Sprint("/data/", n), nil), body(n)) {
			s.t.Fatalf("object %d differs from what was written", n)
		}
	}
}

// restart kills the server, calls meanwhile, starts the server and reads all objects.
func (s *server) restart(meanwhile func()) {
	s.t.Helper()
	s.Kill()
	meanwhile()
	testutil.Must(s.t, s.Start())
	s.check()
}
