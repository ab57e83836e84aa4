//go:build system

package cluster

import (
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const waitTimeout = 3 * time.Minute

// TestMain runs the tests again in new namespaces, with a bridge for the nodes.
func TestMain(m *testing.M) {
	const inside = "CLUSTER_TEST_INSIDE"
	if os.Getenv(inside) != "" {
		os.Exit(m.Run())
	}
	bin, err := harness.Build()
	if err == nil {
		cmd := exec.Command("sh",
			append([]string{"-ec", `mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip link set lo up
			ip link add nodes address 02:00:00:00:00:01 type bridge; ip address add 10.9.0.1/16 dev nodes; ip link set nodes up
			exec "$0" "$@"`}, os.Args...)...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1", "AUREOLE_TEST_BINARY="+bin, "NO_PROXY=*"),
			os.Stdout, os.Stderr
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

var nodeCount atomic.Int32

// node is a server with its own network namespace and file system.
type node struct {
	*harness.Server
	t              testing.TB
	name, ip, disk string
	opts           harness.Options
	deaf           bool
	clocks         struct{ Wall, Monotonic int64 } // offsets in seconds; see harness.UseShiftedClocks
}

func sh(t testing.TB, script string, args ...string) {
	t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("the script %s with arguments %v failed: %v: %s", script, args, err, out)
	}
}

// newNode returns a node that is not started yet.
func newNode(t testing.TB, args ...string) *node {
	n, dir := nodeCount.Add(1), t.TempDir()
	m := &node{t: t, name: fmt.Sprint("m", n), ip: fmt.Sprintf("10.9.%d.%d", 1+n/200, 1+n%200), disk: dir + "/data1"}
	sh(t, `ip netns add $1; ip link add $1 type veth peer name eth0 netns $1; ip link set $1 master nodes up
		ip -n $1 address add $2/16 dev eth0; ip -n $1 link set eth0 up; ip -n $1 link set lo up
		mkdir "$3"; mount -t tmpfs -o size=16g none "$3"`, m.name, m.ip, m.disk)
	m.opts = harness.Options{
		Dir: dir, IP: m.ip, StartWait: waitTimeout, Launcher: []string{"nsenter", "--net=/run/netns/" + m.name},
		Args: append([]string{"--node-name", m.name}, args...), Env: []string{"TEST_CLOCK=" + dir + "/clock"},
	}
	m.setClocks()
	if *power {
		m.format()
	}
	t.Cleanup(func() {
		if m.Server != nil {
			m.Kill()
			if err := m.CheckLog(); err != nil {
				t.Error(err)
			}
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", m.name, m.LogTail(3<<10))
			}
		}
		sh(t, `while mountpoint -q "$1"; do umount -l "$1"; done; ip netns delete $2`, m.disk, m.name)
	})
	return m
}

// serve starts the server, with further arguments.
func (m *node) serve(args ...string) error {
	opts := m.opts
	opts.Args = slices.Concat(opts.Args, args)
	s, err := harness.New(opts)
	if err == nil {
		m.Server = s
	}
	return err
}

func (m *node) token() string {
	token := testutil.MustGet(m.Token())(m.t)
	return token
}

// add starts a new node in the cluster of m.
func (m *node) add(args ...string) *node {
	o := newNode(m.t, args...)
	testutil.Must(m.t, o.serve("--join", m.token()))
	return o
}

func alone(t testing.TB, args ...string) *node {
	m := newNode(t, args...)
	testutil.Must(t, m.serve())
	return m
}

func three(t testing.TB, args ...string) (a, b, c *node) {
	a = alone(t, args...)
	b, c = a.add(args...), a.add(args...)
	a.settle()
	return a, b, c
}

func (m *node) settle() harness.Cluster {
	m.t.Helper()
	c := testutil.MustGet(m.ClusterWhen(waitTimeout, harness.Cluster.Settled))(m.t)
	return c
}

func (m *node) cli(args ...string) string {
	m.t.Helper()
	out := testutil.MustGet(m.CLI(args...))(m.t)
	return out
}

// dropPacketsFrom makes m drop the packets from others, and no longer those of earlier calls. Clients still reach m.
func (m *node) dropPacketsFrom(others ...*node) {
	if !m.deaf && len(others) == 0 {
		return
	}
	m.deaf = len(others) > 0
	rules := ""
	for _, o := range others {
		rules += "ip saddr " + o.ip + " drop; "
	}
	sh(m.t, `nsenter --net=/run/netns/$1 nft "flush ruleset; table ip cut { chain in { type filter hook input priority 0; $2}; }"`, m.name, rules)
}

// do sends a request like an SDK: it retries after 503 or if there is no response.
func do(t testing.TB, to wire.Target, r wire.Request) (reply *wire.Reply) {
	t.Helper()
	testutil.EventuallySucceeds(t, r.Method+" "+r.Path, func() (err error) {
		again := r
		if reply, err = to.Do(&again); err == nil && reply.Status == 503 {
			return fmt.Errorf("503: %s", reply.Body)
		}
		return err
	})
	return reply
}

func (m *node) want(status int, r wire.Request) *wire.Reply {
	m.t.Helper()
	reply := do(m.t, m.target(), r)
	if reply.Status != status {
		m.t.Fatalf("%s %s?%s through %s: %d %.300s, want %d", r.Method, r.Path, r.Query, m.name, reply.Status,
			reply.Body, status)
	}
	return reply
}

func (m *node) target() wire.Target { return m.Target() }

// body returns the content of an object, whose size makes it inline in the store, a small blob, or a streamed blob.
func body(n int) []byte {
	return harness.Bytes(uint64(n), []int{100, 3000, 70_000, 40, 600_000, 900, 90_000}[n%7])
}

func (m *node) fill(from, to int) {
	m.t.Helper()
	if from == 0 {
		m.want(200, wire.Request{Method: "PUT", Path: "/data"})
	}
	for n := from; n < to; n++ {
		m.want(200, wire.Request{Method: "PUT", Path: fmt.Sprint("/data/", n), Body: body(n)})
	}
}

func (m *node) check(to int) {
	m.t.Helper()
	for n := range to {
		if got := m.want(200,
			wire.Request{Method: "GET", Path: fmt.Sprint("/data/", n)}); string(got.Body) != string(body(n)) {
			m.t.Fatalf("object %d differs through %s", n, m.name)
		}
	}
}

// setClocks writes m.clocks to the file that the server has mapped.
func (m *node) setClocks() {
	f := testutil.MustGet(os.OpenFile(m.opts.Dir+"/clock", os.O_WRONLY|os.O_CREATE, 0o600))(m.t)
	defer f.Close()
	testutil.Must(m.t, binary.Write(f, binary.NativeEndian, m.clocks))
}

var power = flag.Bool("faults.power", false, "give nodes ext4 on loop devices, and add power cuts to TestFaults")

// format mounts ext4 over the node's tmpfs, which holds the image of the file system.
func (m *node) format() {
	sh(m.t, `mkfs.ext4 -q -m 0 -N 4096 -J size=16 -E lazy_journal_init "$1/image" 4g`, m.disk)
	m.mount()
}

// mount mounts the image so that nothing but a sync commits the journal.
func (m *node) mount() {
	sh(m.t, `mount -t ext4 -o loop,commit=600,noauto_da_alloc "$1/image" "$1"; rm -rf "$1/lost+found"`, m.disk)
}
