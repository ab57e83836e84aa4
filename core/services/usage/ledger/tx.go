package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// rowOverhead is the bytes charged to Quota for a daily usage row (sheet) or a state row, in addition to its ID and
// tags.
const rowOverhead = 256

// pass is a sequence of ledger commits, each conditional on the head revision that the previous one wrote. So no other
// writer can have posted an inbox record that the pass has read.
type pass struct {
	*Ledger
	head     Head
	revision kv.Index
}

// ErrAhead means that the ledger has usage dated in the future. See [Ledger.Rewind].
var ErrAhead = errors.New(`usage was recorded while the clock was ahead; if the clock is right now, run ` +
	`"aureole usage rewind"`)

// begin reads the head and starts a pass. The pass is usable even if the error is ErrAhead.
func (l *Ledger) begin(ctx context.Context) (*pass, error) {
	p := &pass{Ledger: l}
	err := kv.Read(ctx, l.Store, Shard, func(v kv.View) (err error) {
		p.head, p.revision, err = ReadHead(v)
		return err
	})
	if err == nil {
		err = p.deleteTaken(ctx)
	}
	if now := l.now(); p.head.Began == 0 {
		p.head.Began, p.head.Through = now, now
	} else if err == nil && p.head.Through > now+Hour {
		err = fmt.Errorf("%w (usage is recorded up to %s)", ErrAhead, time.Unix(p.head.Through, 0).UTC())
	}
	return p, err
}

// deleteTaken deletes the inbox records that the last commit consumed.
func (p *pass) deleteTaken(ctx context.Context) error {
	if len(p.head.Taken) == 0 {
		return nil
	}
	shards := []kv.Shard{kv.Shard(p.head.TakenFrom)}
	if int(p.head.TakenFrom) >= p.Store.Shards() { // a restore has merged the shards of a database
		shards = kv.IndexShards(p.Store)
	}
	for _, shard := range shards {
		var b kv.Batch
		for _, key := range p.head.Taken {
			b.Delete(key)
		}
		if _, err := p.Store.Commit(ctx, shard, &b); err != nil {
			return err
		}
	}
	p.head.Taken = nil
	return nil
}

// commit commits the head, and what plan has changed. The pass ends after an error.
func (p *pass) commit(ctx context.Context, plan func(*tx) error) error {
	t := &tx{pass: p, now: p.now(), rows: map[string]controlstore.Record{}, used: map[string]int64{}}
	before := string(schema.Encode(&p.head))
	err := kv.Read(ctx, p.Store, Shard, func(v kv.View) (err error) {
		t.view, t.began = v, time.Now()
		if t.lost, err = readOutages(v); err == nil {
			err = plan(t)
		}
		return cmp.Or(err, t.err)
	})
	if err != nil || len(t.rows) == 0 && string(schema.Encode(&p.head)) == before {
		return cmp.Or(err, ctx.Err())
	}
	for key, record := range t.rows {
		if record == nil {
			t.batch.Delete([]byte(key))
		} else {
			t.batch.Put([]byte(key), schema.Encode(record))
		}
	}
	for key, n := range t.used {
		t.batch.Put([]byte(key), kv.EncodeCounter(n))
	}
	p.head.Rewrite(&t.batch, p.revision)
	result, err := p.Store.Commit(ctx, Shard, &t.batch)
	if err != nil {
		return err
	}
	p.revision = result.Index
	return p.deleteTaken(ctx)
}

// setHead commits a change of the head alone.
func (p *pass) setHead(ctx context.Context, change func(*Head)) error {
	return p.commit(ctx, func(*tx) error { change(&p.head); return nil })
}

// rewrite calls change for the rows within the bounds, in as many commits as that needs.
func (p *pass) rewrite(ctx context.Context, bounds kv.ScanOptions, change func(*tx, kv.Iterator) error) (err error) {
	for bounds.Lower != nil && err == nil {
		err = p.commit(ctx, func(t *tx) (err error) {
			read := 0
			bounds.Lower, err = scan(t.view, bounds, func(it kv.Iterator) (bool, error) {
				err := change(t, it)
				read++
				return !t.full() && read < 10*pageRows, err
			})
			return err
		})
	}
	return err
}

// tx collects the changes of one commit. After the first error, reads find nothing, and the commit is not made.
type tx struct {
	*pass
	now   int64
	began time.Time // start time of the view
	view  kv.View
	batch kv.Batch
	rows  map[string]controlstore.Record // to write, by key; nil deletes the row
	used  map[string]int64               // the counters of Quota, by key
	lost  map[string]outages             // keyed by host
	bytes int                            // approximate size of rows
	err   error
}

func (t *tx) full() bool {
	return len(t.rows) >= pageRows || t.bytes >= pageBytes || time.Since(t.began) > kv.ReadBudget
}

// set stages a row write, or a deletion if record is nil. record is encoded at commit time, so later changes to it are
// included.
func (t *tx) set(key []byte, record controlstore.Record) {
	if record != nil && t.rows[string(key)] != record {
		t.bytes += len(key) + record.Msgsize()
	}
	t.rows[string(key)] = record
}

// load returns a row with the changes so far, or a new record and false.
func load[T any, P interface {
	*T
	msgp.Unmarshaler
}](t *tx, key []byte) (record P, exists bool) {
	if changed, ok := t.rows[string(key)]; ok && changed != nil {
		return changed.(P), true
	} else {
		record = new(T)
		if ok {
			return record, false
		}
	}
	revision, err := get(t.view, key, record)
	t.err = cmp.Or(t.err, err)
	return record, revision != 0
}

// charge charges bytes to an account's quota, unless they do not fit.
func (t *tx) charge(account string, day int64, bytes int) (fits bool) {
	key := append(monthKey(bytesPrefix, day), account...)
	used, known := t.used[string(key)]
	if !known {
		var err error
		used, err = controlstore.Counter(t.view, key)
		t.err = cmp.Or(t.err, err)
	}
	if fits = int64(bytes) <= t.Limit(account)-used; fits {
		t.used[string(key)] = used + int64(bytes)
	}
	return fits
}

// writer returns a function that adds usage to a resource's sheets. If a new sheet would exceed Quota, the usage goes
// to the account-wide sheet instead.
func (t *tx) writer(r meter.Resource, s *state) writeLine {
	return func(day int64, usageType string, l line) {
		key := sheetKey(r, day)
		to, exists := load[sheet](t, key)
		if !exists && r.ID != "" {
			if to.Tags = s.tagsOn(day); !t.charge(r.Account, day, rowOverhead+len(r.ID)+len(to.Tags)) {
				key = sheetKey(meter.Resource{Account: r.Account, Service: r.Service}, day)
				to, _ = load[sheet](t, key)
			}
		}
		to.add(usageType, l)
		t.set(key, to)
	}
}
