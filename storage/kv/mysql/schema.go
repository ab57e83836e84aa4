package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const createTable = `CREATE TABLE IF NOT EXISTS kv (
	shard SMALLINT UNSIGNED NOT NULL,
	k VARBINARY(3070) NOT NULL,
	rev BIGINT UNSIGNED NOT NULL,
	v MEDIUMBLOB NOT NULL,
	PRIMARY KEY (shard, k)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC`

// Create creates the table and each shard's head row (its last commit index and owner) in an existing database, and so
// binds the database to the cluster. A sharded keyspace of Vitess must have a VSchema with a vindex on kv.shard.
//
// Create may be repeated, and completes an interrupted call. It returns ErrEmpty for a database that has commits but
// lacks a head, and otherwise the errors of Health. Create cannot tell a new database from a database that has lost
// all rows, so only an explicit step of the operator may call it.
func (s *Store) Create(ctx context.Context) error {
	err := s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		if err := s.checkServers(ctx, conn, ""); err != nil {
			return err
		}
		_, err := conn.ExecContext(ctx, createTable)
		return err
	})
	// The head of shard 0 decides between two clusters that claim the database at the same time.
	for _, count := range []int{1, len(s.shards)} {
		if err == nil {
			err = s.createHeads(ctx, count)
		}
	}
	if err != nil {
		return err
	}
	return s.Health(ctx)
}

// createHeads inserts the missing heads of the first count shards, if no shard has been used.
func (s *Store) createHeads(ctx context.Context, count int) error {
	withKeys, err := s.shardsWith(ctx, dataClass, dataEnd)
	if err != nil {
		return err
	}
	heads, err := s.readRows(ctx, headKey)
	if err != nil {
		return err
	}
	used := len(withKeys) > 0 || slices.ContainsFunc(heads, func(head kv.Value) bool { return head.Revision > 0 })
	var args []any
	for i, head := range heads {
		switch err := s.shards[i].checkHead(head, 0); {
		case errors.Is(err, errOldFormat): // Health converts it
		case errors.Is(err, ErrForeign):
			return err
		case err != nil && used:
			return fmt.Errorf("%w, although the database has been used", err)
		case err != nil && i < count:
			// Five arguments per shard: for its head row, and for its tail, the sentinel row that sorts last.
			args = append(args, i, []byte(headKey), []byte(s.identity), i, []byte(tailKey))
		}
	}
	if len(args) == 0 {
		return nil
	}
	return s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		_, err := conn.ExecContext(ctx, "INSERT /*vt+ MULTI_SHARD_AUTOCOMMIT=1 */ IGNORE INTO kv (shard, k, rev, v) "+
			"VALUES "+placeholders("(?,?,0,?),(?,?,1,'')", len(args)/5), args...)
		return err
	})
}
