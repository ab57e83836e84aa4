package attempts

import (
	"net/netip"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func address(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
}

// try makes an attempt, and reports whether it was admitted.
func try(l *Limiter, name string, source netip.Addr, right bool) bool {
	end, _ := l.Begin("account", name, source)
	if end != nil {
		end(right)
	}
	return end != nil
}

func TestGuessesInAnHour(t *testing.T) {
	for what, c := range map[string]struct {
		guess func(n int) (string, netip.Addr)
		want  int
	}{
		"one name from one source": {func(int) (string, netip.Addr) { return "ann", address(1) }, 10 + 60},
		"many names from one source": {func(n int) (string, netip.Addr) {
			return strconv.Itoa(n), address(1)
		}, 30 + 360},
		"one name from many sources": {func(n int) (string, netip.Addr) { return "ann", address(n) }, 100 + 360},
		"one name from one IPv6 network": {func(n int) (string, netip.Addr) {
			return "ann", netip.AddrFrom16([16]byte{0: 0x20, 14: byte(n >> 8), 15: byte(n)})
		}, 10 + 60},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, admitted := NewLimiter(), 0
			for n := range 3601 {
				if name, source := c.guess(n); try(l, name, source, false) {
					admitted++
				}
				time.Sleep(time.Second)
			}
			if admitted != c.want {
				t.Errorf("%s: %d guesses were admitted, want %d", what, admitted, c.want)
			}
		})
	}
}

func TestStrangersDoNotLockAUserOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, office, home := NewLimiter(), address(1), address(2)
		try(l, "ann", office, true)
		for range 3600 {
			try(l, "ann", address(3), false)
			time.Sleep(time.Second)
		}
		if !try(l, "ann", home, true) {
			t.Error("a single source has locked the user out of a new place")
		}
		for n := range 2 * maxBuckets {
			try(l, "ann", address(n+10), false)
			try(l, strconv.Itoa(n), office, false)
			try(l, strconv.Itoa(n), address(n+10), false)
		}
		if !try(l, "ann", office, true) || !try(l, "ann", home, true) {
			t.Error("many sources have locked the user out of a known place")
		}
		if len(l.full) > maxBuckets+10 {
			t.Errorf("the limiter has %d buckets, want about %d at most", len(l.full), maxBuckets)
		}
		time.Sleep(20 * time.Minute)
		if !try(l, "ann", address(4), true) || len(l.full) > 3 {
			t.Errorf("after the attack the user is refused, or %d buckets remain", len(l.full))
		}
	})
}

func TestConcurrentAttemptsAreLimited(t *testing.T) {
	l := NewLimiter()
	try(l, "ann", address(0), true)
	running := func(source func(n int) netip.Addr) (n int) {
		for i := range 1000 {
			if end, _ := l.Begin(strconv.Itoa(i), "ann", source(i)); end != nil {
				n++
			}
		}
		return n
	}
	one := running(func(int) netip.Addr { return address(1) })
	if all := one + running(func(n int) netip.Addr { return address(n + 2) }); one != 4 || all != 32 {
		t.Errorf("%d attempts of a source and %d in all run at once, want 4 and 32", one, all)
	}
	if !try(l, "ann", address(0), true) {
		t.Error("the attempts of strangers keep a known user out")
	}
}

func TestSlowAttemptsOfOneAccountLeaveSlotsForOthers(t *testing.T) {
	for _, succeededBefore := range []bool{false, true} {
		l := NewLimiter()
		for n := 0; n < 100 && succeededBefore; n++ {
			try(l, strconv.Itoa(n), address(n), true)
		}
		for n := range 100 {
			l.Begin("account", strconv.Itoa(n), address(n))
		}
		if end, _ := l.Begin("other", "ann", address(200)); end == nil {
			t.Errorf("unfinished attempts of one account (succeeded before: %t) block another account", succeededBefore)
		}
	}
}
