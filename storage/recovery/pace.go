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

// DefaultRate is the default limit for the bytes that a backup reads per second. On two cores, twice this rate lowered
// the throughput of requests by 6 to 10 %.
const DefaultRate = 32 << 20

// Pace returns a function that limits throughput to perSecond bytes. 0 means no limit.
func Pace(perSecond int64) func(context.Context, int) error {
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

// Throttled returns a target that writes only a tenth of the time if the backup is on the same disk as the data, so
// that the server can use the disk. How much it writes in that time depends on how fast and how busy the disk is.
func Throttled(t backup.Target, place, data string) backup.Target {
	if IsBucket(place) || diskOf(place) != diskOf(data) {
		return t
	}
	return &throttled{Target: t}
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
	mu lock.Mutex
}

// Put implements backup.Target.
func (c *throttled) Put(ctx context.Context, name string, data []byte) error {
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
