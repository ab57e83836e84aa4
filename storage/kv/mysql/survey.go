package mysql

import (
	"context"
	"database/sql"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// fromAllShards names every shard, so that MySQL seeks in the primary key instead of scanning the table.
func (s *Store) fromAllShards() string {
	clause := []byte("FROM kv FORCE INDEX (PRIMARY) WHERE shard IN (0")
	for i := 1; i < len(s.shards); i++ {
		clause = strconv.AppendInt(append(clause, ','), int64(i), 10)
	}
	return string(clause) + ")"
}

// Heads returns the index of the last commit of every shard, by one query. The query has no fence, so an index may be
// stale during a failover; [Store.Head] is linearizable. If any shard is unavailable, the call fails.
func (s *Store) Heads(ctx context.Context) ([]kv.Index, error) {
	heads, err := s.checkedHeads(ctx)
	var indexes []kv.Index
	for _, head := range heads {
		indexes = append(indexes, head.Revision)
	}
	return indexes, err
}

func (s *Store) checkedHeads(ctx context.Context) ([]kv.Value, error) {
	floors := make([]kv.Index, len(s.shards))
	for i := range floors {
		floors[i] = kv.Index(s.shards[i].seen.Load())
	}
	heads, err := s.readHeads(ctx)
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

func (s *Store) readHeads(ctx context.Context) ([]kv.Value, error) {
	heads := make([]kv.Value, len(s.shards))
	var n int
	var head kv.Value
	err := s.eachRow(ctx, "shard, rev, v "+s.fromAllShards()+" AND k = ?", []string{headKey},
		[]any{&n, (*uint64)(&head.Revision), &head.Data}, func() { heads[n] = head })
	return heads, err
}

// ShardsWith returns the shards that have a key in [lower, upper), in ascending order. A nil bound is open. The result
// tells a periodic job where to look: like that of Heads, it may be stale during a failover. If any shard is
// unavailable, the call fails.
func (s *Store) ShardsWith(ctx context.Context, lower, upper []byte) ([]kv.Shard, error) {
	from, to := dataRange(lower, upper)
	shards, err := s.shardsWith(ctx, from, to)
	if err != nil {
		return nil, err
	}
	if _, err := s.Heads(ctx); err != nil {
		return nil, err
	}
	return shards, nil
}

func (s *Store) shardsWith(ctx context.Context, from, to string) (shards []kv.Shard, err error) {
	var n kv.Shard
	// MIN lets MySQL read a single row of each shard (a loose index scan).
	err = s.eachRow(ctx, "shard, MIN(k) "+s.fromAllShards()+" AND k >= ? AND k < ? GROUP BY shard", []string{from, to},
		[]any{&n, new([]byte)}, func() { shards = append(shards, n) })
	slices.Sort(shards)
	return shards, err
}

// eachRow runs a SELECT whose arguments are keys. It scans each row into columns and calls visit.
func (s *Store) eachRow(ctx context.Context, query string, keys []string, columns []any, visit func()) error {
	return s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		rows, err := conn.QueryContext(ctx, selectFresh+query, appendKeys(nil, keys)...)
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
