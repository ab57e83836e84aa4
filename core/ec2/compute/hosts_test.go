package compute_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// openHosts returns a cloud with three hosts, each with capacity for some instances.
func openHosts(t testing.TB, places int64) *cloud {
	c := open(t, 0, 0, nil)
	for n := range 3 {
		_, err := c.services.Hosting.SetHost(t.Context(),
			records.Host{ID: fmt.Sprint("host-", n+1), Zones: []string{"us-east-1a"}, Architecture: "x86_64",
				Hypervisor: "test", State: records.HostUp, VCPUs: 2 * places, MemoryMiB: 1 << 20})
		testutil.Must(t, err)
	}
	return c
}

func TestPlacementGroupsHoldUnderConcurrentLaunches(t *testing.T) {
	for _, want := range []struct {
		group            records.PlacementGroup
		instances, hosts int
	}{
		{records.PlacementGroup{Name: "g", Strategy: "spread"}, 3, 3},
		{records.PlacementGroup{Name: "g", Strategy: "cluster"}, 12, 1},
		{records.PlacementGroup{Name: "g", Strategy: "partition", Partitions: 2}, 12, 2},
	} {
		c := openHosts(t, 20)
		testutil.MustGet(c.CreatePlacementGroup(t.Context(), c.who.AccountID, want.group, nil))(t)
		var work sync.WaitGroup
		for range 6 {
			work.Go(func() {
				in := c.input(1, 2)
				in.Placement.Name = "g"
				if _, err := c.Run(t.Context(), c.who, in); err != nil && errs.ReasonOf(err) != records.NoCapacity {
					t.Error(err)
				}
			})
		}
		work.Wait()
		all := testutil.MustGet(c.Instances(t.Context(), c.who.AccountID))(t)
		partitions := map[string]int{}
		for _, i := range all {
			if p, ok := partitions[i.Host]; ok && p != i.Placement.Partition {
				t.Errorf("two partitions on %s", i.Host)
			}
			partitions[i.Host] = i.Placement.Partition
		}
		if len(all) != want.instances || len(partitions) != want.hosts {
			t.Errorf("%s: %d instances on %v", want.group.Strategy, len(all), partitions)
		}
	}
}

// A host lease does not end early, and a lost host is up again only on the basis of a record that was read under a
// valid lease.
func TestHostLeaseDoesNotEndEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		get := func() *records.HostUsage {
			h := testutil.MustGet(c.services.Hosting.Host(ctx, host))(t)
			return h
		}
		before, began := get(), time.Now()
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, host, 7*time.Second, true))
		// a restart with another setting
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, host, time.Millisecond, false))
		for ; !get().Expired; time.Sleep(50 * time.Millisecond) {
			if time.Since(began) > 2*time.Minute {
				t.Fatal("the lease does not end")
			}
		}
		if time.Since(began) < 7*time.Second {
			t.Errorf("the lease ended after %v", time.Since(began))
		}
		expired := get()
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, host, time.Hour, true))
		testutil.MustGet(c.services.Hosting.SetHost(ctx, before.Host))(t)
		testutil.Must(t, c.services.Hosting.SetHostState(ctx, before, ""))
		testutil.Must(t, c.services.Hosting.SetHostState(ctx, expired, ""))
		if h := get(); h.State != records.HostLost {
			t.Fatalf("after SetHostState with an expired record the host is %+v, want it lost", h)
		}
		testutil.Must(t, c.services.Hosting.SetHostState(ctx, get(), ""))
		if get().State != records.HostUp {
			t.Fatalf("after SetHostState with the current record the host is %+v, want it up", get())
		}
	})
}

