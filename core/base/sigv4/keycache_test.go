package sigv4

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestKeyCacheEvictsUnusedKeysBeforeItIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newKeyCache(1000)
		use := func(accessKey string) *keyEntry {
			e, fresh := c.get(keyID{accessKeyID: accessKey}, "secret")
			if fresh {
				c.put(e)
			}
			return e
		}
		idle, busy := use("idle"), use("busy")
		for minute := range 15 {
			time.Sleep(time.Minute)
			use(fmt.Sprint("session", minute))
			if use("busy") != busy {
				t.Fatalf("a key in use was derived again in minute %d", minute)
			}
		}
		if use("idle") == idle {
			t.Error("a key is still cached after 15 minutes without use")
		}
	})
}
