package topic

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

const (
	// maxReceived bounds the size of one delivery batch: a receive stops after the message that brings it to 1 MiB.
	maxReceived = 2 * queue.MaxMessage
	// expansion is the memory needed per message byte. JSON escaping can turn one byte into six, and the result is
	// copied a few times.
	expansion = 24
	// externalMemory is the part of an account's budget that HTTP and mail deliveries may hold. Their endpoints can
	// hang, and the rest keeps the account's alarms and queue deliveries running meanwhile.
	externalMemory = controller.AccountMemory / 2
)

// reservation is the memory that one delivery batch holds.
type reservation struct {
	external *semaphore.Weighted // nil for a delivery to a queue
	bytes    int
}

// reserve blocks until it has reserved memory for the largest possible batch. The caller must release it by shrinking
// it to zero.
func (d *delivery) reserve(ctx context.Context) (*reservation, error) {
	r := &reservation{bytes: expansion * maxReceived}
	if d.to.Protocol != toQueue {
		limit, _ := d.external.LoadOrStore(d.to.Topic.Account, semaphore.NewWeighted(externalMemory))
		r.external = limit.(*semaphore.Weighted)
		if err := r.external.Acquire(ctx, int64(r.bytes)); err != nil {
			return nil, err
		}
	}
	if err := controller.Reserve(ctx, r.bytes); err != nil {
		r.shrink(ctx, 0)
		return nil, err
	}
	return r, nil
}

// shrink reduces the memory reservation to fit messages of the given total size.
func (r *reservation) shrink(ctx context.Context, size int) {
	bytes := min(r.bytes, expansion*size)
	if r.external != nil {
		r.external.Release(int64(r.bytes - bytes))
	}
	r.bytes = bytes
	_ = controller.Reserve(ctx, bytes) // a smaller reservation cannot fail
}
