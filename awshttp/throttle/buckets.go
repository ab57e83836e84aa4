package throttle

import "sync"

// bucketCallers counts the calls of an account that hold a slot or wait for one, by the hash of their S3 bucket. Calls
// without a bucket count as one more bucket. It is used only while accounts compete, and is safe for concurrent use.
type bucketCallers struct {
	mu      sync.Mutex
	callers map[uint64]int
	busiest uint64 // may lag until the bucket that is now the busiest gets its next call
}

// enter counts a call. It reports whether the bucket has at most a quarter of the busiest bucket's calls.
func (b *bucketCallers) enter(bucket uint64) (light bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.callers == nil {
		b.callers = map[uint64]int{}
	}
	b.callers[bucket]++
	if b.callers[bucket] > b.callers[b.busiest] {
		b.busiest = bucket
	}
	return 4*b.callers[bucket] <= b.callers[b.busiest]
}

func (b *bucketCallers) leave(bucket uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.callers[bucket]--; b.callers[bucket] == 0 {
		delete(b.callers, bucket)
	}
}
