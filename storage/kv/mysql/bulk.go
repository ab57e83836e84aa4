package mysql

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Row is a key with its value and revision.
type Row struct {
	Key, Value []byte
	Revision   kv.Index
}

// Import stores rows with their revisions, and deletes the keys of rows with revision 0. The keys must be distinct. The
// index of the shard rises to at least head and to every revision. Import is for a shard that does not serve yet: it
// is not atomic, and may be repeated after an error. An invalid row gives kv.ErrInvalid or kv.ErrTooLarge before
// anything is written.
func (s *Store) Import(ctx context.Context, n kv.Shard, rows []Row, head kv.Index) error {
	sh, err := s.shard(ctx, n)
	if err != nil {
		return err
	}
	rest := make([]row, len(rows))
	for i, r := range rows {
		if len(r.Key) == 0 {
			return fmt.Errorf("%w: empty key", kv.ErrInvalid)
		}
		if len(r.Key) > MaxKeyLen || len(r.Value) > kv.MaxValueLen {
			return fmt.Errorf("%w: key of %d bytes with a value of %d", kv.ErrTooLarge, len(r.Key), len(r.Value))
		}
		rest[i] = row{key: dataKey(r.Key), Value: kv.Value{Data: r.Value, Revision: r.Revision}}
		head = max(head, r.Revision)
	}
	for {
		count := fitting(rest)
		err := sh.transact(ctx, writing, func(ctx context.Context, tx *transaction) error {
			if _, err := tx.read(ctx); err != nil {
				return err
			}
			tx.head = max(tx.head, head)
			return tx.write(ctx, rest[:count])
		})
		if rest = rest[count:]; err != nil || len(rest) == 0 {
			return err
		}
	}
}

// Clear deletes all keys of a shard that does not serve, and keeps the shard's index. Clear is not atomic, and may be
// repeated after an error.
func (s *Store) Clear(ctx context.Context, n kv.Shard) error {
	sh, err := s.shard(ctx, n)
	for more := true; more && err == nil; {
		err = sh.transact(ctx, writing, func(ctx context.Context, tx *transaction) (err error) {
			if _, err = tx.read(ctx); err == nil {
				more, err = tx.deleteSome(ctx, dataClass, dataEnd)
			}
			return err
		})
	}
	return err
}

// Export calls visit for every key of a snapshot of a shard, in ascending order, and returns the snapshot's index. The
// snapshot includes all commits that have returned before the call, and counts only if Export returns nil. An error of
// visit ends the export and is returned. visit owns the row.
//
// Export streams a single SELECT, so the lifetime of a transaction does not limit it, and commits go on meanwhile. The
// database ends the stream if visit blocks for net_write_timeout, by default 60 seconds.
func (s *Store) Export(ctx context.Context, n kv.Shard, visit func(Row) error) (kv.Index, error) {
	floor, err := s.Head(ctx, n)
	if err != nil {
		return 0, err
	}
	stream, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	watchdog := time.AfterFunc(s.timeout, cancel)
	defer watchdog.Stop()
	var visitErr error
	head, err := s.shards[n].stream(stream, floor, func(r Row) error {
		watchdog.Stop()
		visitErr = visit(r)
		watchdog.Reset(s.timeout)
		return visitErr
	})
	if err != nil {
		if stream.Err() != nil {
			err = context.DeadlineExceeded
		}
		return 0, cmp.Or(visitErr, s.interrupted(ctx), classify(err))
	}
	// The stream has no fence. A replaced primary may have shown a commit that no replica has.
	confirmed, err := s.Head(ctx, n)
	if err == nil && confirmed < head {
		err = fmt.Errorf("%w: the primary of shard %d has changed during the export", ErrUnreachable, n)
	}
	return head, err
}

func (sh *shard) stream(ctx context.Context, floor kv.Index, visit func(Row) error) (kv.Index, error) {
	conn, err := sh.store.viewPool.Conn(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if sh.store.dialer.vitess.Load() {
		defer discard(conn) // because of the setting, which lifts the limits on rows and time
		if _, err := conn.ExecContext(ctx, "SET workload = 'olap'"); err != nil {
			return 0, err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rows, err := conn.QueryContext(ctx, selectFresh+"k, rev, v FROM kv WHERE shard = ? ORDER BY k", int64(sh.number))
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	defer cancel() // before Close, which would read all remaining rows
	var head kv.Value
	for first := true; rows.Next(); first = false {
		var r Row
		if err := rows.Scan(&r.Key, (*uint64)(&r.Revision), &r.Value); err != nil {
			return 0, err
		}
		if string(r.Key) == headKey {
			head = kv.Value{Data: r.Value, Revision: r.Revision}
		}
		if first {
			err = sh.checkHead(head, floor)
		} else if r.Key[0] == dataClass[0] {
			r.Key = r.Key[len(dataClass):]
			err = visit(r)
		}
		if err != nil {
			return 0, err
		}
	}
	return head.Revision, cmp.Or(rows.Err(), sh.checkHead(head, floor))
}
