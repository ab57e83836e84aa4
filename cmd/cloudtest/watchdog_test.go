package cloudtest

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The watchdog parses stack traces, whose format may change with any release of Go.
func TestWatchdogNamesAMutexWaiterOnlyWhenNothingCanRun(t *testing.T) {
	var (
		dog      watchdog
		mu       sync.Mutex
		idle     atomic.Bool
		observer sync.WaitGroup
	)
	mu.Lock()
	observer.Go(func() { // outside the bubble, like the watchdog
		defer mu.Unlock()
		awaitWaiter := func(stacks func() string) (found string) {
			if err := testutil.Poll(testutil.Timeout, func() error {
				found = stacks()
				if !strings.Contains(found, "[sync.Mutex.Lock") || !strings.Contains(found, "waitForMutex") {
					return fmt.Errorf("got the stacks %q, want the one that waits for the mutex", found)
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
			return found
		}
		stacks := awaitWaiter(allStacks)
		if got := blockers(stacks, *dog.bubble.Load()); got != "" {
			t.Errorf("a goroutine can still run, but the watchdog reports:\n%s", got)
		}
		idle.Store(true)
		got := awaitWaiter(func() string { return blockers(allStacks(), *dog.bubble.Load()) })
		if strings.Contains(got, "\n\n") {
			t.Errorf("the watchdog reports more than the waiter:\n%s", got)
		}
	})
	synctest.Test(t, func(*testing.T) {
		defer dog.feed()()
		go waitForMutex(&mu)
		for !idle.Load() {
			runtime.Gosched()
		}
		time.Sleep(time.Second)
	})
	observer.Wait()
}

func waitForMutex(mu *sync.Mutex) { mu.Lock() }
