package remote_test

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Every third key is absent. With large values, not all keys fit in one response.
func TestConcurrentGetsShareCalls(t *testing.T) {
	const keys = 90
	for _, size := range []int{1, testutil.Size(48<<10, 200<<10)} { // the large values overflow one response
		inThree(t, func(t *testing.T, c *cluster) {
			value := func(n int) []byte { return bytes.Repeat([]byte{byte(n)}, size) }
			for n := range keys {
				if n%3 > 0 {
					b := new(kv.Batch)
					b.Put(fmt.Append(nil, n), value(n))
					testutil.MustGet(c.Commit(t.Context(), kv.Control, b))(t)
				}
			}
			time.Sleep(time.Second)
			var messages atomic.Int64
			c.net.Partition(func(from, _ string) bool {
				if from == "client" {
					messages.Add(1)
				}
				return false
			})
			var all sync.WaitGroup
			for n := range keys {
				all.Go(func() {
					v, err := c.Get(t.Context(), kv.Control, fmt.Append(nil, n))
					if n%3 == 0 && !errors.Is(err, kv.ErrNotFound) ||
						n%3 > 0 && (err != nil || !bytes.Equal(v.Data, value(n))) {
						t.Errorf("key %d has %v (%d bytes), %v", n, v.Data[:min(len(v.Data), 4)], len(v.Data), err)
					}
				})
			}
			all.Wait()
			if size == 1 && messages.Load() > keys/4 {
				t.Errorf("%d Gets took %d messages", keys, messages.Load())
			}
		})
	}
}
