//go:build system

package years

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const waitTimeout = 4 * time.Minute

// TestMain runs the tests again in new namespaces, so that no mount outlasts them.
func TestMain(m *testing.M) {
	const inside = "YEARS_TEST_INSIDE"
	if os.Getenv(inside) != "" {
		os.Exit(m.Run())
	}
	bin, err := harness.Build()
	if err == nil {
		cmd := exec.Command("sh", append([]string{"-ec", `ip link set lo up; exec "$0" "$@"`}, os.Args...)...)
		cmd.Env = append(os.Environ(), inside+"=1", "AUREOLE_TEST_BINARY="+bin, "NO_PROXY=*")
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
		}
		err = cmd.Run()
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// node is a server whose data directories are file systems of their own.
type node struct {
	*harness.Server
	t    testing.TB
	name string
	dir  string
	skew atomic.Int64 // seconds by which its clock is wrong; see harness.UseShiftedClocks
}

// region starts a single server or a cluster, with the bucket "data". mount makes each of the disks.
func region(t testing.TB, nodes, disks int, mount func(dir string), args ...string) (all []*node) {
	for i := range nodes {
		n := &node{t: t, name: fmt.Sprint("n", i+1), dir: t.TempDir()}
		for d := range disks {
			mount(fmt.Sprint(n.dir, "/data", d+1))
		}
		n.setClock(0)
		o := harness.Options{
			Dir: n.dir, Devices: disks, Standalone: true, StartWait: waitTimeout,
			Env:  []string{"TEST_CLOCK=" + n.dir + "/clock"},
			Args: append([]string{"--hypervisor", "off", "--node-name", n.name}, args...),
		}
		if nodes > 1 {
			o.Env = append(o.Env, "AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0")
		}
		if i > 0 {
			o.Env = append(o.Env, "AUREOLE_JOIN="+testutil.MustGet(all[0].Token())(t))
		}
		n.Server = harness.Start(t, o)
		all = append(all, n)
	}
	if nodes > 1 {
		testutil.MustGet(all[0].ClusterWhen(waitTimeout, harness.Cluster.Settled))(t)
	}
	testutil.MustGet(all[0].do(&wire.Request{Method: "PUT", Path: "/data"}))(t)
	return all
}

func (n *node) setClock(skew time.Duration) {
	n.skew.Store(int64(skew.Seconds()))
	f := testutil.MustGet(os.OpenFile(n.dir+"/clock", os.O_CREATE|os.O_WRONLY, 0o600))(n.t)
	defer f.Close()
	testutil.Must(n.t, binary.Write(f, binary.LittleEndian, [2]int64{n.skew.Load()}))
}

// do sends a request once. A response that is no success is returned with an error.
func (n *node) do(r *wire.Request) (*wire.Reply, error) {
	r.SHA256 = "UNSIGNED-PAYLOAD"
	reply, err := n.Target().DoLarge(r)
	if err == nil && reply.Status >= 300 {
		err = fmt.Errorf("%s %s: %d %s", r.Method, r.Path, reply.Status, reply.Body)
	}
	return reply, err
}

// body returns the content of object number i.
func body(i, size int) []byte {
	piece := make([]byte, min(size, 65_521))
	_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8), byte(i >> 16)}).Read(piece)
	return bytes.Repeat(piece, size/len(piece)+1)[:size]
}

func (n *node) put(i, size int) error {
	_, err := n.do(&wire.Request{Method: "PUT", Path: fmt.Sprint("/data/", i), Body: body(i, size)})
	return err
}

func (n *node) delete(i int) {
	n.t.Helper()
	testutil.MustGet(n.do(&wire.Request{Method: "DELETE", Path: fmt.Sprint("/data/", i)}))(n.t)
}

func (n *node) check(i, size int) {
	n.t.Helper()
	r := testutil.MustGet(n.do(&wire.Request{Method: "GET", Path: fmt.Sprint("/data/", i)}))(n.t)
	if !bytes.Equal(r.Body, body(i, size)) {
		n.t.Fatalf("object %d has other bytes than were written", i)
	}
}

func (n *node) cli(args ...string) string {
	n.t.Helper()
	return testutil.MustGet(n.CLI(args...))(n.t)
}

type problem struct{ Kind, What, Fix string }

// status is what "aureole status --json" prints.
type status struct {
	Attention  []problem
	Redundancy struct {
		Code      string
		Tolerates *int
	}
	Capacity struct{ UsableBytes, UsedBytes, ReclaimableBytes, FreeBytes int64 }
	Devices  []struct {
		ID                          int
		Path, State, Health         string
		Bytes, DiskBytes, FreeBytes int64
		Verified                    time.Time
	}
}

func (s status) names(text string) bool {
	return slices.ContainsFunc(s.Attention, func(p problem) bool { return strings.Contains(p.What, text) })
}

func (s status) calm() bool { return len(s.Attention) == 0 }

func (n *node) status() (s status, err error) {
	out, err := n.Command("status", "--json").Output()
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(out, &s)
}

// await waits until the status satisfies ok.
func (n *node) await(what string, ok func(status) bool) status {
	n.t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(300 * time.Millisecond) {
		s, err := n.status()
		if err == nil && ok(s) {
			return s
		}
		if time.Now().After(end) {
			n.t.Fatalf("waiting for %s: the status is %+v, %v", what, s, err)
		}
	}
}
