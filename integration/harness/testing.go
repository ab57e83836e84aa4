package harness

import (
	"context"
	"os"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Start runs a server for the duration of a test. At the end of the test, it stops the server with SIGTERM. The test
// fails if the exit status is not 0, or if the server panicked or had a data race. After any failure, the end of the
// log is printed.
func Start(t testing.TB, opts Options) *Server {
	t.Helper()
	if opts.Dir == "" {
		opts.Dir = t.TempDir()
	}
	// AUREOLE_TEST_INDEX and AUREOLE_TEST_CLUSTER can rerun any test with a MySQL index or on three nodes.
	opts, others := inCluster(t, withIndexStore(t, opts))
	s, err := New(opts)
	if err != nil {
		t.Fatalf("start server: %v", err)
	}
	s.others = others
	t.Cleanup(func() { finish(t, s) })
	return s
}

func finish(t testing.TB, s *Server) {
	t.Helper()
	if s.Running() {
		recordResponses(t, s)
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		if err := s.Stop(ctx); err != nil {
			t.Error(err)
		}
	} else if !t.Failed() && !s.opts.MayDie {
		t.Errorf("the server was not running at the end of the test: %v", s.exitErr())
	}
	if err := s.CheckLog(); err != nil {
		t.Error(err)
	}
	if t.Failed() {
		t.Logf("end of the server's log:\n%s", s.LogTail(8<<10))
	}
}

// ForClients is like Start, for tests that only use S3. The environment can set another server for them.
func ForClients(t testing.TB, tls bool) *Server {
	t.Helper()
	endpoint := os.Getenv("AUREOLE_TEST_ENDPOINT")
	if endpoint == "" {
		return Start(t, Options{TLS: tls, Args: []string{"--domain", "s3.localhost"}})
	}
	s := &Server{
		Endpoint:  endpoint,
		AccessKey: os.Getenv("AUREOLE_TEST_ACCESS_KEY"),
		SecretKey: os.Getenv("AUREOLE_TEST_SECRET_KEY"),
		Region:    region,
		External:  true,
	}
	if tls {
		s.Endpoint = os.Getenv("AUREOLE_TEST_TLS_ENDPOINT")
		s.CAFile = os.Getenv("AUREOLE_TEST_CA")
	}
	for _, scheme := range []string{"http://", "https://"} {
		if len(s.Endpoint) > len(scheme) && s.Endpoint[:len(scheme)] == scheme {
			s.Host = s.Endpoint[len(scheme):]
		}
	}
	return s
}

// NoJournal is the flag for a server whose blobs a test counts or damages. They are then all object data.
const NoJournal = "--journal-interval=0"
