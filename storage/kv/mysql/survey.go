package mysql

import (
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
)

var _ kv.Database = (*Store)(nil)

// selectHint begins a best-effort query, whose result may omit unavailable Vitess shards.
const selectHint = "SELECT /*vt+ CONSOLIDATOR=disabled SCATTER_ERRORS_AS_WARNINGS */ "

// fromShards returns the FROM and WHERE clauses for the given shards. It lists each shard, so that MySQL seeks in the
// primary key instead of scanning the table.
func fromShards(shards []kv.Shard) string {
	numbers := make([]string, len(shards))
	for i, n := range shards {
		numbers[i] = strconv.Itoa(int(n))
	}
	return "FROM kv FORCE INDEX (PRIMARY) WHERE shard IN (" + strings.Join(numbers, ",") + ")"
}

func (s *Store) fromAllShards() string { return fromShards(append(kv.IndexShards(s), kv.Control)) }

// Heads returns the index of the last commit of every shard, by one query. The query does not confirm that the server
// is still the primary, so an index may be stale during a failover; [Store.Head] is linearizable. If any shard is
// unavailable, the call fails.
func (s *Store) Heads(ctx context.Context) ([]kv.Index, error) {
	var heads []kv.Value
	// A backup calls Heads often, and should outlast a short failover. It borrows the control shard's retry state.
	err := s.shards[kv.Control].retry(ctx, func(ctx context.Context, _ endpoint) (err error) {
		heads, err = s.checkedHeads(ctx)
		return err
	})
	var indexes []kv.Index
	for _, head := range heads {
		indexes = append(indexes, head.Revision)
	}
	return indexes, err
}

func (s *Store) checkedHeads(ctx context.Context) ([]kv.Value, error) {
	// Record the highest index seen for each shard before the query. A lower head means lost commits.
	floors := make([]kv.Index, len(s.shards))
	for i := range floors {
		floors[i] = kv.Index(s.shards[i].seen.Load())
	}
	heads, err := s.readRows(ctx, headKey)
	if err != nil {
		return nil, err
	}
	for i, head := range heads {
		if err := s.shards[i].checkHead(head, floors[i]); err != nil {
			return nil, err
		}
	}
	return heads, nil
}

// readRows returns the row with the given key, headKey or tailKey, from every shard.
func (s *Store) readRows(ctx context.Context, key string) ([]kv.Value, error) {
	heads := make([]kv.Value, len(s.shards))
	var n int
	var head kv.Value
	err := s.eachRow(ctx, selectFresh+"shard, rev, v "+s.fromAllShards()+" AND k = ?", []string{key},
		[]any{&n, (*uint64)(&head.Revision), &head.Data}, func() { heads[n] = head })
	return heads, err
}

// Occupied implements kv.Database.
func (s *Store) Occupied(ctx context.Context, shards []kv.Shard, o kv.ScanOptions) ([]kv.Shard, error) {
	from, to := dataRange(o.Lower, o.Upper)
	return s.occupied(ctx, selectHint, fromShards(shards), from, to)
}

// shardsWith returns all shards that have a row in [from, to), or fails.
func (s *Store) shardsWith(ctx context.Context, from, to string) ([]kv.Shard, error) {
	return s.occupied(ctx, selectFresh, s.fromAllShards(), from, to)
}

func (s *Store) occupied(ctx context.Context, verb, source, from, to string) (shards []kv.Shard, err error) {
	var n kv.Shard
	// MIN lets MySQL read a single row of each shard (a loose index scan).
	err = s.eachRow(ctx, verb+"shard, MIN(k) "+source+" AND k >= ? AND k < ? GROUP BY shard", []string{from, to},
		[]any{&n, new([]byte)}, func() { shards = append(shards, n) })
	slices.Sort(shards)
	return shards, err
}

// CountRows implements kv.Database.
func (s *Store) CountRows(ctx context.Context, shards []kv.Shard, o kv.ScanOptions) (n int64, err error) {
	from, to := dataRange(o.Lower, o.Upper)
	err = s.eachRow(ctx, selectHint+"COUNT(*) "+fromShards(shards)+" AND k >= ? AND k < ?", []string{from, to},
		[]any{&n}, func() {})
	return n, err
}

// eachRow runs a SELECT whose arguments are keys. It scans each row into columns and calls visit.
func (s *Store) eachRow(ctx context.Context, query string, keys []string, columns []any, visit func()) error {
	return s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		rows, err := conn.QueryContext(ctx, query, appendKeys(nil, keys)...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			if err := rows.Scan(columns...); err != nil {
				return err
			}
			visit()
		}
		return rows.Err()
	})
}
