package mysql

import (
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	client "github.com/go-sql-driver/mysql"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// endpoint holds the connections to one address. Views have their own pool, because a caller may commit while it holds
// a view.
type endpoint struct{ pool, viewPool *sql.DB }

// attempt calls f with the current endpoint and classifies the error. After ErrUnreachable the store moves on to the
// next endpoint even if this one accepts connections, because a vtgate may be cut off from its tablets.
func (s *Store) attempt(ctx context.Context, f func(context.Context, endpoint) error) error {
	i := s.current.Load()
	err := classify(f(ctx, s.endpoints[i]))
	if (errors.Is(err, ErrUnreachable) || errors.Is(err, kv.ErrUnknownOutcome)) &&
		!errors.Is(ctx.Err(), context.Canceled) {
		s.current.CompareAndSwap(i, (i+1)%int64(len(s.endpoints)))
	}
	return err
}

// dialer opens connections.
type dialer struct {
	location
	defaultPassword string
	security        *tls.Config
	timeout         time.Duration

	vitess atomic.Bool // valid once a connection exists
}

// pool returns a pool whose transactions the database ends after lifetime: Vitess counts from their start, MySQL from
// their last statement. Without that limit a node that has lost power would keep its locks for hours.
func (d *dialer) pool(address string, lifetime time.Duration) *sql.DB {
	db := sql.OpenDB(connector{d, address, lifetime})
	db.SetMaxOpenConns(d.connections)
	db.SetMaxIdleConns(d.connections)
	// Close idle connections before the server's wait_timeout does.
	db.SetConnMaxIdleTime(lifetime * 3 / 4)
	return db
}

type connector struct {
	*dialer
	address  string
	lifetime time.Duration
}

func (c connector) Driver() driver.Driver { return client.MySQLDriver{} }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout/2)
	defer cancel()
	password, err := c.password(c.defaultPassword)
	if err != nil {
		return nil, err
	}
	config := client.NewConfig()
	config.Net, config.Addr, config.DBName, config.TLS = "tcp", c.address, c.database, c.security
	config.User, config.Passwd = c.user, password
	config.InterpolateParams = true // a prepared statement costs two more round trips
	config.Logger = &client.NopLogger{}
	inner, err := client.NewConnector(config)
	if err != nil {
		return nil, err
	}
	conn, err := inner.Connect(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.configure(ctx, conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// configure finds out whether the server is a vtgate, and sets the variables of the session.
func (c connector) configure(ctx context.Context, conn driver.Conn) error {
	rows, err := conn.(driver.QueryerContext).QueryContext(ctx, "SELECT @@version, @@version_comment", nil)
	if err != nil {
		return err
	}
	version := make([]driver.Value, 2)
	err = rows.Next(version)
	// The operator of a vtgate can choose the version, but not the comment.
	text := fmt.Sprintf("%s", version)
	vitess := strings.Contains(text, "Vitess") || strings.Contains(text, "(Git revision ")
	_ = rows.Close()
	if err != nil {
		return err
	}
	c.vitess.Store(vitess)
	set := fmt.Sprintf("SET autocommit = 1, completion_type = 0, transaction_isolation = 'REPEATABLE-READ', "+
		"wait_timeout = %d, innodb_lock_wait_timeout = %[1]d, lock_wait_timeout = %[1]d", c.lifetime/time.Second)
	if vitess {
		set = fmt.Sprintf("SET transaction_timeout = %d", c.lifetime.Milliseconds())
	}
	_, err = conn.(driver.ExecerContext).ExecContext(ctx, set, nil)
	return err
}

// discard closes a connection instead of returning it to its pool. The database rolls back an open transaction.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
}
