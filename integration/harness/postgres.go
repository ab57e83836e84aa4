package harness

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Postgres is a database of Debian's PostgreSQL that archives by pgBackRest. The test must run as root.
type Postgres struct {
	t              testing.TB
	bin, dir, data string
}

// StartPostgres runs an empty database for the duration of a test. It listens only on a socket.
func StartPostgres(t testing.TB) *Postgres {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if len(programs) == 0 {
		t.Fatal(`PostgreSQL is missing: run "make setup" as root`)
	}
	dir := testutil.MustGet(os.MkdirTemp("", "postgres"))(t) // other users cannot enter t.TempDir
	p := &Postgres{t, filepath.Dir(programs[0]), dir, filepath.Join(dir, "data")}
	t.Cleanup(func() {
		p.Destroy()
		testutil.Must(t, os.RemoveAll(dir))
	})
	Run(t, Command{Path: "chown", Args: []string{"postgres", dir}})
	p.run(p.bin+"/initdb", "--no-sync")
	p.start()
	return p
}

func (p *Postgres) run(command ...string) string {
	p.t.Helper()
	return strings.TrimSpace(Run(p.t, Command{
		Path: "runuser", Args: append([]string{"-u", "postgres", "--"}, command...), Dir: p.dir,
		Env: []string{
			"PGDATA=" + p.data, "PGHOST=" + p.dir, "PGBACKREST_CONFIG=" + p.dir + "/config", "PGBACKREST_STANZA=main",
		},
	}))
}

func (p *Postgres) start() {
	p.run(p.bin+"/pg_ctl", "start", "--log", p.dir+"/log", "-o",
		"-h '' -k "+p.dir+" -c archive_mode=on -c archive_command='pgbackrest archive-push %p'")
}

// SQL runs a statement, and returns its rows.
func (p *Postgres) SQL(statement string) string { return p.run(p.bin+"/psql", "-Atc", statement) }

// Backrest runs a command of pgBackRest.
func (p *Postgres) Backrest(args ...string) string {
	return p.run(append([]string{Tool(p.t, "pgbackrest")}, args...)...)
}

// UseRepository points pgBackRest to a bucket. Debian's version speaks only TLS, so a proxy is put before the server.
func (p *Postgres) UseRepository(s *Server, bucket, access, secret string) {
	proxy := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(testutil.MustGet(url.Parse(s.Endpoint))(p.t)))
	p.t.Cleanup(proxy.Close)
	p.Configure(fmt.Sprintf(`repo1-type=s3
repo1-path=/pgbackrest
repo1-s3-uri-style=path
repo1-s3-endpoint=%s
repo1-s3-region=%s
repo1-s3-bucket=%s
repo1-s3-key=%s
repo1-s3-key-secret=%s`, proxy.URL, s.Region, bucket, access, secret))
}

// Configure gives pgBackRest the lines that describe its repository.
func (p *Postgres) Configure(repository string) {
	testutil.Must(p.t, os.WriteFile(p.dir+"/config", fmt.Appendf(nil, `[global]
%s
repo1-bundle=y
repo1-storage-verify-tls=n
start-fast=y
lock-path=%[2]s
log-path=%[2]s
[main]
pg1-socket-path=%[2]s
pg1-path=%[3]s
`, repository, p.dir, p.data), 0o644))
}

// Destroy kills the database at once, and deletes its files.
func (p *Postgres) Destroy() {
	if _, err := os.Stat(p.data + "/postmaster.pid"); err == nil {
		p.run(p.bin+"/pg_ctl", "stop", "--mode", "immediate")
	}
	testutil.Must(p.t, os.RemoveAll(p.data))
}

// Restore starts a destroyed database from the repository, and waits until it takes writes.
func (p *Postgres) Restore() {
	p.Backrest("restore")
	p.start()
	testutil.Eventually(p.t, "the end of the recovery",
		func() bool { return p.SQL("SELECT pg_is_in_recovery()") == "f" })
}
