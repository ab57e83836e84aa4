package netfw

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestShareLeavesCapacityForAnotherAccount(t *testing.T) {
	const size = 1600 // the budget is 1,200
	for _, test := range []struct {
		used map[string]int
		want int
	}{
		{nil, 1200},
		{map[string]int{"a": 100}, 1100},
		{map[string]int{"a": 600}, 600},
		{map[string]int{"a": 5000}, 600},
		{map[string]int{"a": 600, "b": 100}, 550},
		{map[string]int{"a": 600, "b": 600}, 400},
		{map[string]int{"a": 900, "b": 900, "c": 900, "d": 40}, 290},
	} {
		if got := share(size, test.used); got != test.want {
			t.Errorf("the share with %v in use is %d, want %d", test.used, got, test.want)
		}
	}
}

func TestSocketsAreSharedByAccountAndInstance(t *testing.T) {
	l := newGuestLimits(0)
	var leaves []func()
	takeAll := func(account string, instance, iface int) (got int) {
		for ; ; got++ {
			leave, ok := l.open(guestKey{account, fmt.Sprint("i-", instance), fmt.Sprint("eni-", instance, iface)})
			if !ok {
				return got
			}
			leaves = append(leaves, leave)
		}
	}
	held := 0
	for instance := range 100 {
		got := 0
		for iface := range 8 {
			got += takeAll("a", instance, iface)
		}
		held += got
		if got > guestSockets {
			t.Errorf("an instance with eight interfaces got %d sockets, want at most %d", got, guestSockets)
		}
	}
	if held > defaultSockets/2 {
		t.Errorf("one account got %d of %d sockets, want at most half", held, defaultSockets)
	}
	if got := takeAll("b", 0, 0); got != guestSockets {
		t.Errorf("an instance of another account got %d sockets, want %d", got, guestSockets)
	}
	for _, leave := range leaves {
		leave()
	}
	if l.free != defaultSockets || len(l.sockets) != 0 {
		t.Errorf("after all sockets were closed, %d are free and %v in use; want all free", l.free, l.sockets)
	}
}

func TestForwardedQueriesAreLimitedByAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newGuestLimits(0)
		forwarded := func(account string, tcp bool) (got int) {
			for k := range 2 * forwardRate {
				if leave, ok := l.forward(guestKey{account, fmt.Sprint("i-", k), fmt.Sprint("eni-", k)}, tcp); ok {
					got++
					leave()
				}
			}
			return got
		}
		if a, b := forwarded("a", false), forwarded("b", true); a != forwardRate || b != forwardRate/tcpQueryCost {
			t.Errorf("%d queries by UDP and %d of another account by TCP were forwarded at once, want %d and %d", a, b,
				forwardRate, forwardRate/tcpQueryCost)
		}
		time.Sleep(time.Second / 2)
		if got := forwarded("a", false); got != forwardRate/2 {
			t.Errorf("%d queries were forwarded half a second later, want %d", got, forwardRate/2)
		}
	})
}
