package cluster

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestNamesOfBalancersAreCachedAndOutlastFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c nameCache
		a, b := []netip.Addr{netip.MustParseAddr("10.0.0.1")}, []netip.Addr{netip.MustParseAddr("10.0.0.2")}
		for n, step := range []struct {
			after          time.Duration
			limited, fails bool
			stored, want   []netip.Addr
			err            error
		}{
			{limited: true, stored: a, fails: true}, {err: io.EOF, fails: true}, {}, {stored: a, want: a},
			{stored: b, want: a}, {after: nameLifetime, err: io.EOF, want: a}, {stored: b, want: a},
			{after: nameLifetime, limited: true, stored: b, want: b}, {after: nameLifetime}, {err: io.EOF, fails: true},
		} {
			time.Sleep(step.after)
			got, err := c.resolve("web", func() bool { return !step.limited },
				func() ([]netip.Addr, error) { return step.stored, step.err })
			if !slices.Equal(got, step.want) || (err != nil) != step.fails {
				t.Errorf("step %d returned %v, %v; want %+v", n, got, err, step)
			}
		}
		for n := range 2 * maxCachedNames {
			c.put(fmt.Sprint(n), a)
		}
		if len(c.names) != maxCachedNames {
			t.Errorf("the cache has %d names, want %d", len(c.names), maxCachedNames)
		}
	})
}
