// Package tlscert provides the server's certificate. It comes from files, which may be replaced while the server runs,
// from an ACME server, or from a certificate authority that the server creates in the data directory.
//
// New connections use a changed certificate after at most ten seconds. If the new files cannot be read, the old
// certificate stays in use. A self-signed certificate is renewed before it expires and when its names change. The
// authority, which clients trust, stays the same.
package tlscert

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

// checkEvery is the minimum time between two checks of the files.
const checkEvery = 10 * time.Second

// Source provides a certificate from a pair of files. It is safe for concurrent use. A handshake checks
// whether the files have changed, if the last check is old enough.
type Source struct {
	certFile, keyFile string
	secrets           datadir.Secrets
	// replaces the files if necessary; nil for files that the operator provides
	renew func(now time.Time) error
	log   *slog.Logger

	cert atomic.Pointer[tls.Certificate]
	mu   struct { // held while the files are checked
		sync.Mutex
		stamp   stamp
		checked time.Time
	}
}

// stamp identifies a version of the files.
type stamp struct {
	certTime, keyTime time.Time
	certSize, keySize int64
}

// FromFiles returns a source with the certificate chain and the key in two PEM files.
func FromFiles(certFile, keyFile string, log *slog.Logger) (*Source, error) {
	return newSource(datadir.Secrets{}, certFile, keyFile, nil, log)
}

func newSource(
	secrets datadir.Secrets, certFile, keyFile string, renew func(time.Time) error, log *slog.Logger,
) (*Source, error) {
	s := &Source{certFile: certFile, keyFile: keyFile, secrets: secrets, renew: renew, log: log}
	if err := s.load(time.Now()); err != nil {
		return nil, err
	}
	return s, nil
}

// Config returns the TLS configuration of the server.
func (s *Source) Config() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current(time.Now()), nil },
	}
}

// current returns the certificate, reloading it if a check is due. It waits at most a second for the reload, because
// the disk may hang.
func (s *Source) current(now time.Time) *tls.Certificate {
	// Another handshake is checking the files. Do not wait for it.
	if !s.mu.TryLock() {
		return s.cert.Load()
	}
	if now.Sub(s.mu.checked) < checkEvery {
		s.mu.Unlock()
		return s.cert.Load()
	}
	checked := make(chan struct{})
	// The goroutine takes over the lock, and may outlive this call.
	go func() {
		defer close(checked)
		defer s.mu.Unlock()
		if err := s.loadLocked(now); err != nil {
			s.log.Error("cannot read the new certificate; still using the old one", "err", err)
		}
	}()
	select {
	case <-checked:
	case <-time.After(time.Second):
	}
	return s.cert.Load()
}

func (s *Source) load(now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loadLocked(now)
}

func (s *Source) loadLocked(now time.Time) error {
	s.mu.checked = now
	if s.renew != nil {
		if err := s.renew(now); err != nil {
			return err
		}
	}
	st, err := s.stat()
	if err != nil {
		return fmt.Errorf("tls: certificate and key: %w", err)
	}
	if s.cert.Load() != nil && st == s.mu.stamp {
		return nil
	}
	cert, err := s.readPair()
	if err != nil {
		return fmt.Errorf("tls: %s, %s: %w", s.certFile, s.keyFile, err)
	}
	s.cert.Store(&cert)
	s.mu.stamp = st
	return nil
}

func (s *Source) readPair() (tls.Certificate, error) {
	chain, err := os.ReadFile(s.certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := s.secrets.Read(s.keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, key)
}

func (s *Source) stat() (stamp, error) {
	c, err := os.Stat(s.certFile)
	if err != nil {
		return stamp{}, err
	}
	k, err := os.Stat(s.keyFile)
	if err != nil {
		return stamp{}, err
	}
	return stamp{c.ModTime(), k.ModTime(), c.Size(), k.Size()}, nil
}
