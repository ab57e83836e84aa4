package observe

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// LogEvents logs each change of the state of an instance or a snapshot, until ctx is done. It reads the commits of the
// metadata store, so it sees every change, whatever has caused it. In a cluster, the coordinator logs for all nodes.
func LogEvents(ctx context.Context, store kv.Store, rows *records.Store, log *slog.Logger) {
	kv.Coordinate(ctx, store, func(ctx context.Context) {
		e := &events{rows: rows, log: log, since: records.Millis(time.Now())}
		sub := kv.Subscription{Store: store, Logger: log, List: e.list, Apply: e.apply}
		sub.Run(ctx)
	})
}

type events struct {
	rows   *records.Store
	log    *slog.Logger
	since  int64             // changes before this time are not logged
	states map[string]string // keyed by row: the last states of at most maxRemembered snapshots
	forgot bool              // states lacks some snapshots

	// A two-generation cache of the last states of recently written instances, by row key. For an instance in neither
	// map, only changes at or after horizon are logged.
	recent, old map[string]instanceState
	horizon     int64
}

type instanceState struct {
	state   records.State
	changed int64
}

// maxRemembered is how many instances and snapshots list reads, and how many fit into each map of events.
const maxRemembered = 32 << 10

// shouldLog remembers the state of an instance, and reports whether that has yet to be logged.
func (e *events) shouldLog(row []byte, now instanceState) bool {
	before, known := e.recent[string(row)]
	if !known {
		before, known = e.old[string(row)]
	}
	news := known && before.state != now.state || !known && now.changed >= max(e.since, e.horizon)
	// Start a new generation. Move the horizon past the dropped states, so that they are not logged again.
	if e.recent == nil || len(e.recent) >= maxRemembered {
		for _, forgotten := range e.old {
			e.horizon = max(e.horizon, forgotten.changed+1)
		}
		e.horizon = min(e.horizon, records.Millis(time.Now())) // the clock of a host may be wrong
		e.recent, e.old = map[string]instanceState{}, e.recent
	}
	e.recent[string(row)] = now
	return news
}

// list reads the states. After the first time, it logs the changes that the watch has missed.
func (e *events) list(ctx context.Context) error {
	return e.rows.View(ctx, func(v kv.View) error {
		first := e.states == nil
		if first {
			e.states = map[string]string{}
		}
		for _, prefix := range []string{records.InstancePrefix, records.SnapshotPrefix} {
			it := v.Scan(records.PrefixRange(prefix))
			for n, ok := 0, it.First(); ok; n, ok = n+1, it.Next() {
				if n == maxRemembered {
					if prefix == records.SnapshotPrefix {
						e.forgot = true
					}
					break
				}
				e.put(it.Key(), it.Value(), first || e.forgot)
			}
			if err := it.Close(); err != nil {
				return err
			}
		}
		for row := range e.states {
			if _, err := v.Get([]byte(row)); errors.Is(err, kv.ErrNotFound) {
				e.deleted(row)
			}
		}
		return nil
	})
}

func (e *events) apply(_ context.Context, commit kv.Event) error {
	for _, put := range commit.Puts {
		e.put(put.Key, put.Value, false)
	}
	for _, row := range commit.Deletes {
		e.deleted(string(row))
	}
	return nil
}

// put logs the state of an instance or snapshot row if it has changed. It ignores undecodable rows, which other readers
// report. mayBeOld means that the row may predate the start of logging.
func (e *events) put(row, value []byte, mayBeOld bool) {
	isNews := func(state string, changed int64) bool {
		before, known := e.states[string(row)]
		if !known && len(e.states) >= maxRemembered {
			for other := range e.states { // evict an arbitrary entry
				delete(e.states, other)
				break
			}
			e.forgot = true
		}
		e.states[string(row)] = state
		switch {
		case known:
			return before != state
		// The snapshot may have been logged and then evicted, so log only a change of the last minute.
		case e.forgot && (mayBeOld || state == records.SnapshotCompleted):
			return changed >= max(e.since, records.Millis(time.Now().Add(-time.Minute)))
		}
		return !mayBeOld || changed >= e.since
	}
	switch {
	case bytes.HasPrefix(row, []byte(records.InstancePrefix)):
		if p, err := records.ProgressOf(value); err != nil || !e.shouldLog(row, instanceState{p.State, p.Changed}) {
			return
		}
		var i records.Instance
		if records.Schema.Decode(value, &i) == nil {
			e.logInstance(&i)
		}
	case bytes.HasPrefix(row, []byte(records.SnapshotPrefix)):
		var s records.Snapshot
		if records.Schema.Decode(value, &s) != nil {
			return
		}
		state := s.State
		if s.Recycled {
			state = "recycled"
		}
		if isNews(state, max(s.Started, s.Completed)) {
			e.logSnapshot(&s, state)
		}
	}
}

func (e *events) logInstance(i *records.Instance) {
	level, message, more := slog.LevelInfo, "instance "+i.State.String(), []any{"instance", i.ID, "account", i.Account}
	if i.State == records.Pending && !i.HasRun {
		message, more = "instance launched", append(more, "type", i.Type, "image", i.Image)
	}
	if i.Reason.Code != "" && !i.Active() {
		more = append(more, "reason", i.Reason.Message)
		if i.Reason.Code == records.ReasonInternal {
			level = slog.LevelWarn
		}
	}
	e.log.Log(context.Background(), level, message, more...)
}

func (e *events) logSnapshot(s *records.Snapshot, state string) {
	more := []any{"snapshot", s.ID, "account", s.Account, "volume", s.Volume}
	if state == records.SnapshotError {
		e.log.Warn("snapshot failed", append(more, "reason", s.Message)...)
		return
	}
	e.log.Info("snapshot "+state, more...)
}

func (e *events) deleted(row string) {
	if id, ok := strings.CutPrefix(row, records.SnapshotPrefix); ok && (e.states[row] != "" || e.forgot) {
		e.log.Info("snapshot deleted", "snapshot", id)
	}
	delete(e.states, row)
	delete(e.recent, row)
	delete(e.old, row)
}
