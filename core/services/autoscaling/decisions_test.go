package autoscaling

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// inService returns a group whose n members have been in service for a day.
func inService(n int) *review {
	g := &Group{Max: 100, Desired: n, Subnets: []Subnet{{Zone: "a"}}, Settings: Settings{DefaultCooldown: 300}}
	r := &review{edit: newTestService().begin(&records.Tx{Now: time.Date(2030, 3, 1, 12, 0, 0, 0, time.UTC)}, g),
		traffic: &traffic{}, healthy: map[string]bool{}}
	r.join(n)
	r.now = r.now.Add(24 * time.Hour)
	return r
}

func (r *review) join(n int) {
	for range n {
		i := &records.Instance{ID: fmt.Sprint(r.Activities), Zone: "a", Created: records.Millis(r.now)}
		r.enter(r.add(i, "", ""), InService)
	}
}

// step lets time pass, and carries out the group's decisions at once.
func (r *review) step(d time.Duration) {
	r.now, r.growth = r.now.Add(d), growth{}
	r.scale()
	r.Members = r.members((*Member).active)
	r.join(r.growth.count)
}

func (r *review) wantDesired(t *testing.T, when string, want int) {
	t.Helper()
	if r.Desired != want {
		t.Fatalf("%s the desired capacity is %d, want %d", when, r.Desired, want)
	}
}

func (r *review) startRefresh(least, most int) *Refresh {
	f := &Refresh{Preferences: Preferences{MinHealthy: least, MaxHealthy: most, Warmup: new(60)}}
	r.Refreshes = []*Refresh{f}
	r.markOutdated(f, func(*Member) bool { return true })
	return f
}

func TestRefreshStaysWithinItsPercentages(t *testing.T) {
	for _, c := range []struct{ size, minPercent, maxPercent, fewest, most int }{
		{10, 90, 100, 9, 10}, {10, 100, 100, 10, 11}, {10, 100, 200, 10, 20}, {10, 50, 120, 5, 12}, {10, 0, 100, 0, 10},
		{1, 90, 100, 0, 1}, {1, 100, 110, 1, 2}, {3, 50, 100, 2, 3}, {0, 90, 100, 0, 0},
	} {
		r := inService(c.size)
		began, f, fewest, most := r.now, r.startRefresh(c.minPercent, c.maxPercent), c.size, 0
		for range 100 {
			r.step(20 * time.Second)
			fewest = min(fewest, r.count(func(m *Member) bool { return r.now.Sub(m.Since) >= time.Minute }))
			most = max(most, len(r.Members))
		}
		fresh := r.count(func(m *Member) bool { return m.Launched.After(began) })
		if fewest != c.fewest || most != c.most || f.Status != successful || fresh != c.size ||
			len(r.added) != 3*c.size {
			t.Errorf("%+v: %s with %d new members after %d activities; at least %d were warm, and at most %d active", c,
				f.Status, fresh, len(r.added), fewest, most)
		}
	}
}

func TestRefreshKeepsOldMembersIfNewOnesNeverServe(t *testing.T) {
	r := inService(2)
	old, f := slices.Clone(r.Members), r.startRefresh(100, 200)
	r.HealthCheckType = "ELB"
	r.traffic.states = map[string]map[string]string{"": {"2": balancer.Initial, "3": balancer.Unhealthy}}
	for range 70 {
		r.step(time.Minute)
	}
	if f.Status != failed || !slices.Equal(r.Members, old) {
		t.Errorf("the refresh is %q with the members %v, want a failure and %v", f.Status, r.Members, old)
	}
}

func TestRepeatedAlarmAddsCapacityOnlyAfterTheWarmup(t *testing.T) {
	r := inService(10)
	p := &Policy{AdjustmentType: percentChange,
		Steps: []Step{{new(10.0), nil, 30}, {new(0.0), new(10.0), 10}, {nil, new(0.0), -1}}}
	for _, c := range []struct {
		minutes time.Duration
		breach  float64
		want    int
	}{{0, 0, 11}, {1, 9, 11}, {1, 10, 13}, {1, -5, 13}, {5, 1, 14}, {5, -5, 13}} {
		r.step(c.minutes * time.Minute)
		testutil.Must(t, r.scaleByStep(p, c.breach, ""))
		r.wantDesired(t, fmt.Sprintf("after %+v", c), c.want)
		r.step(0)
	}
}

