package metric

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Stat selects a metric of an account, and says how its data is summarized.
type Stat struct {
	Namespace, Name string
	Dimensions      []Dimension `json:",omitempty"`
	Unit            string      `json:",omitempty"` // empty selects the data of all units
	Statistic       string      // see [Distribution.Statistic]
	Period          int         // seconds: 1, 5, 10, 20, 30 or a multiple of 60
}

// Check returns an error of kind errs.Invalid if a field is not valid.
func (q *Stat) Check() error {
	// Test the name by computing the statistic of a dummy sample.
	if _, ok := (&Distribution{Count: 1}).Statistic(q.Statistic); !ok && !IsExtended(q.Statistic) {
		return invalid(InvalidValue, "The statistic %s is not supported. This server has SampleCount, Sum, Average, "+
			"Minimum, Maximum, p0 to p100, and trimmed statistics such as tm99.", errs.Clip(q.Statistic))
	}
	return cmp.Or(checkPeriod(q.Period), checkSeries("", q.Namespace, q.Name, q.Dimensions))
}

func checkPeriod(seconds int) error {
	if seconds <= 0 || seconds%60 != 0 && !slices.Contains([]int{1, 5, 10, 20, 30}, seconds) {
		return invalid(InvalidValue, "The parameter Period must be 1, 5, 10, 20, 30 or a multiple of 60.")
	}
	return nil
}

// Point is the data of one period and one unit.
type Point struct {
	Time int64 // the start of the period, in Unix seconds
	Unit string
	Data Distribution
}

// visitor receives data with its time in Unix seconds.
type visitor func(at int64, unit string, d Distribution)

// Read returns the data from start to before end, both in Unix seconds, sorted by time. The first period begins at
// start. Periods without data are omitted. The points have percentiles only if the statistic of q is extended.
func (s *Store) Read(ctx context.Context, account string, q *Stat, start, end int64) ([]Point, error) {
	return (&reader{Store: s}).read(ctx, account, q, start, end)
}

// A read may hold maxHeld bins in memory, which take 32 MiB. A point counts as pointBins bins besides its own.
const maxHeld, pointBins = 2 << 20, 10

// reader reads metrics sequentially.
type reader struct {
	*Store
	held  int // bins that the current read holds in memory
	steps int // the work of all reads, in the unit of maxSteps
}

func (s *reader) read(ctx context.Context, account string, q *Stat, start, end int64) ([]Point, error) {
	s.held = 0
	if err := q.Check(); err != nil {
		return nil, err
	}
	type slot struct {
		at   int64
		unit string
	}
	var points []Point
	index, merge := map[slot]int{}, (*Distribution).mergeTotals
	if IsExtended(q.Statistic) {
		merge = (*Distribution).Merge
	}
	add := func(at int64, unit string, d Distribution) {
		s.steps += len(d.Bins)
		if q.Unit != "" && q.Unit != unit {
			return
		}
		at -= (at - start) % int64(q.Period)
		i, ok := index[slot{at, unit}]
		if !ok {
			i, points = len(points), append(points, Point{Time: at, Unit: unit})
			index[slot{at, unit}], s.held = i, s.held+pointBins
		}
		before := len(points[i].Data.Bins)
		merge(&points[i].Data, d)
		s.held += len(points[i].Data.Bins) - before
	}
	var err error
	source := (&Source{account, q.Namespace, q.Dimensions})
	switch {
	case Reserved(q.Namespace):
		err = s.readRecorded(ctx, source, q.Name, start, end, add)
	case q.Period < 60:
		err = s.readSeconds(ctx, source, q, start, end, add)
	default:
		err = s.readCustom(ctx, minuteRows, source, q.Name, start, end, add)
	}
	slices.SortFunc(points, func(a, b Point) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time),
			cmp.Compare(a.Unit, b.Unit))
	})
	return points, err
}

