package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// This file detects an incompletely imported SQL dump. An import can stop early or skip rows and still include a
// shard's head row, which sorts first. So every read also fetches the shard's tail, a sentinel row that sorts last. The
// head also stores the shard's key count, which a Store checks against the table before first using the shard, and
// again after any failure.
const (
	tailKey  = dataEnd
	keysMark = ", keys "

	// maxCounted is the key count above which a shard's count is not verified. Counting that many keys takes about a
	// third of a second.
	maxCounted = 1_000_000
	// uncounted is the key count stored for a shard that had more than maxCounted keys when Recount ran.
	uncounted = 1 << 62

	// format is the suffix of Store.identity. Heads of formerFormat have no key count, and their shards no tail.
	format, formerFormat = "format 7", "format 1"
)

// owns reports whether a head names this store, in a format that needs no conversion. The next commit writes the
// current format, which older releases refuse.
func (s *Store) owns(owner string) bool {
	found, ok := strings.CutPrefix(owner, strings.TrimSuffix(s.identity, format))
	return ok && slices.Contains([]string{format, "format 6", "format 5", "format 4", "format 3", "format 2"}, found)
}

var errOldFormat = fmt.Errorf("%w: its older format is converted once all shards are there", ErrEmpty)

// keyCount parses the key count from a head row's value.
func keyCount(head []byte) int64 {
	_, rest, _ := strings.Cut(string(head), keysMark)
	number, _, _ := strings.Cut(rest, ",")
	n, _ := strconv.ParseInt(number, 10, 64)
	return n
}

func (sh *shard) lacksRows(how string) error {
	return fmt.Errorf("%w: %w: shard %d %s", ErrEmpty, ErrPartial, sh.number, how)
}

// checkComplete returns ErrPartial if the shard of a transaction is known to lack rows.
func (tx *transaction) checkComplete(ctx context.Context, hasTail bool) error {
	if !hasTail {
		return tx.lacksRows("has no last row")
	} else if verdict := tx.counted.Load(); verdict != nil {
		return *verdict
	}
	return tx.compareKeys(ctx, tx.conn, tx.keys)
}

// compareKeys checks the shard's row count against the count in its head, and caches the result. expected is a recent
// key count, used to skip empty and very large shards. Head and rows are read by one statement, and so from one
// snapshot.
func (sh *shard) compareKeys(ctx context.Context, conn *sql.Conn, expected int64) (verdict error) {
	if 0 < expected && expected <= maxCounted {
		var rows int64
		var head []byte
		err := conn.QueryRowContext(ctx, selectFresh+"COUNT(*) - 1, MAX(IF(k = ?, v, NULL)) "+
			"FROM kv WHERE shard = ? AND (k = ? OR k >= ? AND k < ?)", []byte(headKey),
			int64(sh.number), []byte(headKey), []byte(dataClass), []byte(dataEnd)).Scan(&rows, &head)
		if err != nil {
			return err
		}
		if want := keyCount(head); rows < want {
			verdict = sh.lacksRows(fmt.Sprintf("has %d of %d keys", rows, want))
		}
	}
	sh.counted.Store(&verdict)
	return verdict
}

// checkShards checks that every shard has its tail row, and counts the keys of some shards that are not known to be
// complete.
func (s *Store) checkShards(ctx context.Context, heads []kv.Value) (partial error) {
	tails, err := s.readRows(ctx, tailKey)
	if err != nil {
		return err
	}
	for i, budget := 0, int64(maxCounted); i < len(heads); i++ {
		sh, keys := &s.shards[i], keyCount(heads[i].Data)
		switch verdict := sh.counted.Load(); {
		case tails[i].Revision == 0:
			// A nil pointer forces a new count.
			sh.counted.Store(nil)
			err = sh.lacksRows("has no last row")
		// The shard is known to be complete, is empty, or is too large to count. A pointer to a nil error marks it as
		// passed.
		case verdict != nil && *verdict == nil, keys == 0, keys > maxCounted:
			sh.counted.Store(new(error))
		case budget > 0:
			budget -= keys
			err = s.withConn(ctx, func(ctx context.Context, c *sql.Conn) error { return sh.compareKeys(ctx, c, keys) })
		case verdict != nil:
			err = *verdict
		}
		if err != nil && !errors.Is(err, ErrPartial) {
			return err
		}
		partial = cmp.Or(partial, err)
	}
	return partial
}

// Recount declares the rows that the database has now to be complete, which ends ErrPartial. The error is ErrEmpty if
// a head is missing.
func (s *Store) Recount(ctx context.Context) error { return s.recount(ctx, true) }

// recount writes the tail and the key count of all shards, or only of those in formerFormat.
func (s *Store) recount(ctx context.Context, all bool) error {
	heads, err := s.readRows(ctx, headKey)
	if err != nil {
		return err
	}
	var due []*shard
	for i, head := range heads {
		if err := s.shards[i].checkHead(head, 0); errors.Is(err, errOldFormat) || err == nil && all {
			due = append(due, &s.shards[i])
		} else if err != nil {
			return err
		}
	}
	for _, sh := range due {
		if err := sh.transact(ctx, writing, recountShard); err != nil {
			return err
		}
		sh.counted.Store(nil)
	}
	return nil
}

func recountShard(ctx context.Context, tx *transaction) error {
	head, err := tx.query(ctx, resultBytes, "k = ?", []byte(headKey))
	if err != nil || len(head) == 0 {
		return cmp.Or[error](err, ErrEmpty)
	}
	tx.setHead(head[0].Value)
	const keys = "k >= ? AND k < ?"
	// Probe for a key past the first maxCounted, to avoid counting a huge shard.
	beyond, err := tx.query(ctx, 0, keys+" ORDER BY k LIMIT ?, 1", []byte(dataClass), []byte(dataEnd), maxCounted)
	tx.keys = uncounted
	if err == nil && len(beyond) == 0 {
		err = tx.conn.QueryRowContext(ctx, selectFresh+"COUNT(*) FROM kv WHERE shard = ? AND "+keys+" FOR UPDATE",
			int64(tx.number), []byte(dataClass), []byte(dataEnd)).Scan(&tx.keys)
	}
	if err != nil {
		return err
	}
	return tx.write(ctx, []row{{key: tailKey, Value: kv.Value{Revision: 1}}})
}
