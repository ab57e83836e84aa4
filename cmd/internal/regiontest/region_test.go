package regiontest

import (
	"context"
	"encoding/xml"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"slices"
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
	timeout  = flag.Duration("region.timeout", 3*time.Minute, "how long to wait for one condition")
)

// The shape of a region, in instances.
const perAccount, perHost, hostCapacity = 100, 200, 400

// mirrored are the parameters of RunInstances for a mirrored root volume.
const mirrored = "TagSpecification.1.ResourceType=volume&TagSpecification.1.Tag.1.Key=aureole:mirror&" +
	"TagSpecification.1.Tag.1.Value=true"

type region struct {
	t         testing.TB
	stores    []*harness.Server // the last one serves the clients
	admin     *adminapi.Client
	hosts     []*host
	accounts  []*account
	image     string
	responses atomic.Int64 // bytes that clients have received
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

func newRegion(t testing.TB, stores, hosts int, lease time.Duration) *region {
	r := &region{t: t}
	token := func() string {
		return testutil.MustGet(r.admin.Invite(t.Context(), cluster.Invitation{Valid: time.Hour}))(t).Token
	}
	for n := range stores {
		address := fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
		args := []string{"--hypervisor", "off", "--cluster-address", address, "--console-listen", "off",
			"--election-timeout", election.String(), "--pprof"}
		if n > 0 {
			args = append(args, "--join", token())
		}
		s := testutil.MustGet(harness.New(harness.Options{Dir: t.TempDir(), Args: args, StartWait: *timeout}))(t)
		t.Cleanup(func() {
			if s.Kill(); t.Failed() {
				t.Logf("the end of the log of node %d:\n%s", n, s.LogTail(2<<10))
			}
		})
		r.stores, r.admin = append(r.stores, s), adminOf(t, s.Data[0])
	}
	t.Cleanup(func() { stop(r.hosts) })
	for n := range hosts {
		r.hosts = append(r.hosts, newHost(t, n+1, token(), lease))
		r.hosts[n].start(t)
	}
	s := r.stores[0]
	r.image = r.clientOf(s.AccessKey, s.SecretKey).publishImage()
	return r
}

// stop stops the servers of hosts, all at once.
func stop(hosts []*host) {
	var all sync.WaitGroup
	for _, h := range hosts {
		if h.stop != nil {
			all.Go(h.stop)
		}
	}
	all.Wait()
}

func (r *region) clientOf(key, secret string) *account {
	s := r.stores[len(r.stores)-1]
	a := &account{region: r}
	a.client.Target = wire.Target{Endpoint: s.Endpoint, Region: s.Region, Access: key, Secret: secret}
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
	n := len(r.accounts)
	root := testutil.MustGet(r.admin.CreateAccount(r.t.Context(), adminapi.NewAccount{Name: fmt.Sprint("a", n)}))(r.t)
	a := r.clientOf(root.AccessKeyID, root.SecretAccessKey)
	a.id, a.vpc = root.AccountID, a.must("CreateVpc", "CidrBlock=10.%d.0.0/16", n%256).Text("vpcId")
	a.subnet = a.must("CreateSubnet", "VpcId=%s&CidrBlock=10.%d.0.0/20", a.vpc, n%256).Text("subnetId")
	a.group = a.must("DescribeSecurityGroups", "Filter.1.Name=vpc-id&Filter.1.Value.1=%s", a.vpc).Text("groupId")
	r.accounts = append(r.accounts, a)
	return a
}

// call makes a call of EC2, on a new connection, because there may be thousands of accounts.
func (a *account) call(action, params string, args ...any) (tenant.Body, error) {
	c := tenant.Client{Target: a.client.Target}
	defer c.Close()
	body, err := c.Do(tenant.Query("ec2", action, params, args...))
	a.region.responses.Add(int64(len(body)))
	return body, err
}

func (a *account) must(action, params string, args ...any) tenant.Body {
	a.region.t.Helper()
	return testutil.MustGet(a.call(action, params, args...))(a.region.t)
}

// launch returns the id of the first instance.
func (a *account) launch(count int, params string) (string, error) {
	body, err := a.call("RunInstances", "ImageId=%s&InstanceType=t3.nano&SubnetId=%s&MinCount=%d&MaxCount=%[3]d&%s",
		a.region.image, a.subnet, count, params)
	return body.Text("instanceId"), err
}

// eachAccount calls f for all accounts, for four at a time.
func (r *region) eachAccount(f func(*account) error) error {
	var all errgroup.Group
	all.SetLimit(4)
	for _, a := range r.accounts {
		all.Go(func() error { return f(a) })
	}
	return all.Wait()
}

func (r *region) eventually(what string, try func() error) {
	r.t.Helper()
	for begun := time.Now(); ; time.Sleep(50*time.Millisecond + time.Since(begun)/10) {
		if err := try(); err == nil {
			return
		} else if time.Since(begun) > *timeout {
			r.t.Fatalf("waited %v until %s: %v", *timeout, what, err)
		}
	}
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

// instance is an instance as DescribeInstances shows it.
type instance struct {
	ID         string `xml:"instanceId"`
	State      string `xml:"instanceState>name"`
	Interfaces []struct {
		ID      string     `xml:"networkInterfaceId"`
		VPC     string     `xml:"vpcId"`
		Private netip.Addr `xml:"privateIpAddress"`
	} `xml:"networkInterfaceSet>item"`
}

func (a *account) instances(params string) ([]instance, error) {
	var out struct {
		Instances []instance `xml:"reservationSet>item>instancesSet>item"`
	}
	body, err := a.call("DescribeInstances", "%s", params)
	if err == nil {
		err = xml.Unmarshal(body, &out)
	}
	return out.Instances, err
}

// check returns an error unless the store has a number of running instances, no address twice in a VPC, and each live
// host runs exactly its instances, and knows exactly the interfaces of their VPCs, with their addresses and hosts.
func (r *region) check(count int) error {
	status, err := r.admin.Cluster(r.t.Context())
	if err != nil {
		return err
	}
	hostOf := map[string]string{} // the address, by instance
	for _, h := range status.Hosts {
		for _, i := range h.Instances {
			hostOf[i.ID] = h.Address
		}
	}
	vms, vpcs, interfaces := map[string][]string{}, map[string][]string{}, map[string][]string{}
	given, running := map[string]bool{}, 0
	for _, a := range r.accounts {
		all, err := a.instances("")
		if err != nil {
			return err
		}
		for _, i := range all {
			if i.State == "terminated" || i.State == "stopped" {
				continue
			} else if i.State != "running" {
				return fmt.Errorf("%s is %s", i.ID, i.State)
			}
			on := hostOf[i.ID]
			vms[on], running = append(vms[on], i.ID), running+1
			for _, e := range i.Interfaces {
				if given[e.VPC+e.Private.String()] {
					r.t.Fatalf("%s was given out twice in %s", e.Private, e.VPC)
				}
				given[e.VPC+e.Private.String()], vpcs[on] = true, append(vpcs[on], e.VPC)
				interfaces[e.VPC] = append(interfaces[e.VPC], fmt.Sprintln(e.ID, e.Private, on))
			}
		}
	}
	if running != count {
		return fmt.Errorf("%d instances are running, want %d", running, count)
	}
	for _, h := range r.hosts {
		var want []string
		for _, vpc := range slices.Compact(slices.Sorted(slices.Values(vpcs[h.address.String()]))) {
			want = append(want, interfaces[vpc]...)
		}
		got, want := append(h.running(r.t), h.interfaces()...), append(want, vms[h.address.String()]...)
		slices.Sort(got)
		if slices.Sort(want); h.stop != nil && !slices.Equal(got, want) {
			return fmt.Errorf("the host %s has %d VMs and interfaces, want %d:\n%.600s\nwant\n%.600s", h.address,
				len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
		}
	}
	return nil
}

// interfaces returns a line with the id, the address and the host of each interface that a host knows.
func (h *host) interfaces() (all []string) {
	networks, _ := h.kernel.state()
	for _, n := range networks {
		for _, e := range n.Interfaces {
			all = append(all, fmt.Sprintln(e.ID, e.Addresses[0].IP, h.address))
		}
		for _, e := range n.Remote {
			all = append(all, fmt.Sprintln(e.ID, e.Addresses[0].IP, e.Host))
		}
	}
	return all
}

func (r *region) awaitConsistent(count int) {
	r.t.Helper()
	r.eventually("the hosts agree with the store", func() error { return r.check(count) })
}
