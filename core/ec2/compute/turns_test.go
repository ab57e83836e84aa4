package compute_test

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// twoTenants returns a cloud of two accounts. All that they create is placed on the first host. The second host has
// capacity for some instances.
func twoTenants(t *testing.T, places int64) (c *cloud, a, b iam.Principal) {
	c, ctx := open(t, 1<<10, 1<<20, nil), t.Context()
	testutil.MustGet(c.services.Hosting.SetHost(ctx, records.Host{ID: "host-2", Zones: []string{"us-east-1a"},
		Architecture: "x86_64", State: records.HostUp, VCPUs: 2 * places, MemoryMiB: 1 << 20}))(t)
	testutil.Must(t, c.services.Hosting.CordonHost(ctx, "host-2", true))
	testutil.Must(t, c.services.Images.ModifyImage(ctx, c.who.AccountID, c.image, image.Change{Public: new(true)}))
	_, key, err := c.people.CreateUser(ctx, "bob", iam.CreateUserOptions{})
	testutil.Must(t, err)
	return c, c.who, testutil.MustGet(c.people.Secret(ctx, key.ID))(t).Principal
}

func mirrored() tags.Set { return tags.Set{{Key: compute.MirrorTag, Value: "true"}} }

func (c *cloud) launchMirrored(t *testing.T, who iam.Principal, n int) []*records.Instance {
	in := c.input(n, n)
	in.VolumeTags = mirrored()
	return testutil.MustGet(c.Run(t.Context(), who, in))(t).Instances
}

func (c *cloud) observeAll(t *testing.T, kind records.ObservationKind, all []*records.Instance) {
	for _, i := range all {
		testutil.Must(t, c.services.Hosting.Report(t.Context(), i.Account, i.ID,
			records.Observation{Kind: kind, Boot: i.Boot}))
	}
}

// wantInstances lets the coordinator work, and then counts the instances of a host that satisfy is, by account.
func (c *cloud) wantInstances(t *testing.T, what, host string, is func(*records.Instance) bool, want map[string]int) {
	t.Helper()
	time.Sleep(15 * time.Second)
	got := map[string]int{}
	for _, i := range testutil.MustGet(c.services.Hosting.InstancesOn(t.Context(), host))(t) {
		if is(i) {
			got[i.Account]++
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the instances that %s are %v by account, want %v", what, got, want)
	}
}

func TestAccountsTakeTurnsInADrain(t *testing.T) {
	for _, late := range []bool{false, true} { // the instances of b cannot move when the drain begins
		synctest.Test(t, func(t *testing.T) {
			c, a, b := twoTenants(t, 100)
			moves := func(i *records.Instance) bool { return i.MoveTo != "" }
			c.observeAll(t, records.ObservedRunning, c.launchMirrored(t, a, 20))
			ofB, want := c.launchMirrored(t, b, 2), map[string]int{a.AccountID: 1, b.AccountID: 1}
			if !late {
				c.observeAll(t, records.ObservedRunning, ofB)
			}
			testutil.Must(t, c.services.Hosting.CordonHost(t.Context(), "host-2", false))
			testutil.Must(t, c.services.Hosting.DrainHost(t.Context(), host, false))
			if late {
				c.wantInstances(t, "move", host, moves, map[string]int{a.AccountID: 2})
				c.observeAll(t, records.ObservedRunning, ofB)
				want[a.AccountID] = 2
			}
			c.wantInstances(t, "move", host, moves, want)
		})
	}
}

func TestAccountsShareTheCapacityForARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, b := twoTenants(t, 10)
		all := slices.Concat(c.launchMirrored(t, a, 20), c.launchMirrored(t, b, 5))
		for _, i := range all {
			c.mirrorRoot(t, i)
		}
		c.observeAll(t, records.ObservedFenced, all)
		bound := testutil.MustGet(c.services.Hosting.InstancesOn(t.Context(), host))(t)
		promised := testutil.MustGet(c.services.Hosting.RecoveryHosts(t.Context(), bound))(t)
		testutil.Must(t, c.services.Hosting.RenewLease(t.Context(), host, time.Second, true))
		c.wantInstances(t, "were recovered as promised", "host-2",
			func(i *records.Instance) bool { return promised[i.ID] != "" },
			map[string]int{a.AccountID: 5, b.AccountID: 5})
	})
}

// createVolumes gives each account n detached volumes.
func (c *cloud) createVolumes(t *testing.T, n int, tagged tags.Set, accounts ...iam.Principal) (all []*records.Volume) {
	for _, who := range accounts {
		for range n {
			all = append(all, testutil.MustGet(c.CreateVolume(t.Context(), who,
				&compute.VolumeInput{Zone: "us-east-1a", Disk: compute.DiskRequest{SizeGiB: new(1)}, Tags: tagged}))(t))
		}
	}
	return all
}

// wantBothAccountsFirst lets the coordinator change all volumes, so that they satisfy is. It checks that no account had
// to wait for more than one volume of the other.
func (c *cloud) wantBothAccountsFirst(t *testing.T, all []*records.Volume, is func(*records.Volume) bool) {
	t.Helper()
	time.Sleep(15 * time.Second)
	first := map[string]kv.Index{} // by account
	var commits []kv.Index
	testutil.Must(t, c.services.Records.View(t.Context(), func(v kv.View) error {
		for _, d := range all {
			now, rev, err := records.GetVolume(v, d.Account, d.ID)
			if err != nil || !is(now) {
				t.Errorf("a volume is %+v, error %v; want it changed", now, err)
			}
			commits = append(commits, rev)
			if first[d.Account] == 0 || rev < first[d.Account] {
				first[d.Account] = rev
			}
		}
		return nil
	}))
	slices.Sort(commits)
	for account, rev := range first {
		if before := slices.Index(commits, rev); before > 1 {
			t.Errorf("the account %s has waited for %d volumes of the other, want at most 1", account, before)
		}
	}
}

func TestAccountsTakeTurnsWhenVolumesAreRescued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, b := twoTenants(t, 1)
		all := c.createVolumes(t, 3, mirrored(), a, b)
		for _, d := range all {
			d = testutil.MustGet(c.services.Hosting.PlaceVolume(t.Context(), d))(t)
			testutil.Must(t, c.services.Hosting.MarkMirrorInSync(t.Context(), d))
		}
		testutil.Must(t, c.services.Hosting.RenewLease(t.Context(), host, time.Second, true))
		c.wantBothAccountsFirst(t, all, func(d *records.Volume) bool { return d.Host == "host-2" })
	})
}

func TestAccountsTakeTurnsWhenVolumesAreDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, b := twoTenants(t, 1)
		all := c.createVolumes(t, 160, nil, a, b) // more for each than one commit takes
		testutil.Must(t, c.services.Hosting.DrainHost(t.Context(), host, false))
		c.wantBothAccountsFirst(t, all, func(d *records.Volume) bool { return d.Moving })
	})
}
