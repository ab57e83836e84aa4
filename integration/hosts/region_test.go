//go:build system

package hosts_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	lease  = flag.Duration("hosts.lease", 15*time.Second, "--host-lease of the servers")
	stores = flag.Int("hosts.stores", 0,
		"nodes that have the store and no hypervisor; if there are any, the hosts are compute-only")
	relayAbove  = flag.String("hosts.relay-above", "256", "--relay-above of the servers; matters with -hosts.stores")
	waitTimeout = flag.Duration("hosts.timeout", 3*time.Minute, "how long a test waits for one condition")
)

// The tests are at clientIP on a bridge with the hosts. Public addresses are on that link too.
const bridge, clientIP, publicPool = "hosts", "10.99.0.1", "100.80.0.0/16"

// TestMain runs the tests again in new namespaces. When the tests end, the kernel kills all processes that they have
// started.
func TestMain(m *testing.M) {
	if os.Getenv("HOSTS_TEST_INSIDE") != "" {
		os.Exit(m.Run())
	}
	bin, err := harness.Build()
	if err == nil {
		err = runInside(bin)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func runInside(bin string) error {
	dir, err := os.MkdirTemp("", "h")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tiny, err := buildTiny(dir)
	if err != nil {
		return err
	}
	if testutil.Long {
		if out, err := exec.Command("sh", "nat-tools.sh", tiny).CombinedOutput(); err != nil {
			fmt.Printf("the test of a NAT instance will fail: nat-tools.sh: %v: %s\n", err, out)
		}
	}
	// The shell stays as the first process, which collects orphans.
	cmd := exec.Command("unshare",
		append([]string{"--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", fmt.Sprintf(`ip link set lo up
		ip link add %[1]s address 02:00:00:00:00:01 type bridge; ip address add %[2]s/24 dev %[1]s; ip link set %[1]s up
		ip route add %[3]s dev %[1]s; echo 0 >/proc/sys/net/ipv4/ip_forward; "$0" "$@"; exit`, bridge, clientIP,
			publicPool)}, os.Args...)...)
	cmd.Env = append(os.Environ(), "HOSTS_TEST_INSIDE="+dir, "HOSTS_TEST_TINY="+tiny, "AUREOLE_TEST_BINARY="+bin,
		"NO_PROXY=*")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}

// buildTiny returns the directory of the tiny image. If the image is not cached, building it needs the network outside
// the namespace.
func buildTiny(dir string) (string, error) {
	cache, err := testutil.Cache()
	if err != nil {
		return "", err
	}
	s, err := harness.New(harness.Options{Dir: filepath.Join(dir, "builder"), StartWait: *waitTimeout})
	if err != nil {
		return "", err
	}
	defer s.Kill()
	if _, err := s.CLI("image", "tiny", "--force", "--dir", filepath.Join(cache, "tiny")); err != nil {
		return "", err
	}
	out, err := (&host{Server: s}).client().DescribeImages(context.Background(), &ec2.DescribeImagesInput{})
	if err != nil {
		return "", err
	}
	return filepath.Join(cache, "tiny", strings.TrimPrefix(*out.Images[0].Name, "aureole-")), nil
}

func importTiny(s *harness.Server) (string, error) {
	dir := os.Getenv("HOSTS_TEST_TINY")
	out, err := s.CLI("image", "import", dir+"/disk.raw", "--kernel", dir+"/vmlinuz", "--initrd", dir+"/initrd",
		"--cmdline", "console=ttyS0 quiet no_timer_check maxcpus=1 net.ifnames=0 "+harness.QuickBoot)
	return strings.TrimSpace(out), err
}

// eventually is testutil.EventuallySucceeds with the timeout of -hosts.timeout.
func eventually(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := testutil.Poll(*waitTimeout, try); err != nil {
		t.Fatalf("waited %v for %q: %v", *waitTimeout, what, err)
	}
}

// region is a cluster whose nodes are hosts.
type region struct {
	hosts  []*host
	stores []*host     // see -hosts.stores
	ec2    *ec2.Client // a client of a node that is alive
	image  string
	key    ssh.Signer // of the key pair "test"
	group  string     // admits ssh and HTTP, in the default VPC
}

// host is a simulated host that runs a server.
type host struct {
	*harness.Server
	region            *region
	id, name, ip, dir string
	off, cut, hung    bool // without power; partitioned from the other hosts; server suspended
}

var (
	sharedRegion *region
	hostCount    atomic.Int32
)

// shared returns three hosts with real guests, which the tests use one after the other. At the end of a test all
// instances are terminated, and nothing may be left on any host.
func shared(t testing.TB) *region {
	if sharedRegion == nil {
		r := new(region)
		r.start(t, 3, "libvirt")
		sharedRegion = r
	}
	r := sharedRegion
	t.Cleanup(func() {
		if t.Failed() {
			sharedRegion = nil
			r.end(t)
		}
	})
	t.Cleanup(func() { r.clean(t) })
	return r
}

// newRegion is like shared, for one test and with further flags of the servers.
func newRegion(t testing.TB, hosts int, hypervisor string, args ...string) *region {
	r := new(region)
	t.Cleanup(func() { r.end(t) })
	r.start(t, hosts, hypervisor, args...)
	t.Cleanup(func() { r.clean(t) })
	return r
}

func (r *region) start(t testing.TB, hosts int, hypervisor string, args ...string) {
	if len(r.stores) == 0 {
		r.addStores(t, *stores, args...)
	}
	for range hosts {
		r.add(t, hypervisor, args...)
	}
	r.settle(t)
	r.prepare(t)
}

// prepare creates the resources that launches need.
func (r *region) prepare(t testing.TB) {
	var err error
	r.image, err = importTiny(slices.Concat(r.stores, r.hosts)[0].Server) // a compute-only node cannot
	testutil.Must(t, err)
	r.allowSSH(t)
	// The tests ask for each mirror that they need, and cover volumes without one too.
	testutil.MustGet(slices.Concat(r.stores, r.hosts)[0].CLI("admin", "volume", "map", "default", "local"))(t)
}

// addStores starts nodes that run no instances. Hosts that are added later are compute-only.
func (r *region) addStores(t testing.TB, n int, args ...string) {
	for range n {
		r.stores = append(r.stores, r.join(t, "off", args...))
	}
}

// add starts one more host.
func (r *region) add(t testing.TB, hypervisor string, args ...string) *host {
	if len(r.stores) > 0 {
		args = append([]string{"--compute-only"}, args...)
	}
	h := r.join(t, hypervisor, args...)
	r.hosts = append(r.hosts, h)
	r.ec2 = r.alive().client()
	return h
}

func (r *region) join(t testing.TB, hypervisor string, args ...string) *host {
	args = append([]string{"--host-lease", lease.String(), "--election-timeout", "1s", "--relay-above", *relayAbove},
		args...)
	if len(r.hosts)+len(r.stores) > 0 {
		inviter := r.alive()
		if at := slices.IndexFunc(r.stores, (*host).alive); at >= 0 { // compute-only nodes make no tokens
			inviter = r.stores[at]
		}
		token := testutil.MustGet(inviter.Token())(t)
		args = append(args, "--join", token)
	}
	return r.serve(t, hypervisor, args...)
}

// serve starts a server on a new host.
func (r *region) serve(t testing.TB, hypervisor string, args ...string) *host {
	n := hostCount.Add(1)
	h := &host{region: r, name: fmt.Sprint("host", n), ip: fmt.Sprint("10.99.0.", 10+n)}
	h.dir = filepath.Join(os.Getenv("HOSTS_TEST_INSIDE"), h.name)
	h.makeDisk(t)
	h.powerOn(t)
	h.syncDisk(t)
	if args = append([]string{"--hypervisor", hypervisor, "--guest-reach", clientIP + "/32"},
		args...); !slices.Contains(args, "--public-addresses") {
		args = append(args, "--public-addresses", publicPool)
	}
	var err error
	h.Server, err = harness.New(harness.Options{
		Dir: h.dir, IP: h.ip, StartWait: *waitTimeout, Launcher: h.command().Args, Args: args,
	})
	testutil.Must(t, err)
	return h
}

func (r *region) end(t testing.TB) {
	for _, h := range slices.Concat(r.hosts, r.stores) {
		if t.Failed() {
			t.Logf("end of the log of %s (%s):\n%s", h.name, h.id, h.LogTail(16<<10))
		}
		output(t, h.script("off"))
		h.Kill()
		h.removeDisk(t)
	}
}

func (h *host) client() *ec2.Client {
	return ec2.New(ec2.Options{Region: h.Region, BaseEndpoint: aws.String(h.Endpoint), RetryMaxAttempts: 8,
		Credentials: credentials.NewStaticCredentialsProvider(h.AccessKey, h.SecretKey, "")})
}

func (h *host) script(verb string, args ...string) *exec.Cmd {
	return exec.Command("sh", append([]string{"../../cmd/aureole/host.sh", verb, h.dir}, args...)...)
}

// command returns a command that runs on the host.
func (h *host) command(args ...string) *exec.Cmd { return h.script("run", args...) }

// run runs a command on the host and returns its output.
func (h *host) run(t testing.TB, args ...string) string {
	t.Helper()
	return output(t, h.command(args...))
}

func output(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("the command %v failed: %v: %s", cmd.Args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (h *host) powerOn(t testing.TB) {
	output(t, h.script("on", bridge, h.name, h.ip+"/24", clientIP))
	h.off = false
}

// kill kills the server. Its guests and libvirtd stay.
func (h *host) kill(testing.TB) {
	h.Kill()
	h.region.ec2 = h.region.alive().client()
}

// powerCut kills all processes of the host, and removes its network. With -hosts.disks the host loses what it has not
// synced.
func (h *host) powerCut(t testing.TB) {
	h.halt(t)
	h.dropUnsynced(t)
}

// halt is the first half of powerCut.
func (h *host) halt(t testing.TB) {
	output(t, h.script("off"))
	h.off, h.cut = true, false
	h.kill(t)
}

// partition drops all packets between the host and the others. The tests still reach it, and its guests.
func (h *host) partition(t testing.TB) {
	h.run(t, "nft", `table ip cut {
		chain in { type filter hook prerouting priority -400; iifname eth0 ip saddr 10.99.0.2-10.99.0.254 drop; }
		chain out { type filter hook postrouting priority 400; oifname eth0 ip daddr 10.99.0.2-10.99.0.254 drop; }
	}`)
	h.cut = true
	h.region.ec2 = h.region.alive().client()
}

// revive undoes any fault, and waits until the host is up.
func (h *host) revive(t testing.TB) {
	t.Helper()
	if h.off {
		h.powerOn(t)
	}
	if h.cut {
		h.run(t, "nft", "delete table ip cut")
		h.cut = false
	}
	if h.hung {
		testutil.Must(t, h.Signal(syscall.SIGCONT))
		h.hung = false
	}
	if !h.Running() {
		testutil.Must(t, h.Start())
	}
	h.region.settle(t)
}

func (h *host) alive() bool { return h.Running() && !h.cut && !h.hung }

func (r *region) alive() *host {
	all := slices.Concat(r.hosts, r.stores)
	return all[max(0, slices.IndexFunc(all, (*host).alive))]
}

// cluster runs "aureole cluster" on a node that is alive, and retries if the command fails.
func (r *region) cluster(t testing.TB, args ...string) (out string) {
	t.Helper()
	eventually(t, "aureole cluster", func() (err error) {
		node := r.alive()
		if at := slices.IndexFunc(r.stores, (*host).alive); at >= 0 { // compute-only nodes change nothing
			node = r.stores[at]
		}
		out, err = node.CLI(append([]string{"cluster"}, args...)...)
		return err
	})
	return out
}

// hostStatus is a host in "aureole cluster status --json".
type hostStatus struct {
	ID, Name, Address, State    string
	Cordoned                    bool
	UsedVCPUs, UsedMiB, Volumes int
	Instances                   []instanceStatus
}

type instanceStatus struct{ ID, State, RecoversOn, MovesTo, MoveError string }

// status returns the hosts by their names.
func (r *region) status(t testing.TB) map[string]hostStatus {
	t.Helper()
	all := map[string]hostStatus{}
	eventually(t, "status of the hosts", func() error {
		var s struct {
			Problem string
			Hosts   []hostStatus
			Members []struct {
				Name string
				Host bool
			}
		}
		testutil.Must(t, json.Unmarshal([]byte(r.cluster(t, "status", "--json")), &s))
		if s.Problem != "" {
			return errors.New(s.Problem)
		}
		for _, m := range s.Members {
			if m.Host {
				all[m.Name] = hostStatus{State: "not registered"}
			}
		}
		for _, h := range s.Hosts {
			all[h.Name] = h
		}
		return nil
	})
	return all
}

// settle waits until the live hosts are up. If all hosts are alive, it also waits until the cluster tolerates the
// failure of any one.
func (r *region) settle(t testing.TB) {
	t.Helper()
	eventually(t, "hosts come up", func() error {
		status := r.status(t)
		for _, h := range r.hosts {
			s, ok := status[h.name]
			if ok && h.alive() && (s.State != "up" || s.Address != h.ip) {
				return fmt.Errorf("the status of %s is %+v, want it up at its own address", h.name, s)
			}
			h.id = s.ID
		}
		return nil
	})
	if !slices.ContainsFunc(r.hosts, func(h *host) bool { return !h.alive() }) {
		testutil.MustGet(r.alive().ClusterWhen(*waitTimeout, harness.Cluster.Settled))(t)
	}
}

// find returns the host of an instance, and the status that the host reports for the instance.
func (r *region) find(t testing.TB, id string) (on *host, i instanceStatus) {
	t.Helper()
	eventually(t, "host of "+id, func() error {
		status := r.status(t)
		for _, on = range r.hosts {
			for _, i = range status[on.name].Instances {
				if i.ID == id {
					return nil
				}
			}
		}
		return errors.New("none has it")
	})
	return on, i
}

func (r *region) hostOf(t testing.TB, id string) *host {
	t.Helper()
	h, _ := r.find(t, id)
	return h
}
