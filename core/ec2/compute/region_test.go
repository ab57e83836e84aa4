package compute_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// openRegion returns a cloud with many hosts, each with capacity for 400 instances, and the ids of those hosts.
func openRegion(t testing.TB, hosts int) (c *cloud, ids []string) {
	c = open(t, 0, 0, nil)
	var b kv.Batch
	for n := range hosts {
		ids = append(ids, fmt.Sprintf("%08x", n))
		b.Put(records.HostRow(ids[n]), records.Schema.Encode(&records.Host{
			ID: ids[n], Zones: []string{"us-east-1a"}, Architecture: "x86_64", Hypervisor: "test",
			State: records.HostUp, VCPUs: 800, MemoryMiB: 1 << 20,
		}))
	}
	img, _, err := records.GetImage(c.services.Records.Latest(t.Context()), c.image)
	testutil.Must(t, err)
	img.Public = true
	b.Put(records.ImageRow(c.image), records.Schema.Encode(img))
	testutil.Must(t, c.services.Records.Commit(t.Context(), &b))
	return c, ids
}

func tenantID(n int) string { return fmt.Sprint(100000000000 + n) }

func (c *cloud) launchFor(t testing.TB, tenant, count int, mirrored bool) (*compute.Reservation, error) {
	in := c.input(count, count)
	in.Interfaces[0].AutoPublic = new(false)
	if mirrored {
		in.VolumeTags = tags.Set{{Key: compute.MirrorTag, Value: "true"}}
	}
	return c.Run(t.Context(), iam.Principal{AccountID: tenantID(tenant)}, in)
}

func TestAccountsAndTheirMirrorsStayOnFewHostsAndLoadAllEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := openRegion(t, 80)
		synctest.Wait()
		load := map[string]int{}
		for tenant := range 40 {
			testutil.MustGet(c.launchFor(t, tenant, 20, false))(t)
			testutil.MustGet(c.launchFor(t, tenant, 4, true))(t)
			used := map[string]bool{}
			for _, d := range testutil.MustGet(c.Volumes(t.Context(), tenantID(tenant)))(t) {
				load[d.Host]++
				used[d.Host], used[cmp.Or(d.MirrorHost, d.Host)] = true, true
				if d.Mirrored != (d.MirrorHost != "") || d.MirrorHost == d.Host {
					t.Fatalf("a launch has made %+v, want another host for each mirror", d.Volume)
				}
			}
			if len(used) > 8 {
				t.Errorf("an account is on %d hosts, want at most 8", len(used))
			}
		}
		for _, id := range ids {
			if load[id] < 8 || load[id] > 16 {
				t.Errorf("the host %s has %d instances, want about 12", id, load[id])
			}
		}
	})
}

func TestLaunchesAreThrottledFairlyWhileManyHostsAreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := openRegion(t, 100)
		setAll := func(state records.State, hosts int) {
			var b kv.Batch
			for n := range 5000 {
				i := &records.Instance{ID: fmt.Sprint("i-", n), Account: tenantID(0), State: state, Host: ids[n%hosts]}
				b.Put(records.InstanceRow(i.Account, i.ID), records.Schema.Encode(i))
			}
			testutil.Must(t, c.services.Records.Commit(t.Context(), &b))
			time.Sleep(time.Second)
		}
		launch := func(when string, tenant int, want errs.Reason) {
			if _, err := c.launchFor(t, tenant, 10, false); errs.ReasonOf(err) != want || want == "" && err != nil {
				t.Errorf("%s, a launch of tenant %d returned %v, want the reason %q", when, tenant, err, want)
			}
		}
		setAll(records.Pending, 3)
		launch("while three hosts are behind", 0, "")
		setAll(records.Running, 3)
		setAll(records.Pending, 100)
		launch("while all hosts are behind", 0, "RequestLimitExceeded")
		launch("while all hosts are behind", 1, "")
		setAll(records.Running, 100)
		launch("after the hosts have caught up", 0, "")
		setAll(records.Pending, 100)
		time.Sleep(time.Minute)
		launch("when the instances are stuck", 0, "")
	})
}

func TestLeasesOutlastAnOverloadButNotTheirHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := openRegion(t, 60)
		run := func(seconds, renewing, want int) {
			t.Helper()
			for range seconds / 2 {
				for _, id := range ids[:renewing] {
					testutil.Must(t, c.services.Hosting.RenewLease(t.Context(), id, 10*time.Second, true))
				}
				time.Sleep(2 * time.Second)
			}
			lost := slices.DeleteFunc(testutil.MustGet(c.services.Hosting.Hosts(t.Context()))(t),
				func(h records.HostUsage) bool { return !h.Expired })
			if len(lost) != want {
				t.Fatalf("after %d s in which %d hosts renewed, %d are lost, want %d", seconds, renewing, len(lost), want)
			}
		}
		run(10, 60, 0)
		run(30, 0, 0)
		for back := 5; back <= 60; back += 5 {
			run(2, back, 0)
		}
		run(10, 30, 0)
		run(4, 30, 30)
		run(80, 0, 60)
	})
}

