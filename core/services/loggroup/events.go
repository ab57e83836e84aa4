package loggroup

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
)

// AWS's limits for a batch.
const (
	day              = int64(24 * time.Hour / time.Millisecond)
	maxAge, maxAhead = 14 * day, day / 12
	maxBatch         = 1 << 20 // bytes
)

// CreateStream creates a stream.
func (s *Service) CreateStream(ctx context.Context, g *Group, name string) error {
	if strings.ContainsAny(name, ":*") {
		return badName("logStreamName", name, "[^:*]*")
	}
	return s.Events.CreateStream(ctx, g.GroupID, name)
}

// Receipt describes which events of a batch were stored: the index range [max(TooOld, Expired), TooNew).
type Receipt struct {
	TooOld, Expired, TooNew int
	Sequence                int64 // grows with the events of the stream
}

func byTime(a, b logstore.Event) int { return cmp.Compare(a.Time, b.Time) }

// Put stores a batch of events, and then the metrics that the group's filters find. It only reads from tx.
func (s *Service) Put(
	ctx context.Context, tx table.Tx, g *Group, stream string, events []logstore.Event,
) (r Receipt, _ error) {
	if !slices.IsSortedFunc(events, byTime) {
		return r, Invalid("Log events in a single PutLogEvents request must be in chronological order.")
	}
	if size := sizeOf(events); size > maxBatch {
		return r, Invalid("Upload too large: %d bytes exceeds limit of %d", size, maxBatch)
	}
	// before returns the number of events earlier than at.
	before := func(at int64) int {
		n, _ := slices.BinarySearchFunc(events, logstore.Event{Position: logstore.Position{Time: at}}, byTime)
		return n
	}
	now := time.Now().UnixMilli()
	r = Receipt{TooOld: before(now - maxAge), Expired: before(s.horizon(g)), TooNew: before(now + maxAhead)}
	if max(r.TooOld, r.Expired) >= r.TooNew {
		// All events are rejected, but a missing stream must still be reported.
		_, err := s.Events.Stream(ctx, g.GroupID, stream)
		return r, err
	}
	if events = events[max(r.TooOld, r.Expired):r.TooNew]; events[len(events)-1].Time-events[0].Time > day {
		return r, Invalid("The batch of log events in a single PutLogEvents request cannot span more than 24 hours.")
	}
	found, err := s.measure(ctx, tx, g, events)
	if err != nil {
		return r, err
	}
	if r.Sequence, err = s.Events.Append(ctx, g.GroupID, s.cipher(ctx, g), stream, events); err != nil {
		return r, err
	}
	s.tally.Add(g.Account, g.Name, "IncomingLogEvents", "None", len(events))
	s.tally.Add(g.Account, g.Name, "IncomingBytes", "Bytes", sizeOf(events))
	s.Recorder.Usage().Add(g.metered(), ingestedBytes, int64(sizeOf(events)))
	s.publish(ctx, g.Account, found)
	return r, nil
}

func sizeOf(events []logstore.Event) (size int) {
	for i := range events {
		size += events[i].Size()
	}
	return size
}

// Read returns a page of the events that have not expired.
func (s *Service) Read(ctx context.Context, g *Group, q logstore.Query) (page logstore.Page, err error) {
	q.Range = q.Intersect(logstore.Range{From: logstore.Position{Time: s.horizon(g)}, To: q.To})
	err = withFairQueuing(ctx, s.reads, g, func() error {
		page, err = s.Events.Read(ctx, g.GroupID, s.cipher(ctx, g), q)
		return err
	})
	return page, err
}

// withFairQueuing runs expensive work in a concurrency slot of the log group's account. It times out before the client
// would.
func withFairQueuing(ctx context.Context, turns *controller.FairSemaphore, g *Group, work func() error) error {
	ctx, cancel := context.WithTimeout(controller.ForAccount(ctx, g.Account), 30*time.Second)
	defer cancel()
	return turns.Do(ctx, work)
}
