package harness

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// databases is the mysqld that the running tests of a process share.
var databases struct {
	sync.Mutex
	server *mysqltest.Server
	users  int
}

// IndexStore returns the environment with which the nodes of one cluster keep their index in a new MySQL database.
func IndexStore(t testing.TB) []string {
	t.Helper()
	databases.Lock()
	defer databases.Unlock()
	if databases.users == 0 {
		databases.server = testutil.MustGet(mysqltest.Launch())(t)
	}
	databases.users++
	t.Cleanup(func() {
		databases.Lock()
		defer databases.Unlock()
		if databases.users--; databases.users == 0 {
			databases.server.Close()
		}
	})
	return []string{"AUREOLE_INDEX_STORE=" + databases.server.NewDatabase(t)}
}

// withIndexStore configures a MySQL object index if AUREOLE_TEST_INDEX requests one, and the test has chosen neither a
// database nor a cluster.
func withIndexStore(t testing.TB, opts Options) Options {
	chosen := slices.ContainsFunc(slices.Concat(opts.Args, opts.Env), func(s string) bool {
		name, _, _ := strings.Cut(s, "=")
		return slices.Contains([]string{"--index-store", "--join", "AUREOLE_INDEX_STORE", "AUREOLE_JOIN"}, name)
	})
	switch kind := os.Getenv("AUREOLE_TEST_INDEX"); {
	case kind != "" && kind != "mysql":
		t.Fatalf("AUREOLE_TEST_INDEX is %q, want mysql or nothing", kind)
	case kind != "" && !chosen:
		opts.Env = append(IndexStore(t), opts.Env...)
	}
	return opts
}

// SetEnv sets a variable for the next Start. An empty value counts as none.
func (s *Server) SetEnv(name, value string) {
	s.opts.Env = append(slices.Clone(s.opts.Env), name+"="+value)
}