// For any order of actions by owners, operators and late hosts, all capacity is released in the end.
func TestMovesReleaseAllCapacity(t *testing.T) {
	t.Parallel()
	c, ctx, random := openHosts(t, 3), t.Context(), rand.New(rand.NewPCG(1, 1))
	account := c.who.AccountID
	_, err := c.CreatePlacementGroup(ctx, account, records.PlacementGroup{Name: "g", Strategy: "cluster"}, nil)
	testutil.Must(t, err)
	in := c.input(6, 6)
	in.Placement.Name = "g"
	res := testutil.MustGet(c.Run(ctx, c.who, in))(t)
	report := func(i *records.Instance, seen records.ObservationKind) error {
		return c.services.Hosting.Report(ctx, account, i.ID,
			records.Observation{Kind: seen, Boot: i.Boot, Host: i.Host})
	}
	moves := 0
	for range 2000 {
		i, h := res.Instances[random.IntN(6)], fmt.Sprint("host-", 1+random.IntN(3))
		// One time in four, the host acts on a stale record.
		if now, err := c.Instance(ctx, account, i.ID); err == nil && random.IntN(4) > 0 {
			if now.Host != i.Host {
				moves++
			}
			*i = *now
		}
		switch random.IntN(9) {
		case 0:
			_, err = c.Stop(ctx, account, []string{i.ID}, false)
		case 1:
			_, err = c.Start(ctx, iam.Principal{AccountID: account}, []string{i.ID})
		case 2:
			err = report(i, records.ObservedRunning)
		case 3:
			err = report(i, records.ObservedStopped)
		case 4:
			c.mirrorRoot(t, i)
			err = c.services.Hosting.FinishMove(ctx, i)
		case 5:
			err = c.services.Hosting.FailMove(ctx, i, "no")
		case 6:
			testutil.Must(t, c.services.Hosting.DrainHost(ctx, h, true))
			_, err = c.services.Hosting.ReconcileHost(ctx, h)
		default:
			err = c.services.Hosting.CordonHost(ctx, h, false)
		}
		if r := errs.ReasonOf(err); r != records.NoCapacity && r != records.IncorrectState {
			testutil.Must(t, err)
		}
	}
	for _, i := range res.Instances {
		testutil.MustGet(c.Terminate(ctx, account, []string{i.ID}))(t)
		testutil.Must(t, c.services.Hosting.Report(ctx, account, i.ID, records.Observation{Kind: records.ObservedGone}))
	}
	hosts := testutil.MustGet(c.services.Hosting.Hosts(ctx))(t)
	for _, h := range hosts {
		if bound, err := c.services.Hosting.InstancesOn(ctx, h.ID); err != nil || len(bound) > 0 || h.UsedVCPUs != 0 ||
			h.UsedMiB != 0 {
			t.Errorf("%+v has %d instances: %v", h, len(bound), err)
		}
	}
	groups, err := c.PlacementGroups(ctx, account)
	testutil.Must(t, err)
	if len(groups[0].Places) > 0 || moves < 5 {
		t.Errorf("after %d moves: %+v", moves, groups[0])
	}
	testutil.Must(t, c.DeletePlacementGroup(ctx, account, "g"))
}

// BenchmarkSchedule places and commits 5,000 instances, 20 per call, on a single-node store. No agents run.
func BenchmarkSchedule(b *testing.B) {
	for _, hosts := range []int{1, 20, 21} {
		b.Run(fmt.Sprint("hosts=", hosts), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				c := open(b, 0, 0, nil)
				for n := range hosts {
					_, err := c.services.Hosting.SetHost(b.Context(),
						records.Host{ID: fmt.Sprint("host-", n+1), Zones: []string{"us-east-1a"},
							Architecture: "x86_64", State: records.HostUp, VCPUs: 1 << 20, MemoryMiB: 1 << 30})
					testutil.Must(b, err)
				}
				in := c.input(20, 20)
				block := netip.MustParsePrefix("10.0.0.0/16")
				vpc, err := c.nets.CreateVPC(b.Context(), c.who.AccountID, network.VPCSpec{CIDR: block})
				testutil.Must(b, err)
				subnet, err := c.nets.CreateSubnet(b.Context(), c.who.AccountID,
					network.SubnetSpec{VPC: vpc.ID, CIDR: block})
				testutil.Must(b, err)
				in.Interfaces[0].Subnet = subnet.ID
				b.StartTimer()
				for range 250 {
					_, err := c.Run(b.Context(), c.who, in)
					testutil.Must(b, err)
				}
			}
			b.ReportMetric(float64(5000*b.N)/b.Elapsed().Seconds(), "instances/s")
		})
	}
}

// A launch in a large region reads few hosts, and still finds the last free place.
func TestLargeRegionKeepsAnAccountOnFewHostsAndFillsAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const hosts, places = 100, 5
		c, ctx, random := open(t, 0, 0, nil), t.Context(), rand.New(rand.NewPCG(1, 1))
		for range hosts {
			testutil.MustGet(c.services.Hosting.SetHost(ctx, records.Host{
				ID: fmt.Sprintf("%08x", random.Uint32()), Zones: []string{"us-east-1a"}, Architecture: "x86_64",
				Hypervisor: "test", State: records.HostUp, VCPUs: 2 * places, MemoryMiB: 1 << 20,
			}))(t)
		}
		synctest.Wait() // until the capacity index has the new hosts, a launch reads all hosts as in a small region
		load, read := map[string]int{}, 0
		launch := func(count int) {
			in := c.input(count, count)
			in.Interfaces[0].AutoPublic = new(false)
			in.Record = func(tx *records.Tx, _ []*records.Instance) error { read = len(tx.Hosts); return nil }
			for _, i := range testutil.MustGet(c.Run(ctx, c.who, in))(t).Instances {
				load[i.Host]++
			}
		}
		for range 24 {
			launch(1)
		}
		if len(load) != 8 || read > 9 {
			t.Errorf("24 instances are on %v, and the last launch read %d hosts; want 8 hosts", load, read)
		}
		launch(hosts*places - 25)
		launch(1)
		for _, h := range testutil.MustGet(c.services.Hosting.Hosts(ctx))(t) {
			single := testutil.MustGet(c.services.Hosting.Host(ctx, h.ID))(t)
			if h.UsedVCPUs != h.VCPUs || !reflect.DeepEqual(&h, single) {
				t.Errorf("a host is listed as %+v, want it full, and as Host returns it", h)
			}
		}
		if _, err := c.Run(ctx, c.who, c.input(1, 1)); errs.ReasonOf(err) != records.NoCapacity {
			t.Errorf("a launch in a full region returned %v, want %s", err, records.NoCapacity)
		}
	})
}
