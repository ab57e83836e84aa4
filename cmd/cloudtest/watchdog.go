package cloudtest

import (
	"context"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// watchdog detects that virtual time can never advance again. It judges by the states of the goroutines and not by a
// timeout, so a slow machine causes no false alarm.
type watchdog struct {
	stop    context.CancelFunc
	seconds atomic.Int64           // elapsed virtual time
	bubble  atomic.Pointer[string] // the synctest bubble's name in stack traces
}

var (
	bubbleName = regexp.MustCompile(`synctest bubble \d+`)
	// blockedState matches the header of a goroutine that only another goroutine or process can wake.
	blockedState = regexp.MustCompile(`\[(sync\.|chan |select|IO wait)`)
)

// newWatchdog must be called outside the bubble. stalled gets the stacks of the goroutines that hold up the clock.
func newWatchdog(stalled func(stacks string)) *watchdog {
	const interval, confirmations = 10 * time.Second, 2
	ctx, cancel := context.WithCancel(context.Background())
	w := &watchdog{stop: cancel}
	go func() {
		var seen int64
		for strikes := 0; testutil.Sleep(ctx, interval); {
			stacks := ""
			// Inspect the goroutines only if virtual time has stood still since the last check.
			if bubble := w.bubble.Load(); bubble != nil && w.seconds.Load() == seen {
				stacks = blockers(allStacks(), *bubble)
			}
			seen = w.seconds.Load()
			strikes++
			if stacks == "" {
				strikes = 0
			} else if strikes == confirmations {
				stalled(stacks)
			}
		}
	}()
	return w
}

// feed must be called inside the bubble. It reports the progress of virtual time until stop is called.
func (w *watchdog) feed() (stop func()) {
	w.bubble.Store(new(string(bubbleName.Find(debug.Stack()))))
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for testutil.Sleep(ctx, time.Second) {
			w.seconds.Add(1)
		}
	}()
	return cancel
}

func allStacks() string {
	buffer := make([]byte, 64<<20)
	return string(buffer[:runtime.Stack(buffer, true)])
}

// blockers returns the stacks of a bubble's goroutines that are blocked, but not durably. It returns "" if any
// goroutine of the bubble can run.
func blockers(stacks, bubble string) string {
	var found []string
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		header, _, _ := strings.Cut(stack, "\n")
		switch {
		case bubbleName.FindString(header) != bubble, strings.Contains(header, "(durable)"):
		case blockedState.MatchString(header):
			found = append(found, stack)
		default:
			return ""
		}
	}
	return strings.Join(found, "\n\n")
}
