package volume

import (
	"context"
	"iter"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

// Storing a snapshot takes cores and disk from the guest. So while the guest is busy with its disks, the upload works
// only a fifth of the time.
const (
	busyRequests  = 100 // reads and writes a second
	uploadStep    = 100 * time.Millisecond
	pausesPerStep = 4
	longestPause  = 2 * time.Second
)

// throttle returns the blocks, with pauses between them while a guest is busy. requests counts its reads and writes;
// after an error the guest counts as idle.
func throttle(
	ctx context.Context, blocks iter.Seq2[int64, bool], requests func() (int64, error),
) iter.Seq2[int64, bool] {
	return func(yield func(int64, bool) bool) {
		before, err := requests()
		counted, resumed := time.Now(), time.Now()
		for index, read := range blocks {
			if worked := time.Since(resumed); err == nil && worked >= uploadStep {
				var now int64
				now, err = requests()
				busy := err == nil && float64(now-before) >= busyRequests*time.Since(counted).Seconds()
				before, counted = now, time.Now()
				if busy {
					controller.Sleep(ctx, min(pausesPerStep*worked, longestPause))
				}
				resumed = time.Now()
			}
			if !yield(index, read) {
				return
			}
		}
	}
}
