package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The first byte of the column k is the class of a row.
const (
	// The shard's head row: rev is the last commit index; v is Store.identity with keysMark and leaseMark.
	headKey = "\x00"
	// Rows that readers update to prove the server is primary; a random second byte spreads contention.
	fenceClass = "\x01"
	eventClass = "\x02" // see eventKey
	dataClass  = "\x03" // followed by the caller's key
	dataEnd    = "\x04"
)

// Limits that keep a statement and its result within Vitess's defaults of 16 MiB and 10,000 rows.
const (
	statementRows  = 1024
	statementBytes = 2 << 20  // a single row may have more
	resultBytes    = 12 << 20 // maximum size of values
)

// selectFresh begins every query. Without the directive, vttablet may return the result of an equal, earlier query.
const selectFresh = "SELECT /*vt+ CONSOLIDATOR=disabled */ "

// row is a row of the table. A revision of 0 means a key that does not exist.
type row struct {
	key string // with its class
	kv.Value
	omitted bool // Data was too large for the result
}

// mode is the kind of a transaction.
type mode int

const (
	reading mode = iota // each statement is consistent in itself
	viewing             // all statements read one snapshot
	writing             // reads lock their rows, the head first
)

// transaction is a transaction on one shard. After any error its connection must be discarded: the database may have
// rolled back, and would commit further statements one by one.
type transaction struct {
	*shard
	conn  *sql.Conn
	mode  mode
	begun bool
	floor kv.Index // the shard had reached this index before the transaction began

	head     kv.Index // set by read
	leaseEnd int64    // set by read
	keys     int64    // number of rows of dataClass; set by read
	changed  bool     // the transaction has changed the head, so it needs no fence and must not be repeated
}

func (sh *shard) begin(ctx context.Context, pool *sql.DB, m mode) (*transaction, error) {
	conn, err := pool.Conn(ctx)
	if err != nil {
		return nil, err
	}
	tx := &transaction{shard: sh, conn: conn, mode: m, floor: kv.Index(sh.seen.Load())}
	// A plain read needs an explicit transaction only if it will write a fence row.
	if tx.begun = m != reading || sh.store.dialer.fence; tx.begun {
		err = tx.exec(ctx, "BEGIN")
	}
	if err == nil {
		err = sh.checkSettings(ctx, conn)
	}
	if err != nil {
		discard(conn)
		return nil, err
	}
	return tx, nil
}

// transact runs body in a transaction and commits, with retries. body must begin with a call of read.
func (sh *shard) transact(ctx context.Context, m mode, body func(context.Context, *transaction) error) error {
	return sh.retry(ctx, func(ctx context.Context, e endpoint) error {
		tx, err := sh.begin(ctx, e.pool, m)
		if err != nil {
			return err
		}
		if err := body(ctx, tx); err != nil {
			discard(tx.conn)
			return err
		}
		return tx.commit(ctx)
	})
}

// commit ends the transaction and releases its connection. Success proves that the server was still the primary.
func (tx *transaction) commit(ctx context.Context) (err error) {
	if tx.store.dialer.fence && !tx.changed {
		// The row must really change. Otherwise MySQL logs nothing and waits for no replica.
		err = tx.exec(ctx, "INSERT INTO kv (shard, k, rev, v) VALUES (?, ?, 1, '') "+
			"ON DUPLICATE KEY UPDATE rev = rev + 1", int64(tx.number), append([]byte(fenceClass), byte(rand.Uint32())))
	}
	if err == nil && tx.begun {
		if err = tx.exec(ctx, "COMMIT"); err != nil && tx.changed {
			err = fmt.Errorf("%w: the index database has not confirmed a commit: %s", kv.ErrUnknownOutcome,
				describe(err))
		}
	}
	if err != nil {
		discard(tx.conn)
		return err
	}
	tx.observe(tx.head)
	_ = tx.conn.Close() // the commit stands
	return nil
}

func (tx *transaction) exec(ctx context.Context, statement string, args ...any) error {
	_, err := tx.conn.ExecContext(ctx, statement, args...)
	return err
}

