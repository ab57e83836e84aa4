package regiontest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/rpc"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

var (
	election = flag.Duration("region.election", time.Second, "--election-timeout of all nodes")
	clients  = flag.Int("region.clients", 8, "calls in progress, and hosts that join at a time")
	pending  = flag.Int("region.pending", 1000, "instances that may be on their way when a client launches more")
	timeout  = flag.Duration("region.timeout", 3*time.Minute, "how long to wait for one condition")
)

// The shape of a region, in instances.
const perAccount, perHost, hostCapacity = 100, 200, 400

// mirrored are the parameters of RunInstances for a mirrored root volume.
const mirrored = "TagSpecification.1.ResourceType=volume&TagSpecification.1.Tag.1.Key=aureole:mirror&" +
	"TagSpecification.1.Tag.1.Value=true"

type region struct {
	t        testing.TB
	stores   []*harness.Server
	front    *harness.Server // serves the clients
	admin    *adminapi.Client
	racks    []rackClient // host n is in rack n modulo their number
	size     int          // in hosts
	hosts    []*host      // only those in this process
	accounts []*account
	image    string
	retries  atomic.Int64 // of calls

	polling sync.Mutex
	running int // VMs, as awaitRacks has last seen them
}

// account has one VPC with one subnet.
type account struct {
	region             *region
	client             tenant.Client
	id                 string
	vpc, subnet, group string
}

func adminOf(t testing.TB, dir string) *adminapi.Client {
	c := adminapi.NewClient(func(ctx context.Context) (net.Conn, error) { return datadir.DialAdmin(ctx, dir) })
	t.Cleanup(c.Close)
	return c
}

// newRegion returns a region whose hosts are whole servers in this process.
func newRegion(t testing.TB, stores, hosts int, lease time.Duration, flags ...string) *region {
	r, local := newStores(t, stores, flags...), new(Rack)
	client, server := net.Pipe()
	go local.serve(server)
	r.racks = []rackClient{{Client: rpc.NewClient(client)}}
	cfg := RackConfig{Dir: t.TempDir(), Lease: lease, WholeServers: true, History: true, LogLevel: slog.LevelError}
	t.Cleanup(func() { testutil.Must(t, errors.Join(local.Stop(hosts, nil), client.Close())) })
	r.configureRacks(cfg)
	r.startHosts(hosts)
	for n := range hosts {
		r.hosts = append(r.hosts, local.host(n))
	}
	return r
}

// newStores returns a region without hosts.
func newStores(t testing.TB, stores int, flags ...string) *region {
	r := &region{t: t}
	for n := range stores {
		address := fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
		args := append([]string{"--hypervisor", "off", "--cluster-address", address, "--console-listen", "off",
			"--election-timeout", election.String(), "--pprof"}, flags...)
		if n > 0 {
			args = append(args, "--join", testutil.MustGet(r.token())(t))
		}
		s := testutil.MustGet(harness.New(harness.Options{Dir: t.TempDir(), Args: args, StartWait: *timeout}))(t)
		t.Cleanup(func() {
			s.Kill()
			if t.Failed() {
				t.Logf("the end of the log of node %d:\n%s", n, s.LogTail(2<<10))
			}
		})
		r.stores, r.front, r.admin = append(r.stores, s), s, adminOf(t, s.Data[0])
	}
	return r
}

func (r *region) token() (string, error) {
	in, err := r.admin.Invite(r.t.Context(), cluster.Invitation{Valid: time.Hour})
	return in.Token, err
}

// startHosts starts the hosts with the numbers below count. Those that are new join the cluster.
func (r *region) startHosts(count int) {
	start := func(n int) (err error) {
		h := HostConfig{Number: n}
		if n >= r.size {
			if h.Token, err = r.token(); err != nil {
				return err
			}
		}
		return r.racks[n%len(r.racks)].Call("Rack.Start", h, nil)
	}
	testutil.Must(r.t, start(0)) // may found the cluster
	testutil.Must(r.t, inParallel(count-1, func(n int) error { return start(n + 1) }))
	r.size = max(r.size, count)
	if r.image == "" {
		r.image = r.clientOf(r.front.AccessKey, r.front.SecretKey).publishImage()
		testutil.MustGet(r.admin.MapVolumeType(r.t.Context(), "default", "local"))(r.t) // the tests tag their mirrors
	}
}

// inParallel calls f with the numbers below count, for some at a time, until a call fails.
func inParallel(count int, f func(n int) error) error {
	all, ctx := errgroup.WithContext(context.Background())
	all.SetLimit(*clients)
	for n := 0; n < count && ctx.Err() == nil; n++ {
		all.Go(func() error { return f(n) })
	}
	return all.Wait()
}

func (r *region) clientOf(key, secret string) *account {
	a := &account{region: r}
	a.client.Target = wire.Target{Endpoint: r.front.Endpoint, Region: r.front.Region, Access: key, Secret: secret}
	r.t.Cleanup(a.client.Close)
	return a
}

func (a *account) publishImage() string {
	t := a.region.t
	snapshot := testutil.MustGet(a.client.Do(tenant.REST("ebs", "POST", "/snapshots",
		[]byte(`{"VolumeSize":1}`))))(t).Text("SnapshotId")
	complete := tenant.REST("ebs", "POST", "/snapshots/completion/"+snapshot, nil)
	complete.Request.Set("x-amz-ChangedBlocksCount", "0")
	testutil.MustGet(a.client.Do(complete))(t)
	image := a.must("RegisterImage", "Name=empty&Architecture=x86_64&RootDeviceName=/dev/sda1&"+
		"BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.SnapshotId=%s", snapshot).Text("imageId")
	a.must("ModifyImageAttribute", "ImageId=%s&LaunchPermission.Add.1.Group=all", image)
	return image
}