func TestTargetTrackingScalesInOnlyIfAllPoliciesAgree(t *testing.T) {
	r, others, half := inService(4), new(proposals), &Tracking{Target: 50, Period: 60}
	r.Policies = []Policy{{ARN: "cpu", Tracking: half}, {ARN: "requests", Tracking: half}}
	for _, c := range []struct {
		minutes time.Duration
		policy  int
		value   float64
		want    int
	}{{0, 0, 90, 8}, {1, 0, 90, 8}, {10, 0, 10, 8}, {10, 1, 30, 8}, {1, 0, 10, 5}, {1, 1, 30, 5}, {0, 0, 10, 5}} {
		r.step(c.minutes * time.Minute)
		r.track(&r.Policies[c.policy], c.value, c.value > 50, others, "")
		r.wantDesired(t, fmt.Sprintf("after %+v", c), c.want)
		r.step(0)
	}
}

func TestMissedSchedulesEndWithTheLatest(t *testing.T) {
	r := inService(0) // Saturday, 21:00 in Tokyo
	r.Schedules = []Schedule{
		{Sizes: Sizes{Desired: new(1)}, Recurrence: "0 20 * * 1-7", TimeZone: "Asia/Tokyo",
			Next: r.now.Add(-49 * time.Hour)},
		{Sizes: Sizes{Desired: new(8)}, Recurrence: "0 8 * * 6,7", TimeZone: "Asia/Tokyo",
			Next: r.now.Add(-13 * time.Hour)},
		{Sizes: Sizes{Desired: new(101)}, Next: r.now},
	}
	r.runSchedules()
	r.wantDesired(t, "in the evening", 1)
	if r.again != 11*time.Hour || len(r.Schedules) != 2 || len(r.added) != 1 {
		t.Errorf("%d actions remain, %d failed, and the next is in %v; want 2, 1 and 11h", len(r.Schedules),
			len(r.added), r.again)
	}
}

func TestHookTimesOutWithItsDefaultResult(t *testing.T) {
	for result, want := range map[string]State{resultContinue: InService, resultAbandon: Terminating} {
		r, i := inService(0), &records.Instance{State: records.Running, Desired: records.Running}
		r.hosts = map[string]*records.Host{"": {}}
		m := r.add(i, "", "")
		testutil.Must(t, errors.Join(r.putHook(Hook{Name: "h", Transition: OnLaunch, DefaultResult: result}),
			r.advance(m, i), r.advance(m, i)))
		r.now = r.now.Add(r.again)
		testutil.Must(t, r.advance(m, i))
		if m.State != want || r.again != time.Hour {
			t.Errorf("with %s the member is %s after %v, want %s after an hour", result, m.State, r.again, want)
		}
	}
}

func TestFailedChecksCountAfterTheGracePeriod(t *testing.T) {
	for _, kind := range []string{"EC2", "EBS", "ELB"} {
		r := inService(1)
		r.HealthCheckType, r.GracePeriod = kind, 25*3600
		r.hosts = map[string]*records.Host{"": {State: records.HostUp}}
		r.traffic.states = map[string]map[string]string{"": {"0": balancer.Unhealthy}}
		m, i := r.Members[0], &records.Instance{State: records.Running, Desired: records.Running}
		i.Checks.Volumes.Status = records.CheckFailed
		if kind == "EC2" {
			i.Checks.Guest.Status = records.CheckFailed
		}
		testutil.Must(t, r.advance(m, i))
		r.now = r.now.Add(r.again)
		testutil.Must(t, r.advance(m, i))
		if r.again != time.Hour || !m.terminating() ||
			!strings.Contains(r.Cause, kind) {
			t.Errorf("with %s the member is %s after %v (%s), want its end after an hour", kind, m.State, r.again,
				r.Cause)
		}
	}
}

