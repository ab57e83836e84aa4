package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// settingsInterval is the time after which a transaction checks the settings of its server again.
const settingsInterval = 10 * time.Second

// requirement is a condition on the global variables of a MySQL server.
type requirement struct {
	condition string // SQL, with @ for @@global.
	reason    reason
	remedy    string
}

func requirements(vitess bool) []requirement {
	all := []requirement{
		{"@read_only = 0 AND @innodb_read_only = 0", ErrReadOnly, "read_only must be OFF"},
		{"@innodb_flush_log_at_trx_commit = 1", ErrUnsafe, "innodb_flush_log_at_trx_commit must be 1"},
		{"@log_bin = 0 OR @sync_binlog = 1", ErrUnsafe, "sync_binlog must be 1"},
		{"@innodb_doublewrite NOT IN ('OFF', 'FALSE', 'DETECT_ONLY')", ErrUnsafe, "innodb_doublewrite must be ON"},
		{"@innodb_flush_method NOT IN ('nosync', 'littlesync')", ErrUnsafe, "innodb_flush_method must sync"},
	}
	if !vitess {
		return all
	}
	return append(all, []requirement{
		{"@rpl_semi_sync_source_enabled = 1", ErrUnsafe, "the keyspace needs the durability policy semi_sync"},
		{"@rpl_semi_sync_source_timeout >= 4294967295", ErrUnsafe,
			"rpl_semi_sync_source_timeout must be at least 4294967295"},
		{"@rpl_semi_sync_source_wait_no_replica = 1", ErrUnsafe, "rpl_semi_sync_source_wait_no_replica must be ON"},
		{"@rpl_semi_sync_source_wait_point = 'AFTER_SYNC'", ErrUnsafe,
			"rpl_semi_sync_source_wait_point must be AFTER_SYNC"},
		{"@sync_relay_log = 1", ErrUnsafe, "sync_relay_log must be 1 on every tablet"},
		// With Vitess's default, a replica that restarts forgets acknowledged commits, and may then be promoted.
		{"@relay_log_recovery = 0", ErrUnsafe, "relay_log_recovery must be OFF on every tablet"},
		{"@transaction_isolation = 'REPEATABLE-READ'", ErrUnsafe, "transaction_isolation must be REPEATABLE-READ"},
	}...)
}

// checkServers checks the settings of the servers that have the rows of a FROM clause. vtgate routes the query by that
// clause. With an empty clause, any one server is checked.
func (s *Store) checkServers(ctx context.Context, conn *sql.Conn, from string, args ...any) error {
	vitess := s.dialer.vitess.Load()
	if vitess && !s.dialer.fence {
		return fmt.Errorf("%w: fence=off allows stale reads on Vitess", ErrUnsafe)
	}
	all := requirements(vitess)
	query := selectFresh + "CASE"
	for i, r := range all {
		query += fmt.Sprintf(" WHEN NOT (%s) THEN %d", strings.ReplaceAll(r.condition, "@", "@@global."), i)
	}
	rows, err := conn.QueryContext(ctx, query+" ELSE -1 END AS unmet "+from, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var unmet int
		if err := rows.Scan(&unmet); err != nil {
			return err
		}
		if unmet >= 0 && unmet < len(all) {
			return fmt.Errorf("%w: %s", all[unmet].reason, all[unmet].remedy)
		}
	}
	return rows.Err()
}

// checkSettings checks the server of the shard, unless that was done recently.
func (sh *shard) checkSettings(ctx context.Context, conn *sql.Conn) error {
	if at := sh.checkedAt.Load(); at != nil && time.Since(*at) < settingsInterval {
		return nil
	}
	err := sh.store.checkServers(ctx, conn, "FROM kv WHERE shard = ? AND k = ?", int64(sh.number), []byte(headKey))
	if err == nil {
		sh.checkedAt.Store(new(time.Now()))
	}
	return err
}

// checkHead returns an error unless the shard's head row belongs to this cluster and its commit index is at least
// floor. A missing head has nil Data.
func (sh *shard) checkHead(head kv.Value, floor kv.Index) error {
	switch owner, _ := parseHead(head.Data); {
	case head.Data == nil:
		return fmt.Errorf("%w: shard %d has no head row", ErrEmpty, sh.number)
	case owner == strings.TrimSuffix(sh.store.identity, format)+formerFormat:
		return errOldFormat
	case !sh.store.owns(owner):
		return fmt.Errorf("%w: found %.200q, expected %q", ErrForeign, owner, sh.store.identity)
	case head.Revision < floor:
		return fmt.Errorf("%w: shard %d is at commit %d, but has been at %d", ErrRolledBack, sh.number, head.Revision,
			floor)
	}
	return nil
}

// Health checks the heads of all shards and the settings of their primaries, and makes a linearizable read of a random
// shard. The error is kv.ErrUnavailable with a reason such as ErrEmpty, kv.ErrClosed, or the error from ctx.
//
// Call Health periodically: it also deletes events that no watcher needs, converts a database of an older release, and
// notices when an incomplete shard has become complete.
func (s *Store) Health(ctx context.Context) error {
	heads, err := s.checkedHeads(ctx)
	if errors.Is(err, errOldFormat) {
		if err = s.recount(ctx, false); err == nil {
			heads, err = s.checkedHeads(ctx)
		}
	}
	if err != nil {
		for i := range s.shards {
			s.shards[i].counted.Store(nil) // the database may come back from a dump
		}
		return err
	}
	err = s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		return s.checkServers(ctx, conn, s.fromAllShards()+" AND k = ?", []byte(headKey))
	})
	if errors.Is(err, ErrUnsafe) || errors.Is(err, ErrReadOnly) {
		for i := range s.shards {
			// Make the shard's next transaction check the settings again.
			s.shards[i].checkedAt.Store(nil)
		}
	}
	if err == nil {
		err = s.checkShards(ctx, heads)
	}
	if err == nil {
		_, err = s.Head(ctx, kv.Shard(rand.N(len(s.shards))))
	}
	if err == nil {
		err = s.trimIdleLog(ctx, heads)
	}
	return err
}

// withConn calls f once, with the store's timeout and a connection that has no transaction.
func (s *Store) withConn(ctx context.Context, f func(context.Context, *sql.Conn) error) error {
	return s.withTimeout(ctx, func(ctx context.Context) (err error) {
		connected := false
		// attempt moves on to the next endpoint if the current one is unreachable.
		for range s.endpoints {
			err = s.attempt(ctx, func(ctx context.Context, e endpoint) error {
				conn, err := e.pool.Conn(ctx)
				if connected = err == nil; !connected {
					return err
				}
				defer conn.Close()
				return f(ctx, conn)
			})
			if connected || ctx.Err() != nil {
				break
			}
		}
		return err
	})
}
