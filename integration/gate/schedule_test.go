package main

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

func TestSuitesShareTheMachineUnlessTheyConflict(t *testing.T) {
	for name, c := range map[string]struct {
		a, b    tier.Suite
		minutes float64
	}{
		"small":            {tier.Suite{Cores: 1, GiB: 4}, tier.Suite{Cores: 1, GiB: 4, Traits: tier.Libvirt}, 20},
		"overcommitted":    {tier.Suite{Cores: 1}, tier.Suite{Cores: 1.5}, 25},
		"CPU-bound":        {tier.Suite{Cores: 2}, tier.Suite{Cores: 1}, 40},
		"memory":           {tier.Suite{GiB: 5}, tier.Suite{GiB: 4}, 40},
		"too large":        {tier.Suite{}, tier.Suite{GiB: 100}, 40},
		"first is quiet":   {tier.Suite{Traits: tier.Quiet}, tier.Suite{}, 40},
		"second is quiet":  {tier.Suite{}, tier.Suite{Traits: tier.Quiet}, 40},
		"both use libvirt": {tier.Suite{Traits: tier.Libvirt}, tier.Suite{Traits: tier.Libvirt}, 40},
	} {
		c.a.Name, c.a.Minutes, c.b.Minutes = "a", 20, 20
		got := machine{cores: 2, gib: 8}.estimate([]tier.Suite{c.a, c.b}, func(tier.Suite, time.Duration) {})
		if got.Minutes() != c.minutes {
			t.Errorf("%s: two suites of 20 minutes take %v, want %v minutes", name, got, c.minutes)
		}
	}
}

func TestSearchRotatesThroughTheSuitesUntilTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		suites := searchOrder([]tier.Suite{
			{Name: "recent", Minutes: 5}, {Name: "new", Minutes: 10},
			{Name: "soak", Minutes: 25, Traits: tier.SearchOnly},
		}, []attempt{{Suite: "recent"}, {Suite: "soak"}})
		q := searchQueue{deadline: time.Now().Add(time.Hour), waiting: suites}
		var got []string
		for s, ok := q.next(nil); ok; s, ok = q.next(nil) {
			got = append(got, s.Name)
			time.Sleep(s.Duration())
			q.finished(s, passed)
		}
		if want := []string{"soak", "new", "recent", "new", "recent", "recent"}; !slices.Equal(got, want) {
			t.Errorf("an hour's search ran %v, want %v", got, want)
		}
	})
}

func TestSelectionRefusesASuiteThatWouldNotRun(t *testing.T) {
	for name, searching := range map[string]bool{"long/typo": false, "long/soak-full": false, "lint": true} {
		if got, err := selectSuites(tier.Suites(), []string{name}, searching); err == nil {
			t.Errorf("%s selects %v (search: %t), want an error", name, got, searching)
		}
	}
}
