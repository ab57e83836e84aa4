// Package cephtest runs a real Ceph cluster for a test, by cmd/aureole/ceph.sh. It needs the packages of
// "integration/setup.sh ceph", and no block device.
package cephtest

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The pool of every cluster, and the user with the capabilities that Aureole needs.
const Pool, User = "volumes", "aureole"

// Cluster has the monitor mon.a, and the OSDs osd.0 and so on. Its pool has up to three replicas.
type Cluster struct {
	Monitor      string // HOST:PORT
	Key, KeyFile string // of User

	script, dir string
}

// Start starts a cluster on an IPv4 address of this machine. The cluster is removed after the test.
func Start(t testing.TB, address string, osds int) *Cluster {
	t.Helper()
	module := strings.TrimSpace(string(testutil.MustGet(exec.Command("go", "env", "GOMOD").Output())(t)))
	free := testutil.MustGet(net.Listen("tcp", address+":0"))(t)
	testutil.Must(t, free.Close())
	dir := t.TempDir()
	c := &Cluster{Monitor: free.Addr().String(), KeyFile: filepath.Join(dir, "key"), dir: dir,
		script: filepath.Join(filepath.Dir(module), "cmd/aureole/ceph.sh")}
	t.Cleanup(func() { c.Run(t, "down") })
	c.Run(t, "up", c.Monitor, strconv.Itoa(osds))
	c.Key = strings.TrimSpace(string(testutil.MustGet(os.ReadFile(c.KeyFile))(t)))
	return c
}

// AddCommand returns the arguments of the aureole command that registers the pool under a name.
func (c *Cluster) AddCommand(name string) []string {
	return []string{"admin", "ceph", "add", name, "--monitors", c.Monitor, "--pool", Pool, "--key-file", c.KeyFile}
}

// Try runs a command of ceph.sh, such as "off", "osd.1" or "rbd", "ls", Pool. It returns the standard output without
// surrounding space.
func (c *Cluster) Try(command ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{c.script, c.dir}, command...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("ceph.sh %q: %w: %s", command, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// Run is Try for a command that must succeed.
func (c *Cluster) Run(t testing.TB, command ...string) string {
	t.Helper()
	return testutil.MustGet(c.Try(command...))(t)
}
