package logstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	pageBytes = 1 << 20
	// A read returns its page pageTime after it first moves past its start position. Before it can move, it must read
	// every chunk that overlaps that position. maxTime, and maxChunks per hour of events, bound that work.
	pageTime, maxTime = time.Second, 20 * time.Second
	maxChunks         = 200_000
	// EndOfTime is later than any event.
	EndOfTime = 1e15
)

var errLimitExceeded = errs.New(errs.Limit, "LimitExceededException",
	"Too many events have about the same time. Select fewer log streams.")

// Position orders the events of a group. When used as a range bound, it points just before its event.
type Position struct{ Time, Stream, Number int64 }

// Compare is like cmp.Compare.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Time, q.Time), cmp.Compare(p.Stream, q.Stream), cmp.Compare(p.Number, q.Number))
}

// Next returns the bound just after an event.
func (p Position) Next() Position { return Position{p.Time, p.Stream, p.Number + 1} }

// Range is the half-open interval [From, To). Its times lie between 0 and [EndOfTime].
type Range struct{ From, To Position }

// Intersect returns the overlap of two ranges.
func (r Range) Intersect(o Range) Range {
	if o.From.Compare(r.From) > 0 {
		r.From = o.From
	}
	if o.To.Compare(r.To) < 0 {
		r.To = o.To
	}
	return r
}

func (r Range) overlaps(o Range) bool { return r.From.Compare(o.To) < 0 && o.From.Compare(r.To) < 0 }

func (k chunk) span() Range {
	return Range{Position{k.First, k.Stream, 0}, Position{k.Last, k.Stream + 1, 0}}
}

// Query selects events.
type Query struct {
	Range
	Streams  []string                  // empty for all. If it has one name, that stream must exist.
	Prefix   string                    // prefix of the names of streams
	Match    func(message string) bool // nil for all
	Backward bool
	Limit    int
}

// Page is the result of a query. It may be empty although it is not the last.
type Page struct {
	Events []Event   // in the direction of the query
	Rest   *Position // From for the next page (To if reading backward); nil on the last page
}

// reader builds one page of results. It shrinks the query's range as the page fills.
type reader struct {
	Query
	Page
	size            int // total size of Events
	began, advanced time.Time
	open            func(chunk) ([]Event, error)
}

// Read returns the first page of a query.
func (s *Store) Read(ctx context.Context, g GroupID, cipher Cipher, q Query) (Page, error) {
	r := reader{Query: q, began: time.Now()}
	err := s.view(ctx, g.Account, func(v kv.View) error {
		r.open = func(k chunk) ([]Event, error) {
			switch stream, err := g.stream(v, k.Name); {
			case errors.Is(err, ErrNoStream), err == nil && stream.Number != k.Stream:
				// The chunk's stream is being deleted.
				return nil, nil
			case err != nil:
				return nil, err
			}
			return s.readChunk(v, g, cipher, k)
		}
		if len(q.Streams) != 1 {
			return r.walk(v, func(at int64) []byte { return g.key(chunksByTime, at) })
		}
		stream, err := g.stream(v, q.Streams[0])
		if err != nil {
			return err
		}
		return r.walk(v, func(at int64) []byte { return g.key(chunksByStream, stream.Number, at) })
	})
	r.trim()
	return r.Page, err
}

// walk reads chunks hour by hour until the page is complete. key returns the index key for a timestamp.
func (r *reader) walk(v kv.View, key func(int64) []byte) error {
	var chunks []chunk
	current := int64(-1)
	// Chunks are indexed by their last event and never span two hours, so scan to the end of To's hour.
	bounds := kv.ScanOptions{Lower: key(r.From.Time), Upper: key((r.To.Time/hour + 1) * hour)}
	err := scan(v, bounds, r.Backward, func(it kv.Iterator) (bool, error) {
		var k chunk
		if err := decode(it.Value(), &k); err != nil {
			return false, err
		}
		if start := k.Last / hour * hour; start != current {
			err := r.readHour(chunks)
			chunks, current = nil, start
			// Stop if the page has ended (Rest is set) before this hour.
			if err != nil || !r.enter(Range{Position{Time: start}, Position{Time: start + hour}}) && r.Rest != nil {
				return false, err
			}
		}
		if strings.HasPrefix(k.Name, r.Prefix) && (len(r.Streams) == 0 || slices.Contains(r.Streams, k.Name)) {
			chunks = append(chunks, k)
		}
		if len(chunks) > maxChunks || time.Since(r.began) > maxTime {
			return false, errLimitExceeded
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	return r.readHour(chunks)
}

// order compares positions in the direction of the query.
func (r *reader) order(a, b Position) int {
	if r.Backward {
		return b.Compare(a)
	}
	return a.Compare(b)
}

// start returns the bound of a range that the query reaches first.
func (r *reader) start(of Range) Position {
	if r.Backward {
		return of.To
	}
	return of.From
}

// endBefore truncates the page just before a range, where the next page will start.
func (r *reader) endBefore(next Range) {
	r.Rest = new(r.start(next))
	if r.Backward {
		r.From = *r.Rest
	} else {
		r.To = *r.Rest
	}
}

// enter reports whether the page needs the next chunk or hour. It ends the page there if the time is up.
func (r *reader) enter(next Range) bool {
	if !r.overlaps(next) {
		return false
	}
	// Time out only beyond the start position, so that every page makes progress.
	if r.order(r.start(next), r.start(r.Range)) > 0 {
		if r.advanced = cmp.Or(r.advanced, time.Now()); time.Since(r.advanced) > pageTime {
			r.endBefore(next)
			return false
		}
	}
	return true
}

func (r *reader) includes(e Event) bool { return r.overlaps(Range{e.Position, e.Next()}) }

// readHour adds the matching events from one hour's chunks to the page, opening the chunks in query order.
func (r *reader) readHour(chunks []chunk) error {
	slices.SortFunc(chunks, func(a, b chunk) int { return r.order(r.start(a.span()), r.start(b.span())) })
	for _, k := range chunks {
		if !r.enter(k.span()) {
			continue
		} else if time.Since(r.began) > maxTime {
			return errLimitExceeded
		}
		events, err := r.open(k)
		if err != nil {
			return err
		}
		for _, e := range events {
			if r.includes(e) && (r.Match == nil || r.Match(e.Message)) {
				r.Events, r.size = append(r.Events, e), r.size+e.Size()
			}
		}
		if len(r.Events) > r.Limit || r.size > pageBytes {
			r.trim()
		}
	}
	return nil
}

// trim sorts the events, and ends the page before the first that does not fit.
func (r *reader) trim() {
	r.Events = slices.DeleteFunc(r.Events, func(e Event) bool { return !r.includes(e) })
	slices.SortFunc(r.Events, func(a, b Event) int { return r.order(a.Position, b.Position) })
	r.size = 0
	for i, e := range r.Events {
		if i == r.Limit || i > 0 && r.size+e.Size() > pageBytes {
			r.endBefore(Range{e.Position, e.Next()})
			r.Events = slices.Delete(r.Events, i, len(r.Events))
			return
		}
		r.size += e.Size()
	}
}
