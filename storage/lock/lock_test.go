package lock_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/storage/lock"
)

func TestHoldersExcludeEachOtherWhileVirtualTimePasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m lock.Mutex
		var holders sync.WaitGroup
		start := time.Now()
		for range 100 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				if m.TryLock() {
					t.Error("TryLock has locked a mutex that is held")
				}
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(start); took != 100*time.Second {
			t.Errorf("100 holders of a second each took %v", took)
		}
		if !m.TryLock() {
			t.Error("the mutex is still locked")
		}
	})
}

func TestWriterWaitsForEarlierReadersAndHoldsUpLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m lock.RWMutex
		start := time.Now()
		hold := func(lock, unlock func(), wantWait time.Duration) {
			go func() {
				lock()
				defer unlock()
				if waited := time.Since(start); waited != wantWait {
					t.Errorf("got the lock after %v, want %v", waited, wantWait)
				}
				time.Sleep(time.Second)
			}()
			synctest.Wait()
		}
		hold(m.RLock, m.RUnlock, 0)
		hold(m.RLock, m.RUnlock, 0)
		hold(m.Lock, m.Unlock, time.Second)
		hold(m.RLock, m.RUnlock, 2*time.Second)
		time.Sleep(time.Minute)
	})
}
