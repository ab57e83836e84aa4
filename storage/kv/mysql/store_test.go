//go:build system

package mysql_test

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

var (
	flags = kvtest.AddFlags(flag.CommandLine)
	// server is shared. Tests that change its settings or kill it do not run in parallel.
	server *mysqltest.Server
)

func TestMain(m *testing.M) {
	flags.Programs = testutil.Size(2, flags.Programs)
	var err error
	if server, err = mysqltest.Launch(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer server.Close()
	m.Run()
}

func config(url string) mysql.Config {
	return mysql.Config{
		URL: url, Cluster: "test", Shards: kvtest.Shards, Timeout: time.Minute, KeptEvents: kvtest.KeptEvents,
	}
}

// engine gives each file system of kvtest an empty database. kvtest uses one file system at a time.
func engine(t *testing.T, emptyDatabase func() string) kvtest.Engine {
	var url string
	return func(fsys vfs.FS) (kv.Store, error) {
		if _, err := fsys.Stat("created"); err == nil {
			return mysql.Open(config(url))
		}
		testutil.Must(t, fsys.MkdirAll("created", 0o700))
		url = emptyDatabase()
		s, err := mysql.Open(config(url))
		if err != nil {
			return nil, err
		}
		return s, s.Create(t.Context())
	}
}

func onMySQL(t *testing.T, parameters string) kvtest.Engine {
	t.Parallel()
	return engine(t, func() string { return server.NewDatabase(t) + parameters })
}

func TestInterface(t *testing.T)          { kvtest.RunExternal(t, onMySQL(t, ""), mysql.MaxKeyLen) }
func TestModel(t *testing.T)              { kvtest.RunModel(t, onMySQL(t, ""), flags) }
func TestLinear(t *testing.T)             { kvtest.RunLinear(t, onMySQL(t, ""), flags) }
func TestLinearWithoutFence(t *testing.T) { kvtest.RunLinear(t, onMySQL(t, "&fence=off"), flags) }
