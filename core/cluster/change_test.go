package cluster_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/repair"
)

func TestOnlyOneOfTwoSimultaneousDrainsPasses(t *testing.T) {
	ctx, h := t.Context(), &hosts{calls: map[string]bool{}}
	a := start(t, "a", "", false, h)
	b := start(t, "b", a.token(t), false, h)
	start(t, "c", a.token(t), false, h)
	nodes := map[string]*server{"a": a, "b": b}
	change := func(verb, name string) (err error) {
		testutil.Eventually(t, verb+" has a known outcome", func() bool {
			_, err = nodes[name].ChangeNode(ctx, cluster.Change{Verb: verb, Node: name})
			return err == nil || errs.KindOf(err) == errs.Conflict
		})
		return err
	}
	for round := range 3 {
		testutil.Eventually(t, "both nodes see three working devices", func() bool {
			all := slices.Concat(a.ring.Pool().Usage(), b.ring.Pool().Usage())
			return len(all) == 6 && !slices.ContainsFunc(all, func(u blobpool.DeviceUsage) bool {
				return !u.Works || !u.Device.AcceptsData()
			})
		})
		var drains sync.WaitGroup
		for name := range nodes {
			drains.Go(func() { t.Logf("the drain of %s returned %v", name, change("drain", name)) })
		}
		drains.Wait()
		var draining []string
		for _, m := range testutil.MustGet(membership.ReadRoster(ctx, a.store))(t).Nodes {
			if m.State == membership.Draining {
				draining = append(draining, m.Name)
			}
		}
		testutil.Must(t, a.ring.Reload(ctx))
		if width := a.ring.Ring().Width(); len(draining) != 1 || width != 2 {
			t.Fatalf("in round %d the nodes %v are draining and %d devices take data, want one node and 2 devices",
				round, draining, width)
		}
		if err := change("promote", draining[0]); err != nil {
			t.Fatalf("the promotion of the draining node returned %v", err)
		}
	}
}

func TestStatusPromisesOnlyWhatWasObserved(t *testing.T) {
	ctx, h := t.Context(), &hosts{calls: map[string]bool{}}
	a := start(t, "a", "", false, h)
	start(t, "b", a.token(t), false, h)
	c := start(t, "c", a.token(t), false, h)
	says := func(tolerates int, text string) {
		t.Helper()
		testutil.EventuallySucceeds(t, "the status says "+text, func() error {
			s, err := a.Status(ctx)
			if err != nil || s.Tolerates != tolerates || !strings.Contains(fmt.Sprint(s.Problems, s.Summary), text) {
				time.Sleep(200 * time.Millisecond)
				return fmt.Errorf("status %+v, error %v; want %d tolerated failures", s, err, tolerates)
			}
			return nil
		})
	}
	says(0, "the blob replicas are being checked") // the fake repairer has made no pass
	pass := func(partitions byte) *repair.PassResult {
		rg := a.ring.Ring()
		return &repair.PassResult{Version: rg.Version(),
			Partitions: bytes.Repeat([]byte{partitions}, rg.Partitions()/8)}
	}
	a.repairer.last.Store(pass(0x0F))
	c.repairer.last.Store(pass(0xF0))
	says(1, "Any one node may fail.")
	c.Stop()
	testutil.Must(t, c.node.Disconnect())
	says(0, "aureole cluster remove --force c")
}
