package clock

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowPrefix, followed by a node ID, is the key of that node's clock record in the control shard.
const RowPrefix = "clock."

const (
	saveInterval = 10 * time.Minute
	saveTimeout  = 3 * time.Second
)

// record is the state of a Guard at one moment.
type record struct {
	Wall      time.Time     `json:"wall"`
	Steady    time.Time     `json:"steady"`
	Boot      string        `json:"boot"`
	SinceBoot time.Duration `json:"sinceBoot"`
	Confirmed bool          `json:"confirmed,omitempty"`
	Lagging   bool          `json:"lagging,omitempty"`
}

// load restores the steady time (the guard's jump-free clock) from the last record, and advances it by the downtime if
// that is plausible.
func (g *Guard) load(ctx context.Context) error {
	last, err := g.lastRecord(ctx)
	if err != nil {
		return err
	}
	g.checked = readUptime(g.cfg.Machine)
	wall, monotonic := g.cfg.Machine.Clocks()
	// There is no record, so this is the first start.
	if last.Steady.IsZero() {
		last = record{Wall: wall, Steady: wall}
	}
	stop := wall.Sub(last.Wall) // after a reboot, only the wall clock can measure the downtime
	if last.Boot != "" && last.Boot == g.checked.boot && last.SinceBoot <= g.checked.sinceBoot {
		stop = g.checked.sinceBoot - last.SinceBoot
	}
	g.confirmed, g.lagging = last.Confirmed, last.Lagging
	if !plausibleStop(stop) {
		// Do not count the downtime. The steady time then lags behind the real time.
		stop, g.lagging = 0, true
	}
	g.origin, g.opened = last.Steady.Add(stop-monotonic), monotonic
	return nil
}

// lastRecord returns the record of this node. A new node, or a server that was restored from a backup, inherits the
// newest record of another node, including any clock jump that it shows.
func (g *Guard) lastRecord(ctx context.Context) (last record, _ error) {
	err := kv.Read(ctx, g.cfg.Store, kv.Control, func(v kv.View) (err error) {
		it := v.Scan(kv.ScanOptions{Lower: []byte(RowPrefix), Upper: keys.PrefixEnd([]byte(RowPrefix))})
		newest, own := kv.Index(0), false
		for ok := it.First(); ok && !own && err == nil; ok = it.Next() {
			if own = bytes.Equal(it.Key(), g.row()); own || it.Revision() > newest {
				newest, last = it.Revision(), record{}
				err = json.Unmarshal(it.Value(), &last)
				last.Confirmed = last.Confirmed && own
			}
		}
		return errors.Join(err, it.Close())
	})
	return last, err
}

func (g *Guard) row() []byte { return []byte(RowPrefix + g.cfg.Node) }

// save writes the record if the saved one is older than saveInterval or the state has changed. The caller holds
// g.checking.
func (g *Guard) save(ctx context.Context) error {
	g.mu.RLock()
	now := readUptime(g.cfg.Machine)
	_, _, ahead := g.read()
	steady := g.origin.Add(now.monotonic)
	r := record{steady.Add(ahead).UTC(), steady.UTC(), now.boot, now.sinceBoot, g.confirmed, g.lagging}
	g.mu.RUnlock()
	if s := g.saved; r.Steady.Sub(s.Steady).Abs() < saveInterval && (ahead-s.Wall.Sub(s.Steady)).Abs() < time.Minute &&
		r.Confirmed == s.Confirmed && r.Lagging == s.Lagging {
		return nil
	}
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	var b kv.Batch
	b.Put(g.row(), data)
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	// The commit may use reserved space, so that it works on a nearly full disk.
	if _, err = g.cfg.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &b); err == nil {
		g.saved = r
	}
	return err
}
