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

// RowPrefix and the id of a node are the key of the node's record in the control shard.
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

// load continues the steady time of the last record.
func (g *Guard) load(ctx context.Context) error {
	last, err := g.lastRecord(ctx)
	if err != nil {
		return err
	}
	g.checked = readUptime(g.cfg.Machine)
	wall, monotonic := g.cfg.Machine.Clocks()
	if last.Steady.IsZero() {
		last = record{Wall: wall, Steady: wall}
	}
	stop := wall.Sub(last.Wall) // after a reboot, only the wall clock can measure the downtime
	if last.Boot != "" && last.Boot == g.checked.boot && last.SinceBoot <= g.checked.sinceBoot {
		stop = g.checked.sinceBoot - last.SinceBoot
	}
	g.confirmed, g.lagging = last.Confirmed, last.Lagging
	if !plausibleStop(stop) {
		stop, g.lagging = 0, true
	}
	g.origin, g.opened = last.Steady.Add(stop-monotonic), monotonic
	return nil
}

// lastRecord returns the record of this node. A new node, or a server that was restored from a backup, inherits the
// newest record of another node, and with it that node's suspicion of clock skew.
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

// save writes the record if it is old, or no longer true. The caller has the lock checking.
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
	if _, err = g.cfg.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &b); err == nil {
		g.saved = r
	}
	return err
}
