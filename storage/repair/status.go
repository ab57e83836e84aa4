package repair

import (
	"math/bits"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Status is the state of one node's replicator. The JSON names are part of the wire format between nodes.
type Status struct {
	Due      bool        `json:"due,omitempty"`  // a pass was requested and has not ended yet
	Last     *PassResult `json:"last,omitempty"` // result of the last complete pass; nil before the first
	Progress Progress    `json:"progress,omitzero"`
	Busy     bool        `json:"busy,omitempty"` // this node has served clients in the last seconds
}

// Status returns the state of the replicator. The caller must not modify Status.Last.
func (r *Repairer) Status() Status {
	return Status{
		Due: r.served.Load() != r.wakes.Load(), Last: r.lastPass.Load(), Progress: r.counters.progress.get(),
		Busy: r.load.busyHere(),
	}
}

// PartitionSet has a bit for each partition.
type PartitionSet []byte

// Has reports whether p is in the set.
func (s PartitionSet) Has(p blobref.Partition) bool {
	return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0
}

// Len returns the number of partitions in the set.
func (s PartitionSet) Len() (n int) {
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return n
}

// PassResult is the result of a replicator pass. It counts only what is on the devices that can be read.
type PassResult struct {
	Version    uint64       `json:"ring"`
	Partitions PartitionSet `json:"partitions"` // partitions that the pass has checked
	Left       int64        `json:"left"`       // replicas and fragments that are still missing or on a wrong device
	Short      int64        `json:"short"`      // blobs that lack a replica or a fragment
	// Tolerates is how many failure domains can be lost without losing any blob. It is -1 if a blob is unreadable, and
	// ring.MaxReplicas if there are no blobs.
	Tolerates int `json:"tolerates"`
	// blobs of deleted objects, on devices that have missed the deletion, which a later pass will delete
	Obsolete int64 `json:"-"`
	// blobs whose conversion waits for free space
	NeedSpace int64 `json:"-"`
}

// Clean reports whether all blobs are exactly on the working devices that the ring assigns to them.
func (p PassResult) Clean() bool { return p.Left == 0 }

// Add adds the result for other blobs.
func (p *PassResult) Add(o PassResult) {
	p.Left, p.Short, p.Obsolete = p.Left+o.Left, p.Short+o.Short, p.Obsolete+o.Obsolete
	p.Tolerates, p.NeedSpace = min(p.Tolerates, o.Tolerates), p.NeedSpace+o.NeedSpace
	for i, b := range o.Partitions {
		if i == len(p.Partitions) {
			p.Partitions = append(p.Partitions, 0)
		}
		p.Partitions[i] |= b
	}
}

// count adds the given number of blobs, which all have the plan next, to the result.
func (p *PassResult) count(next plan, blobs int64) {
	p.Left += blobs * int64(len(next.write)+next.blocked)
	p.Tolerates = min(p.Tolerates, next.tolerates)
	if next.short {
		p.Short += blobs
	}
	if next.needsSpace {
		p.NeedSpace += blobs
	}
}

// Progress describes the passes that are running. It is the zero value if they have nothing to write. Bytes are those
// of the whole blobs, however many replicas or fragments are written.
type Progress struct {
	BlobsLeft int64 `json:"blobsLeft"`
	BytesLeft int64 `json:"bytesLeft"`
	BytesDone int64 `json:"bytesDone"`
	// SecondsLeft estimates when the slowest node will finish, at the speed so far. It is 0 if the speed is not known
	// yet.
	SecondsLeft int64 `json:"secondsLeft"`
	// Restoring indicates that the current blobs lack redundancy, and survive the loss of only Tolerates failure
	// domains. Otherwise blobs are only moved or converted.
	Restoring bool `json:"restoring"`
	Tolerates int  `json:"tolerates"`
}

// Add adds the progress of another node.
func (p *Progress) Add(o Progress) {
	p.BlobsLeft, p.BytesLeft, p.BytesDone = p.BlobsLeft+o.BlobsLeft, p.BytesLeft+o.BytesLeft, p.BytesDone+o.BytesDone
	p.SecondsLeft = max(p.SecondsLeft, o.SecondsLeft)
	if o.Restoring && (!p.Restoring || o.Tolerates < p.Tolerates) {
		p.Restoring, p.Tolerates = true, o.Tolerates
	}
}

// progressMeter keeps the Progress of this node.
type progressMeter struct {
	mu      sync.Mutex
	now     Progress
	started time.Time // start time of the first blob
	done    int64     // total cost (see cost) of the finished blobs
}

func (m *progressMeter) expect(blobs, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.Add(Progress{BlobsLeft: blobs, BytesLeft: bytes})
}

func (m *progressMeter) begin(next plan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.Restoring, m.now.Tolerates = next.priority() < movePriority, next.tolerates
	if m.started.IsZero() {
		m.started = time.Now()
	}
}

func (m *progressMeter) end(size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Blobs that were written after the survey were not expected.
	m.now.BlobsLeft, m.now.BytesLeft = max(m.now.BlobsLeft-1, 0), max(m.now.BytesLeft-size, 0)
	m.now.BytesDone, m.done = m.now.BytesDone+size, m.done+cost(1, size)
}

func (m *progressMeter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now, m.started, m.done = Progress{}, time.Time{}, 0
}

func (m *progressMeter) get() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.now
	if m.done > 0 {
		speed := float64(m.done) / time.Since(m.started).Seconds()
		p.SecondsLeft = 1 + int64(float64(cost(p.BlobsLeft, p.BytesLeft))/speed)
	}
	return p
}