// query returns the rows of the shard for a condition on k. Values above maxValue bytes are omitted.
func (tx *transaction) query(ctx context.Context, maxValue int, condition string, args ...any) ([]row, error) {
	if tx.mode == writing {
		condition += " FOR UPDATE" // a plain SELECT may read a snapshot from before the wait for the head's lock
	}
	rows, err := tx.conn.QueryContext(ctx,
		selectFresh+"k, rev, IF(LENGTH(v) <= ?, v, NULL) AS v FROM kv FORCE INDEX (PRIMARY) WHERE shard = ? AND "+condition,
		append([]any{int64(maxValue), int64(tx.number)}, args...)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var found []row
	var r row
	for rows.Next() {
		if err := rows.Scan(&r.key, (*uint64)(&r.Revision), &r.Data); err != nil {
			return nil, err
		}
		r.omitted = r.Data == nil
		found = append(found, r)
	}
	return found, rows.Err()
}

// read returns the values of those keys that exist. Each statement also reads and checks the shard's head row and its
// tail (see tailKey).
func (tx *transaction) read(ctx context.Context, keys ...string) (map[string]kv.Value, error) {
	values := make(map[string]kv.Value, len(keys))
	chunks := slices.Collect(slices.Chunk(keys, statementRows))
	if len(chunks) == 0 {
		// Even without keys, run one query for the head and the tail.
		chunks = [][]string{nil}
	}
	for i := 0; i < len(chunks); i++ {
		chunk := chunks[i]
		rows, err := tx.query(ctx, resultBytes/max(1, len(chunk)), "k IN ("+placeholders("?", len(chunk)+2)+")",
			appendKeys([]any{[]byte(headKey), []byte(tailKey)}, chunk)...)
		if err != nil {
			return nil, err
		}
		var head kv.Value
		var hasTail bool
		for _, r := range rows {
			switch {
			case r.key == headKey:
				head = r.Value
			case r.key == tailKey:
				hasTail = true
			case !r.omitted:
				values[r.key] = r.Value
			case len(chunk) == 1:
				return nil, errOversized
			default:
				// The value exceeded its share of the result, so fetch it in a query of its own.
				chunks = append(chunks, []string{r.key})
			}
		}
		if err := tx.checkHead(head, tx.floor); err != nil {
			return nil, err
		}
		tx.setHead(head)
		if err := tx.checkComplete(ctx, hasTail); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (tx *transaction) setHead(head kv.Value) {
	tx.head, tx.keys = head.Revision, keyCount(head.Data)
	_, tx.leaseEnd = parseHead(head.Data)
}

var errOversized = fmt.Errorf("%w: a value is larger than any that Aureole writes", ErrForeign)

// headRow returns the row that stores tx.head, tx.keys and tx.leaseEnd.
func (tx *transaction) headRow() row {
	data := fmt.Append(nil, tx.store.identity, keysMark, tx.keys)
	if tx.leaseEnd != 0 {
		data = fmt.Append(data, leaseMark, tx.leaseEnd)
	}
	return row{key: headKey, Value: kv.Value{Data: data, Revision: tx.head}}
}

// write stores the head and rows, and deletes the rows with revision 0. The keys must be distinct.
func (tx *transaction) write(ctx context.Context, rows []row) error {
	// puts[0] is reserved for the head, whose key count depends on the deletes.
	puts := make([]row, 1, len(rows)+1)
	var deletes []string
	for _, r := range rows {
		if r.Revision == 0 {
			deletes = append(deletes, r.key)
		} else {
			puts = append(puts, r)
		}
	}
	for chunk := range slices.Chunk(deletes, statementRows) {
		n, err := tx.delete(ctx, "k IN ("+placeholders("?", len(chunk))+")", appendKeys(nil, chunk)...)
		if err != nil {
			return err
		}
		tx.keys -= n
	}
	puts[0] = tx.headRow()
	for len(puts) > 0 {
		n := fitting(puts)
		args := make([]any, 0, 4*n)
		for _, r := range puts[:n] {
			if r.Data == nil {
				r.Data = []byte{} // nil would be NULL
			}
			args = append(args, int64(tx.number), []byte(r.key), uint64(r.Revision), r.Data)
		}
		if err := tx.exec(ctx, "INSERT INTO kv (shard, k, rev, v) VALUES "+placeholders("(?,?,?,?)", n)+
			" ON DUPLICATE KEY UPDATE rev = VALUES(rev), v = VALUES(v)", args...); err != nil {
			return err
		}
		puts = puts[n:]
	}
	return nil
}

// deleteSome deletes the first rows in [lower, upper), and reports whether more may be left.
func (tx *transaction) deleteSome(ctx context.Context, lower, upper string) (more bool, err error) {
	const limit = 4 * statementRows
	n, err := tx.delete(ctx, "k >= ? AND k < ? ORDER BY k LIMIT ?", []byte(lower), []byte(upper), limit)
	if lower >= dataClass {
		tx.keys -= n
	}
	return n == limit, err
}

// delete deletes the rows of the shard for a condition on k, and returns their number.
func (tx *transaction) delete(ctx context.Context, condition string, args ...any) (int64, error) {
	result, err := tx.conn.ExecContext(ctx, "DELETE FROM kv WHERE shard = ? AND "+condition,
		append([]any{int64(tx.number)}, args...)...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// fitting returns how many of the first rows fit into a statement.
func fitting(rows []row) int {
	size := 0
	for i, r := range rows {
		if size += len(r.key) + len(r.Data); i == statementRows || i > 0 && size > statementBytes {
			return i
		}
	}
	return len(rows)
}

func placeholders(each string, n int) string { return each + strings.Repeat(","+each, n-1) }

// appendKeys appends keys as bytes, which the driver sends without a character set.
func appendKeys(args []any, keys []string) []any {
	for _, k := range keys {
		args = append(args, []byte(k))
	}
	return args
}

func dataKey(key []byte) string { return dataClass + string(key) }

// dataRange returns the bounds of the rows for the caller's keys in [lower, upper). A nil bound is open.
func dataRange(lower, upper []byte) (string, string) {
	if upper == nil {
		return dataKey(lower), dataEnd
	}
	return dataKey(lower), dataKey(upper)
}