func TestTerminationPoliciesChoose(t *testing.T) {
	for policy, want := range map[string]int{
		"OldestInstance": 0, "ClosestToNextInstanceHour": 1, "OldestLaunchTemplate": 2, "Default": 2,
		"NewestInstance": 3,
	} {
		r := inService(4)
		r.TerminationPolicies, r.current.Version = []string{policy}, "11"
		for n, age := range []time.Duration{130, 119, 30, 5} {
			r.Members[n].Launched, r.Members[n].Version = r.now.Add(-age*time.Minute),
				[]string{"11", "10", "9", "11"}[n]
		}
		if got := r.choose(r.Members, 1)[0]; got != r.Members[want] {
			t.Errorf("%s chooses member %s, want %d", policy, got.ID, want)
		}
	}
}

func TestGuestLearnsOfItsTerminationAfterDraining(t *testing.T) {
	s, g, store := newTestService(), inService(1).Group, localtest.Open(t, vfs.NewMem())
	i := &records.Instance{ID: g.Members[0].ID, Fleet: membership.Owner(g.Name)}
	for _, c := range [][2]State{
		{Standby, "Standby"}, {PendingWait, "InService"}, {Terminating, "InService"}, {TerminatingWait, "Terminated"},
	} {
		testutil.Must(t, controlstore.UpdateView(t.Context(), store, "test", func(v kv.View, b *kv.Batch) error {
			e := s.begin(&records.Tx{View: v, Batch: b}, g)
			e.enter(g.Members[0], c[0])
			return e.save()
		}))
		testutil.Must(t, kv.Read(t.Context(), store, kv.Control, func(v kv.View) (err error) {
			g, err = s.readGroup(v, g.Ref)
			return err
		}))
		if got, err := membership.TargetState(t.Context(), store, i); got != string(c[1]) || err != nil {
			t.Errorf("in the state %s the guest reads %q, %v; want %s", c[0], got, err, c[1])
		}
	}
}

func TestActionThatAnAlarmRepeatsAfterACrashCountsOnce(t *testing.T) {
	r := inService(1)
	r.Policies = []Policy{{Type: SimpleScaling, Adjustment: new(1), Cooldown: new(0)}}
	for _, at := range []time.Time{r.now, r.now, r.now.Add(time.Minute)} {
		testutil.Must(t, new(Service).trigger(r.edit, &r.Policies[0], alarm.Trigger{At: at}))
	}
	r.wantDesired(t, "after two evaluations", 3)
}

func newTestService() *Service { return &Service{members: newMemberCache()} }

// saveIn commits a change of a group, and returns the group as it is read afterwards, and the bytes of the commit.
func saveIn(t *testing.T, s *Service, store kv.Store, ref Ref, change func(*edit)) (g *Group, written int) {
	testutil.Must(t, controlstore.UpdateView(t.Context(), store, "test", func(v kv.View, b *kv.Batch) error {
		err := s.editIn(&records.Tx{View: v, Batch: b, Account: ref.Account}, ref, func(e *edit) error {
			change(e)
			return nil
		})
		for _, op := range b.Ops {
			written += len(op.Key) + len(op.Value)
		}
		return err
	}))
	testutil.Must(t, kv.Read(t.Context(), store, kv.Control, func(v kv.View) (err error) {
		g, err = newTestService().readGroup(v, ref) // as after a restart
		return err
	}))
	return g, written
}

