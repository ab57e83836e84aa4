// Package indextest lets the tests of a package run with their index shards in a real MySQL server, if
// AUREOLE_TEST_INDEX=mysql is set. It needs the binaries that integration/setup.sh installs.
package indextest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"testing"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

// Suite runs a package's tests, optionally against MySQL.
type Suite struct {
	M      *testing.M
	server *mysqltest.Server

	connections int
}

// UseConnections gives the stores of a test, which must not be parallel, n connections for views and n for all else.
// Other tests get two, so that they hang if the code holds too many.
func (s *Suite) UseConnections(t testing.TB, n int) {
	s.connections = n
	t.Cleanup(func() { s.connections = 0 })
}

// Run runs the tests, beside a MySQL server if the environment asks for one, and returns the exit code.
func (s *Suite) Run() int {
	if mysqltest.Wanted() {
		var err error
		if s.server, err = mysqltest.Launch(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer s.server.Close()
	}
	return s.M.Run()
}

// Store returns a store with embedded's control shard and index shards in MySQL, or embedded itself if the suite runs
// without MySQL. An embedded store that is opened again gets the same database. Closing the result closes embedded.
func (s *Suite) Store(t testing.TB, embedded kv.Store) kv.Store {
	t.Helper()
	if s.server == nil {
		return embedded
	}
	// The database's URL is kept in an otherwise unused embedded shard.
	ctx, row := context.Background(), []byte("database")
	stored, err := embedded.Get(ctx, 1, row)
	if errors.Is(err, kv.ErrNotFound) {
		// Turn TLS off, because no certificate is valid at synctest's fake time.
		s.server.Exec(t, "", "ALTER USER aureole REQUIRE NONE")
		u := testutil.MustGet(url.Parse(s.server.NewDatabase(t)))(t)
		u.RawQuery = fmt.Sprint("tls=off&connections=", max(s.connections, 2))
		stored.Data = []byte(u.String())
		var b kv.Batch
		b.Put(row, stored.Data)
		_, err = embedded.Commit(ctx, 1, &b)
	}
	testutil.Must(t, err)
	db := testutil.MustGet(mysql.Open(mysql.Config{
		URL: string(stored.Data), Password: s.server.Password, Cluster: "test", Shards: embedded.Shards(),
	}))(t)
	testutil.Must(t, db.Create(ctx))
	return store{embedded, db}
}

type store struct {
	kv.Store
	db *mysql.Store
}

func (s store) of(shard kv.Shard) kv.Store {
	if shard == kv.Control {
		return s.Store
	}
	return s.db
}

func (s store) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	return s.of(shard).Commit(ctx, shard, b)
}

func (s store) Get(ctx context.Context, shard kv.Shard, key []byte) (kv.Value, error) {
	return s.of(shard).Get(ctx, shard, key)
}

func (s store) View(ctx context.Context, shard kv.Shard) (kv.View, error) {
	return s.of(shard).View(ctx, shard)
}

func (s store) Usage() kv.Usage {
	u := s.Store.Usage()
	u.Views += s.db.Usage().Views
	return u
}

func (s store) Database() kv.Database { return s.db }
func (s store) Close() error          { return errors.Join(s.db.Close(), s.Store.Close()) }
