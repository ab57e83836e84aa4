package tlscert

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// reloaded is like current, but waits for the check of the files on a slow machine too.
func reloaded(src *Source, now time.Time) *tls.Certificate {
	src.current(now)
	src.mu.Lock()
	defer src.mu.Unlock()
	return src.cert.Load()
}

// handshake connects to a server that uses src and returns the leaf the client accepted for name.
func handshake(t *testing.T, src *Source, caFile, name string) (*x509.Certificate, error) {
	t.Helper()
	pool := x509.NewCertPool()
	pem, err := os.ReadFile(caFile)
	if err != nil || !pool.AppendCertsFromPEM(pem) {
		t.Fatalf("authority: %v", err)
	}
	ln := testutil.MustGet(tls.Listen("tcp", "127.0.0.1:0", src.Config()))(t)
	defer ln.Close()
	go func() {
		if c, err := ln.Accept(); err == nil {
			c.(*tls.Conn).Handshake()
			c.Close()
		}
	}()
	c, err := tls.Dial("tcp", ln.Addr().String(), &tls.Config{RootCAs: pool, ServerName: name})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0], nil
}

func TestCertificateOutlivesItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		src := testutil.MustGet(SelfSigned(datadir.Secrets{}, dir, []string{"a.test"}, quiet()))(t)
		want := src.current(time.Now())
		if err := os.Remove(CAFile(dir)); err != nil || src.current(time.Now().Add(time.Hour)) != want {
			t.Errorf("without the file of the authority (%v) the certificate changes, want the old one", err)
		}
		hangs := make(chan error)
		defer close(hangs)
		src.renew = func(time.Time) error { return <-hangs }
		for range 2 {
			if src.current(time.Now().Add(2*time.Hour)) != want {
				t.Error("while the disk hangs the certificate changes, want the old one")
			}
		}
	})
}

func TestSelfSignedCoversItsNames(t *testing.T) {
	dir := t.TempDir()
	src := testutil.MustGet(SelfSigned(datadir.Secrets{}, dir, Names("0.0.0.0:9000", []string{"s3.test"},
		[]string{"extra.test", "10.9.8.7"}), quiet()))(t)
	for _, name := range []string{"localhost", "127.0.0.1", "::1", "s3.test", "bucket.s3.test", "extra.test",
		"10.9.8.7"} {
		if _, err := handshake(t, src, CAFile(dir), name); err != nil {
			t.Errorf("handshake for the name %s: %v, want success", name, err)
		}
	}
	if _, err := handshake(t, src, CAFile(dir), "other.test"); err == nil {
		t.Error("a name that was not asked for is covered")
	}
	for _, name := range []string{"ca.key", "key.pem"} {
		if fi, err := os.Stat(filepath.Join(dir, name)); err != nil || fi.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v (error %v), want 0600", name, fi.Mode(), err)
		}
	}
}

func TestSelfSignedIsKeptRenewedAndReissued(t *testing.T) {
	dir := t.TempDir()
	names := []string{"a.test"}
	open := func(names []string) *Source {
		t.Helper()
		src := testutil.MustGet(SelfSigned(datadir.Secrets{}, dir, names, quiet()))(t)
		return src
	}
	serial := func(s *Source, name string) string {
		t.Helper()
		leaf := testutil.MustGet(handshake(t, s, CAFile(dir), name))(t)
		return leaf.SerialNumber.String()
	}
	src := open(names)
	ca, _ := os.ReadFile(CAFile(dir))
	first := serial(src, "a.test")
	if again := serial(open(names), "a.test"); again != first {
		t.Error("a restart made a new certificate")
	}
	// A server that runs for a year renews without a restart.
	due := time.Now().Add(certValidity - renewBefore + time.Hour)
	renewed := reloaded(src, due).Leaf
	if renewed.SerialNumber.String() == first || renewed.NotAfter.Before(due.Add(renewBefore)) {
		t.Error("the certificate was not renewed before its end")
	}
	if other := serial(open([]string{"b.test", "a.test"}), "b.test"); other == renewed.SerialNumber.String() {
		t.Error("new names did not bring a new certificate")
	}
	if now, _ := os.ReadFile(CAFile(dir)); string(now) != string(ca) {
		t.Error("the authority that clients trust was replaced")
	}
}

func TestCrashBetweenKeyAndCertificateHeals(t *testing.T) {
	dir := t.TempDir()
	testutil.MustGet(SelfSigned(datadir.Secrets{}, dir, []string{"a.test"}, quiet()))(t)
	ca := testutil.MustGet(os.ReadFile(filepath.Join(dir, "ca.key")))(t)
	if err := os.WriteFile(filepath.Join(dir, "key.pem"), ca, 0o600); err != nil { // any other key
		t.Fatal(err)
	}
	src := testutil.MustGet(SelfSigned(datadir.Secrets{}, dir, []string{"a.test"}, quiet()))(t)
	if _, err := handshake(t, src, CAFile(dir), "a.test"); err != nil {
		t.Error(err)
	}
}

func TestFilesAreReadAgain(t *testing.T) {
	one, two := t.TempDir(), t.TempDir()
	for _, d := range []string{one, two} {
		testutil.MustGet(SelfSigned(datadir.Secrets{}, d, []string{"a.test"}, quiet()))(t)
	}
	cert, key := filepath.Join(one, "cert.pem"), filepath.Join(one, "key.pem")
	src := testutil.MustGet(FromFiles(cert, key, quiet()))(t)
	// A half-replaced pair does not take the server down.
	move(t, filepath.Join(two, "cert.pem"), cert)
	reloaded(src, time.Now().Add(time.Minute))
	if _, err := handshake(t, src, CAFile(one), "a.test"); err != nil {
		t.Errorf("with a broken pair on disk: %v", err)
	}
	move(t, filepath.Join(two, "key.pem"), key)
	reloaded(src, time.Now().Add(2*time.Minute))
	if _, err := handshake(t, src, CAFile(two), "a.test"); err != nil {
		t.Errorf("after the replacement: %v", err)
	}
	if _, err := FromFiles(cert, filepath.Join(one, "absent"), quiet()); err == nil {
		t.Error("a missing key file was accepted")
	}
}

func move(t *testing.T, from, to string) {
	t.Helper()
	testutil.Must(t, os.Rename(from, to))
}

func TestNodeWithoutTheAuthorityGetsACertificate(t *testing.T) {
	log, withAuthority := slog.New(slog.DiscardHandler), t.TempDir()
	testutil.MustGet(SelfSigned(datadir.Secrets{}, withAuthority, nil, log))(t)
	for _, issuer := range []string{withAuthority, t.TempDir()} {
		dir := t.TempDir()
		source, start := Issued(datadir.Secrets{}, dir, []string{"localhost"}, log)
		testutil.Must(t, start(func(key []byte, names []string) ([]byte, []byte, error) {
			return Issue(datadir.Secrets{}, issuer, key, names)
		}))
		bundle, roots := testutil.MustGet(os.ReadFile(CAFile(dir)))(t), x509.NewCertPool()
		roots.AppendCertsFromPEM(bundle)
		leaf := testutil.MustGet(source.Config().GetCertificate(nil))(t).Leaf
		testutil.MustGet(leaf.Verify(x509.VerifyOptions{DNSName: "localhost", Roots: roots}))(t)
		theirs, _ := os.ReadFile(CAFile(issuer))
		if _, err := os.Stat(filepath.Join(dir, "ca.key")); err == nil ||
			bytes.Equal(bundle, theirs) != (issuer == withAuthority) {
			t.Errorf("the node has the key of the authority, or trusts another authority than %s has", issuer)
		}
	}
}