func (r *region) addAccount() *account {
	r.addAccounts(1)
	return r.accounts[len(r.accounts)-1]
}

func (r *region) addAccounts(count int) {
	first := len(r.accounts)
	r.accounts = append(r.accounts, make([]*account, count)...)
	testutil.Must(r.t, inParallel(count, func(n int) (err error) {
		r.accounts[first+n], err = r.newAccount(first + n)
		return err
	}))
}

func (r *region) newAccount(n int) (*account, error) {
	root, err := r.admin.CreateAccount(r.t.Context(), adminapi.NewAccount{Name: fmt.Sprint("a", n)})
	a := r.clientOf(root.AccessKeyID, root.SecretAccessKey)
	defer a.disconnect()
	call := func(action, params string, args ...any) (body tenant.Body) {
		if err == nil {
			body, err = a.call(action, params, args...)
		}
		return body
	}
	a.id, a.vpc = root.AccountID, call("CreateVpc", "CidrBlock=10.%d.0.0/16", n%256).Text("vpcId")
	a.subnet = call("CreateSubnet", "VpcId=%s&CidrBlock=10.%d.0.0/20", a.vpc, n%256).Text("subnetId")
	a.group = call("DescribeSecurityGroups", "Filter.1.Name=vpc-id&Filter.1.Value.1=%s", a.vpc).Text("groupId")
	return a, err
}

// disconnect frees the connection and its buffers, because there may be thousands of accounts.
func (a *account) disconnect() {
	a.client.Close()
	a.client = tenant.Client{Target: a.client.Target}
}

// call makes a call of EC2. As an SDK does, it tries again without a response, and after 503, the status of throttling.
func (a *account) call(action, params string, args ...any) (tenant.Body, error) {
	call, begun := tenant.Query("ec2", action, params, args...), time.Now()
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		reply, err := a.client.Send(call)
		if err == nil && reply.Status == http.StatusOK {
			return reply.Body, nil
		} else if err == nil {
			err = fmt.Errorf("status %d: %.500s", reply.Status, reply.Body)
		}
		if reply != nil && reply.Status != http.StatusServiceUnavailable || time.Since(begun) > *timeout {
			return nil, fmt.Errorf("%s: %w", action, err)
		}
		a.region.retries.Add(1)
		time.Sleep(pause)
	}
}

func (a *account) must(action, params string, args ...any) tenant.Body {
	a.region.t.Helper()
	return testutil.MustGet(a.call(action, params, args...))(a.region.t)
}

// launch returns the id of the first instance.
func (a *account) launch(count int, params string) (string, error) {
	body, err := a.call("RunInstances",
		"ImageId=%s&InstanceType=t3.nano&SubnetId=%s&ClientToken=%s&MinCount=%d&MaxCount=%[4]d&%s",
		a.region.image, a.subnet, rand.Text(), count, params)
	return body.Text("instanceId"), err
}

// poll calls try until it succeeds or the timeout has passed, and returns its last error.
func poll(try func() error) error {
	for begun := time.Now(); ; time.Sleep(50*time.Millisecond + min(time.Since(begun)/20, time.Second)) {
		if err := try(); err == nil || time.Since(begun) > *timeout {
			return err
		}
	}
}

func (r *region) eventually(what string, try func() error) {
	r.t.Helper()
	if err := poll(try); err != nil {
		r.t.Fatalf("waited %v until %s: %v", *timeout, what, err)
	}
}

// awaitVMs waits until a number of VMs run. It asks no node, so that waiting costs the nodes nothing.
func (r *region) awaitVMs(want int) error {
	return poll(func() error {
		if got := r.load().Running; got != want {
			return fmt.Errorf("%d VMs run, want %d", got, want)
		}
		return nil
	})
}

// awaitRacks waits until few of the launched instances do not run yet. Real hosts have cores of their own. In a rack, a
// long queue of starts would delay the heartbeats of all other hosts.
func (r *region) awaitRacks(launched *atomic.Int64) error {
	r.polling.Lock()
	defer r.polling.Unlock()
	return poll(func() error {
		if int(launched.Load())-r.running > *pending {
			r.running = r.load().Running
		}
		if behind := int(launched.Load()) - r.running; behind > *pending {
			return fmt.Errorf("%d instances do not run yet", behind)
		}
		return nil
	})
}

// lostHosts returns how often a node has declared a host lost.
func (r *region) lostHosts() (n int) {
	for _, s := range r.stores {
		log := testutil.MustGet(os.Open(s.LogFile))(r.t)
		lines := bufio.NewScanner(log)
		for lines.Buffer(make([]byte, 1<<20), 64<<20); lines.Scan(); {
			n += bytes.Count(lines.Bytes(), []byte("a host is lost"))
		}
		testutil.Must(r.t, errors.Join(lines.Err(), log.Close()))
	}
	return n
}

// running returns the names of the VMs that run on a host.
func (h *host) running(t testing.TB) (names []string) {
	for _, vm := range testutil.MustGet(h.vms.List(t.Context()))(t) {
		if vm.State == hypervisor.StateRunning {
			names = append(names, vm.Name)
		}
	}
	return names
}
