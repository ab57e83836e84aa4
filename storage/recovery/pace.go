package recovery

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// AutoRate is the rate that has no limit on an idle server, and is busyRate while the server has clients.
const AutoRate = -1

// busyRate is in bytes per second. On two cores, twice this rate lowered the throughput of requests by 6 to 10 %.
const busyRate = 32 << 20

// Busy reports whether a server has clients now. nil stands for a stopped server.
type Busy func() bool

// Pace returns a function that limits throughput to perSecond bytes, which may be AutoRate. 0 means no limit.
func Pace(perSecond int64, busy Busy) func(context.Context, int) error {
	if perSecond == AutoRate && busy != nil {
		limited := Pace(busyRate, nil)
		return func(ctx context.Context, n int) error {
			if busy() {
				return limited(ctx, n)
			}
			return ctx.Err()
		}
	}
	if perSecond <= 0 {
		return func(ctx context.Context, _ int) error { return ctx.Err() }
	}
	// A burst takes a quarter of a second. Longer ones would noticeably delay other requests.
	l := rate.NewLimiter(rate.Limit(perSecond), int(min(max(perSecond/4, 1<<16), 1<<30)))
	return func(ctx context.Context, n int) error {
		for n > 0 {
			k := min(n, l.Burst())
			if err := l.WaitN(ctx, k); err != nil {
				return err
			}
			n -= k
		}
		return nil
	}
}

// Throttled returns a target that writes only a tenth of the time if the backup is on the same disk as the data
// and the server is busy. How much it writes in that time depends on how fast and how busy the disk is.
func Throttled(t backup.Target, place, data string, busy Busy) backup.Target {
	if busy == nil || IsBucket(place) || diskOf(place) != diskOf(data) {
		return t
	}
	return &throttled{Target: t, busy: busy}
}

// diskOf returns the device number of the file system that path is on or will be on, or 0 if it is unknown.
func diskOf(path string) uint64 {
	path, err := filepath.Abs(path)
	for err == nil {
		info, serr := os.Stat(path)
		if serr == nil {
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				return uint64(st.Dev)
			}
			return 0
		}
		if path == filepath.Dir(path) {
			return 0
		}
		path = filepath.Dir(path)
	}
	return 0
}

// minThrottledWrite is the minimum size of writes that delay others noticeably. Smaller writes are few.
const minThrottledWrite = 1 << 20

type throttled struct {
	backup.Target
	busy Busy
	mu   lock.Mutex
}

// Put implements backup.Target.
func (c *throttled) Put(ctx context.Context, name string, data []byte) error {
	if !c.busy() {
		return c.Target.Put(ctx, name, data)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	begin := time.Now()
	if err := c.Target.Put(ctx, name, data); err != nil || len(data) < minThrottledWrite {
		return err
	}
	t := time.NewTimer(9 * time.Since(begin))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
