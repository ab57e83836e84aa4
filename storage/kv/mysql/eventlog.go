package mysql

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Commits store their events only while a watcher holds a lease on the shard. The lease's expiry time is stored in the
// shard's head row, in Unix seconds of the database's clock, and stays there until the last event has been deleted.
const (
	leaseMark     = ", logged until "
	leaseDuration = 5 * time.Minute
	leaseRenewal  = time.Minute
)

// An event is JSON and a newline, divided into rows of eventPartBytes, so that a full page fits into a result.
const eventPartBytes = resultBytes / statementRows

func eventKey(index kv.Index, part uint32) string {
	return string(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64([]byte(eventClass), uint64(index)), part))
}

// parseHead splits the value of a head. leaseEnd is 0 for a shard without events.
func parseHead(data []byte) (identity string, leaseEnd int64) {
	identity, end, found := strings.Cut(string(data), leaseMark)
	if found {
		leaseEnd, _ = strconv.ParseInt(end, 10, 64)
	}
	identity, _, _ = strings.Cut(identity, keysMark)
	return identity, leaseEnd
}

// now returns the Unix time of the shard's server.
func (tx *transaction) now(ctx context.Context) (seconds int64, err error) {
	err = tx.conn.QueryRowContext(ctx, selectFresh+"UNIX_TIMESTAMP() FROM kv WHERE shard = ? AND k = ?",
		int64(tx.number), []byte(headKey)).Scan(&seconds)
	return seconds, err
}

// trimLog deletes the events that are no longer needed, and reports whether new events must be stored.
func (tx *transaction) trimLog(ctx context.Context) (leased bool, err error) {
	if tx.leaseEnd == 0 {
		return false, nil
	}
	now, err := tx.now(ctx)
	if err != nil {
		return false, err
	}
	if now < tx.leaseEnd {
		if kept := tx.store.keptEvents; tx.head > kept {
			_, err = tx.deleteSome(ctx, eventClass, eventKey(tx.head-kept, 0))
		}
		return true, err
	}
	// The lease has expired. [eventClass, dataClass) is the whole event log.
	more, err := tx.deleteSome(ctx, eventClass, dataClass)
	if !more {
		tx.leaseEnd = 0
	}
	return false, err
}

// trimIdleLog trims the log of one shard whose lease has ended, because that shard may get no further commit.
func (s *Store) trimIdleLog(ctx context.Context, heads []kv.Value) error {
	for _, i := range rand.Perm(len(heads)) {
		if _, end := parseHead(heads[i].Data); end == 0 || end > time.Now().Unix() {
			continue
		}
		return s.shards[i].transact(ctx, writing, func(ctx context.Context, tx *transaction) error {
			// Without keys, read and write access only the shard's head row.
			if _, err := tx.read(ctx); err != nil {
				return err
			}
			if _, err := tx.trimLog(ctx); err != nil {
				return err
			}
			return tx.write(ctx, nil)
		})
	}
	return nil
}

// logEvent stores the event of a batch that is about to be applied.
func (c *changes) logEvent(ctx context.Context, b *kv.Batch) error {
	event := kv.Event{Index: c.tx.head}
	for _, o := range b.Ops {
		switch o.Kind {
		case kv.OpPut:
			event.Puts = append(event.Puts, kv.KV{Key: o.Key, Value: o.Value})
		case kv.OpAdd:
			sum, _, _ := c.sum(o.Key, o.Delta)
			event.Counters = append(event.Counters, kv.KV{Key: o.Key, Value: kv.EncodeCounter(sum)})
		case kv.OpDelete:
			event.Deletes = append(event.Deletes, o.Key)
		case kv.OpDeleteRange:
			keys, err := c.keysIn(ctx, dataKey(o.Key), dataKey(o.Value))
			if err != nil {
				return err
			}
			event.Deletes = append(event.Deletes, keys...)
		}
	}
	data, err := json.Marshal(event)
	var part uint32
	for chunk := range slices.Chunk(append(data, '\n'), eventPartBytes) {
		c.put(eventKey(event.Index, part), chunk, event.Index)
		part++
	}
	return err
}

// keysIn returns the user keys (without the class byte) of the rows in [from, to), including those written by earlier
// batches in this transaction.
func (c *changes) keysIn(ctx context.Context, from, to string) (keys [][]byte, err error) {
	for key := range c.dirty {
		if from <= key && key < to {
			keys = append(keys, []byte(key[len(dataClass):]))
		}
	}
	for {
		// A value limit of 0 fetches only the keys.
		rows, err := c.tx.query(ctx, 0, "k >= ? AND k < ? ORDER BY k LIMIT ?", []byte(from), []byte(to), statementRows)
		for _, r := range rows {
			from = r.key + "\x00"
			if !c.dirty[r.key] {
				keys = append(keys, []byte(r.key[len(dataClass):]))
			}
		}
		if err != nil || len(rows) < statementRows {
			return keys, err
		}
	}
}