func TestMembersOfAnOlderProgramGetRowsAndThenChangeAlone(t *testing.T) {
	s, store, ref := newTestService(), localtest.Open(t, vfs.NewMem()), Ref{Account: "111111111111", Name: "web"}
	var ids, members []string
	for n := range 1000 {
		ids = append(ids, fmt.Sprint("i-", 1000-n)) // the order of the keys is another
		members = append(members, fmt.Sprintf(`{"ID":%q,"Zone":"a","TemplateID":"lt-1","State":"InService"}`, ids[n]))
	}
	var b kv.Batch
	b.Put(groupTable.Key(ref.Account, ref.Name), fmt.Appendf([]byte{1},
		`{"Account":%q,"Name":"web","Activities":1000,"Members":[%s]}`, ref.Account, strings.Join(members, ",")))
	testutil.MustGet(store.Commit(t.Context(), kv.Control, &b))(t)
	saveIn(t, s, store, ref, func(*edit) {})

	g, written := saveIn(t, s, store, ref, func(e *edit) {
		e.Members = slices.Delete(e.Members, 3, 4)
		e.Members[500].Waits = map[string]time.Time{"hook": time.Unix(1, 0)}
	})
	got := opt.Map(g.Members, func(m *Member) string { return m.ID })
	if !slices.Equal(got, slices.Delete(ids, 3, 4)) || len(g.Members[500].Waits) != 1 ||
		g.Members[0].TemplateID != "lt-1" {
		t.Errorf("after two changes the members are %v, and the changed one is %+v", got, g.Members[500])
	}
	if written > 2000 {
		t.Errorf("the change of two members writes %d bytes, want at most 2000", written)
	}
	if _, written := saveIn(t, s, store, ref, func(*edit) {}); written != 0 {
		t.Errorf("no change writes %d bytes", written)
	}
}

func TestOldMembersAreReplacedWithinTheMaintenancePolicy(t *testing.T) {
	for _, c := range []struct {
		policy       *Maintenance
		fewest, most int
	}{{nil, 9, 10}, {&Maintenance{100, 120}, 10, 12}, {&Maintenance{50, 100}, 5, 10}} {
		r := inService(10)
		r.MaxLifetime, r.Maintenance, r.GracePeriod, r.Members[0].Protected = 86400, c.policy, 60, true
		r.step(time.Second)
		if len(r.added) != 10 {
			t.Fatal("members are replaced while the clock is in doubt")
		}
		began, fewest, most := r.now, 10, 0
		for range 100 {
			r.earliest = r.now
			r.step(20 * time.Second)
			fewest = min(fewest, r.count(func(m *Member) bool { return r.now.Sub(m.Since) >= time.Minute }))
			most = max(most, len(r.Members))
		}
		fresh := r.count(func(m *Member) bool { return m.Launched.After(began) })
		if fewest != c.fewest || most != c.most || fresh != 9 || len(r.added) != 28 {
			t.Errorf("%+v: %d new members after %d activities; at least %d were warm, and at most %d active", c, fresh,
				len(r.added), fewest, most)
		}
	}
}

func TestRefreshOfHeavyMembersKeepsTheCapacity(t *testing.T) {
	r := inService(2)
	r.Desired, r.Members[0].Weight, r.Members[1].Weight = 8, 4, 4
	f := r.startRefresh(90, 100)
	for range 20 {
		r.step(20 * time.Second)
		if warm := r.capacity(func(m *Member) bool { return r.now.Sub(m.Since) >= time.Minute }); warm < 7 {
			t.Fatalf("a capacity of %d is warm, want at least 7", warm)
		}
	}
	if f.Status != successful || len(r.Members) != 8 {
		t.Errorf("the refresh is %q with %d members, want success with 8", f.Status, len(r.Members))
	}
}

func TestLargeScaleOutUsesTheWholeWarmPool(t *testing.T) {
	r := inService(2 * maxLaunch)
	r.Pool = &WarmPool{}
	for _, m := range r.Members {
		m.State, m.Warm = InPool, poolStopped
	}
	r.scale()
	r.scale()
	if r.count((*Member).active) != r.Desired {
		t.Errorf("%d members have come from the pool, want %d", r.count((*Member).active), r.Desired)
	}
}

func TestAllocationStrategyTerminatesTheLeastPreferredType(t *testing.T) {
	r := inService(3)
	r.TerminationPolicies = []string{"AllocationStrategy"}
	r.Launcher.Mixed = &Mixed{OnDemandStrategy: "prioritized", Overrides: []Override{{Type: "a"}, {Type: "b"}}}
	r.Members[0].Type, r.Members[1].Type, r.Members[2].Type = "a", "b", "removed"
	if got := r.choose(r.Members, 2); got[0].Type != "removed" || got[1].Type != "b" {
		t.Errorf("the types %s and %s are chosen, want removed and b", got[0].Type, got[1].Type)
	}
}