func TestIndexesCoverTheRecordsOfOlderVersions(t *testing.T) {
	c, ids := openRegion(t, 2)
	ctx := t.Context()
	for tenant := range 3 {
		i := testutil.MustGet(c.launchFor(t, tenant, 2, true))(t).Instances[0]
		testutil.Must(t, c.services.Hosting.Report(ctx, i.Account, i.ID,
			records.Observation{Kind: records.ObservedRunning, Boot: i.Boot}))
	}
	check := func(when string) {
		states := testutil.MustGet(c.Count(ctx))(t)
		volumes := testutil.MustGet(c.services.Hosting.VolumesOn(ctx, ids[0]))(t)
		if !maps.Equal(states, map[string]int{"pending": 3, "running": 3}) || len(volumes) != 6 {
			t.Errorf("%s the states are %v and a host has %d volumes, want 3, 3 and 6", when, states, len(volumes))
		}
	}
	check("at first")
	var b kv.Batch
	b.DeleteRange([]byte(records.UsePrefix), records.PrefixRange(records.UsePrefix).Upper)
	b.Add(records.StateRow(records.Pending), 7)
	testutil.Must(t, c.services.Records.Commit(ctx, &b))
	testutil.Must(t, c.services.Records.IndexOnce(ctx))
	check("after the loss of the index")
}

// BenchmarkLaunchInLargeRegion launches 90 instances of a new account among 5,000 hosts.
func BenchmarkLaunchInLargeRegion(b *testing.B) {
	c, _ := openRegion(b, 5000)
	for tenant := 0; b.Loop(); tenant++ {
		made := testutil.MustGet(c.launchFor(b, tenant, 90, false))(b)
		b.StopTimer()
		var running kv.Batch // or later launches would be throttled
		for _, i := range made.Instances {
			i.State = records.Running
			running.Put(records.InstanceRow(i.Account, i.ID), records.Schema.Encode(i))
		}
		testutil.Must(b, c.services.Records.Commit(b.Context(), &running))
		b.StartTimer()
	}
}

func TestBacklogOfOneAccountThrottlesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := openRegion(t, 100)
		pending := func(tenants, each int) {
			var b kv.Batch
			for n := range tenants * each {
				i := &records.Instance{ID: fmt.Sprint("i-", n), Account: tenantID(n / each), Host: ids[n%len(ids)]}
				b.Put(records.InstanceRow(i.Account, i.ID), records.Schema.Encode(i))
			}
			testutil.Must(t, c.services.Records.Commit(t.Context(), &b))
			time.Sleep(time.Second)
		}
		admits := func(tenant, n int) bool {
			return c.services.Records.AdmitStarts(t.Context(), tenantID(tenant), n) == nil
		}
		pending(1, 5000)
		pending(50, 1)
		if admits(0, 1) || !admits(98, 100) {
			t.Error("while one account has the backlog, want only that account to be throttled")
		}
		pending(50, 100)
		if admits(99, 100) || !admits(99, 10) {
			t.Error("while many accounts have a backlog, want a further account to get just its part")
		}
	})
}

func TestLostHostIsTriedAgainAtGrowingIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := openRegion(t, 2)
		ctx, lost, mirror := t.Context(), ids[0], ids[1]
		var metrics controller.Metrics
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for _, run := range c.services.Hosting.Controllers(&metrics) {
			running.Go(func() { run(ctx) })
		}
		synctest.Wait()
		setState := func(b *kv.Batch, id, state string) {
			b.Put(records.HostRow(id), records.Schema.Encode(&records.Host{ID: id, State: state}))
			testutil.Must(t, c.services.Records.Commit(ctx, b))
		}
		setState(new(kv.Batch), mirror, records.HostDown)
		var b kv.Batch
		for n := range 200 { // these wait for the host of their mirrors
			d := &records.Volume{ID: fmt.Sprint("vol-", n), Account: tenantID(0), Host: lost}
			d.HasFiles, d.Mirror = true, records.Mirror{Mirrored: true, MirrorHost: mirror, InSync: true}
			b.Put(records.VolumeRow(d.Account, d.ID), records.Schema.Encode(d))
		}
		b.Put(records.UseRow(lost, tenantID(0)), nil)
		setState(&b, lost, records.HostLost)
		time.Sleep(250 * time.Millisecond) // so that no period ends at the moment of an attempt
		attempts := func(when string, period time.Duration, want int64) {
			t.Helper()
			before := metrics.Stats()["hosts"].Reconciles
			time.Sleep(period)
			if got := metrics.Stats()["hosts"].Reconciles - before; got != want {
				t.Errorf("%s, %v had %d attempts, want %d", when, period, got, want)
			}
		}
		attempts("at first", 2*time.Second, 3)
		attempts("while the intervals double", 14*time.Second, 3)
		attempts("at the longest interval", time.Minute, 6)
		setState(new(kv.Batch), mirror, records.HostUp)
		time.Sleep(11 * time.Second)
		for _, d := range testutil.MustGet(c.Volumes(ctx, tenantID(0)))(t) {
			if d.Host != mirror {
				t.Fatalf("one interval after the return of its mirror, %s is on %s, want %s", d.ID, d.Host, mirror)
			}
		}
		attempts("with nothing left to do", time.Minute, 0)
	})
}