// readSeconds reads high-resolution data, and falls back to per-minute data where there is none.
func (s *reader) readSeconds(ctx context.Context, source *Source, q *Stat, start, end int64, visit visitor) error {
	var minutes []Point // read first, so that a concurrent Put seen in the minute rows is also seen in the second rows
	err := s.readCustom(ctx, minuteRows, source, q.Name, start, end, func(at int64, unit string, d Distribution) {
		if !IsExtended(q.Statistic) {
			d.Bins = nil
		}
		minutes, s.held = append(minutes, Point{at, unit, d}), s.held+pointBins+len(d.Bins)
	})
	if err != nil {
		return err
	}
	hasSeconds := map[int64]bool{}
	// Read past the end, to learn whether the last minute has any high-resolution data.
	err = s.readCustom(ctx, secondRows, source, q.Name, start, end+60, func(at int64, unit string, d Distribution) {
		hasSeconds[at-at%60] = true
		if at < end {
			visit(at, unit, d)
		}
	})
	for _, p := range minutes {
		if !hasSeconds[p.Time] {
			visit(p.Time, p.Unit, p.Data)
		}
	}
	return err
}

func (s *reader) readCustom(
	ctx context.Context, f family, source *Source, name string, start, end int64, visit visitor,
) error {
	series := source.hash(name)
	return s.scan(ctx, source.Account, f, series[:], start, end, func(at int64, unit, data []byte) error {
		r := decoder{rest: data}
		visit(at, string(unit), r.distribution())
		return r.err
	})
}

// readRecorded reads a built-in (AWS/) metric from the blocks of every node that has recorded the source.
func (s *reader) readRecorded(ctx context.Context, source *Source, name string, start, end int64, visit visitor) error {
	var nodes []string // in a fixed order, so that floating-point sums are reproducible
	until, prefix, id := map[string]int64{}, source.listingKey(""), source.hash("")
	err := s.view(ctx, s.shardOf(source.Account), func(v kv.View) error {
		it := v.Scan(below(prefix))
		for ok := it.First(); ok; ok = it.Next() {
			node := string(it.Key()[len(prefix):])
			nodes, until[node] = append(nodes, node), listedUntil(it.Value())
		}
		return it.Close()
	})
	for i := 0; i < len(nodes) && err == nil; i++ {
		lane, end := laneOf(nodes[i], id.lane()), min(end, until[nodes[i]])
		err = s.scan(ctx, nodes[i], blockRows, lane, start, end, func(at int64, _, data []byte) error {
			return searchBlock(data, id, name, func(unit string, d Distribution) { visit(at, unit, d) })
		})
	}
	return err
}

// scan reads the rows of stream, which is a custom series or a lane (one hash partition of a node's blocks), from the
// shard of the owning account or node. suffix is the part of the key after the time.
func (s *reader) scan(
	ctx context.Context, owner string, f family, stream []byte, start, end int64,
	row func(at int64, suffix, data []byte) error,
) (err error) {
	start, end = max(start, f.oldest()), min(end, time.Now().Add(maxAhead).Unix()+1)
	// Keys are partitioned by span (a day or an hour), so each span needs its own scan.
	for ; start < end && err == nil; start += f.span() - start%f.span() {
		prefix := slices.Clip(f.prefix(stream, start))
		err = s.view(ctx, s.shardOf(owner), func(v kv.View) (err error) {
			it := v.Scan(kv.ScanOptions{
				Lower: keys.AppendUint64(prefix, uint64(start)), Upper: keys.AppendUint64(prefix, uint64(end)),
			})
			for ok := it.First(); ok && err == nil; ok = it.Next() {
				rest := it.Key()[len(prefix):]
				err = row(int64(binary.BigEndian.Uint64(rest)), rest[8:], it.Value())
				s.steps += 1 + len(it.Value())>>10
				if s.held > maxHeld {
					err = tooManyDatapoints()
				}
			}
			return errors.Join(err, it.Close())
		})
	}
	return err
}
