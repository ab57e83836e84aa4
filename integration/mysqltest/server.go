// Package mysqltest runs a real MySQL server or Vitess cluster for tests and benchmarks.
//
// A Server listens on the loopback address, requires TLS and a password, and syncs every commit. It ends with the
// process that has started it. The package needs the programs of integration/setup.sh, and knows nothing of Aureole's
// tables.
package mysqltest

import (
	"cmp"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Server is a mysqld with a temporary directory.
type Server struct {
	// Address is the server's HOST:PORT.
	Address string
	// Password belongs to the user "aureole".
	Password string

	dir       string
	certs     testutil.CertFiles
	options   []string
	process   *exec.Cmd
	exited    chan struct{}
	databases atomic.Int64
}

// Wanted reports whether the environment asks for tests with the index in MySQL.
func Wanted() bool { return os.Getenv("AUREOLE_TEST_INDEX") == "mysql" }

// Start is Launch for a server that ends with the test.
func Start(t testing.TB, options ...string) *Server {
	t.Helper()
	s := testutil.MustGet(Launch(options...))(t)
	t.Cleanup(s.Close)
	return s
}

// Launch starts a server with further options of mysqld, such as "--innodb-buffer-pool-size=4G". The caller must call
// Close.
func Launch(options ...string) (*Server, error) {
	dir, err := os.MkdirTemp("", "mysqltest")
	if err != nil {
		return nil, err
	}
	s := &Server{dir: dir, Password: rand.Text()}
	if err := s.initialize(options); err != nil {
		s.Close()
		return nil, fmt.Errorf("mysqltest: %w", err)
	}
	return s, nil
}

func (s *Server) initialize(options []string) error {
	port, err := testutil.FreePort()
	if err != nil {
		return err
	}
	s.Address = fmt.Sprint("127.0.0.1:", port)
	if s.certs, err = testutil.MakeCerts(s.dir); err != nil {
		return err
	}
	if err := os.WriteFile(s.dir+"/password", []byte(s.Password+"\n"), 0o600); err != nil {
		return err
	}
	template := filepath.Join(testutil.Databases(), "mysql-data")
	if err := os.CopyFS(s.dir+"/data", os.DirFS(template)); err != nil {
		return fmt.Errorf(`%s: %w: run "make setup WHAT=system" as root`, template, err)
	}
	s.options = append([]string{
		"--no-defaults", "--user=root", "--datadir=" + s.dir + "/data", "--socket=" + s.dir + "/socket",
		"--log-error=" + s.dir + "/log", "--bind-address=127.0.0.1", fmt.Sprint("--port=", port), "--loose-mysqlx=OFF",
		"--ssl-cert=" + s.certs.Cert, "--ssl-key=" + s.certs.Key, "--skip-name-resolve", "--max-connections=2000",
		"--skip-log-bin", "--performance-schema=OFF",
		// Spinning doubles the CPU of a commit on a machine with few cores.
		"--innodb-log-writer-threads=OFF", "--innodb-spin-wait-delay=0", "--innodb-sync-spin-loops=0",
		"--innodb-log-wait-for-flush-spin-hwm=0",
	}, options...)
	if err := s.start(); err != nil {
		return err
	}
	return s.exec("", "CREATE USER aureole IDENTIFIED BY '"+s.Password+"' REQUIRE SSL")
}

func (s *Server) start() error {
	process := exec.Command(filepath.Join(testutil.Databases(), "mysql/bin/mysqld"), s.options...)
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return err
	}
	s.process, s.exited = process, make(chan struct{})
	go func() {
		defer close(s.exited)
		_ = process.Wait()
	}()
	var exit error
	err := testutil.Poll(3*time.Minute, func() error {
		select {
		case <-s.exited:
			exit = errors.New("mysqld has exited")
			// Stop polling. exit is reported below.
			return nil
		default:
			return s.exec("", "DO 1")
		}
	})
	if err = cmp.Or(exit, err); err != nil {
		log, _ := os.ReadFile(s.dir + "/log")
		return fmt.Errorf("%w\n%s", err, log)
	}
	return nil
}

// CreateDatabase creates an empty database, and returns its URL for --index-store. The URL has parameters, so that
// more can be appended with "&".
func (s *Server) CreateDatabase() (string, error) {
	name := fmt.Sprint("test", s.databases.Add(1))
	err := s.exec("", "CREATE DATABASE "+name+"; GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON "+name+".* TO aureole")
	return fmt.Sprintf("mysql://aureole@%s/%s?tls-ca=%s&password-file=%s/password", s.Address, name, s.certs.CA, s.dir),
		err
}

// NewDatabase is CreateDatabase for a test.
func (s *Server) NewDatabase(t testing.TB) string {
	t.Helper()
	return testutil.MustGet(s.CreateDatabase())(t)
}

// Admin connects as the administrator to the database of a URL, or to no database if the URL is empty. The caller must
// close the result.
func (s *Server) Admin(databaseURL string) (*sql.DB, error) {
	u, err := url.Parse(databaseURL)
	if err != nil {
		return nil, err
	}
	c := mysql.NewConfig()
	c.User, c.Net, c.Addr, c.DBName = "root", "unix", s.dir+"/socket", strings.TrimPrefix(u.Path, "/")
	c.MultiStatements = true
	return sql.Open("mysql", c.FormatDSN())
}

// Exec runs statements, separated by semicolons, on a connection of Admin.
func (s *Server) Exec(t testing.TB, databaseURL, statements string) {
	t.Helper()
	testutil.Must(t, s.exec(databaseURL, statements))
}

func (s *Server) exec(databaseURL, statements string) error {
	db, err := s.Admin(databaseURL)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Exec(statements)
	return err
}

// PID returns the process ID of mysqld.
func (s *Server) PID() int { return s.process.Process.Pid }

// Kill sends SIGKILL to mysqld and waits for its end.
func (s *Server) Kill() {
	if s.process != nil {
		_ = s.process.Process.Kill()
		<-s.exited
	}
}

// Restart kills mysqld if it runs, and starts it with the same data and address.
func (s *Server) Restart(t testing.TB) {
	t.Helper()
	s.Kill()
	testutil.Must(t, s.start())
}

// Close kills mysqld and removes its data.
func (s *Server) Close() {
	s.Kill()
	_ = os.RemoveAll(s.dir)
}
