package tlscert

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

const (
	// firstWait is how long a handshake waits for a certificate that the server does not have yet.
	firstWait = 5 * time.Second
	// Failed orders are retried with exponential backoff from firstRetry to lastRetry. autocert caches a failure for a
	// minute, and Let's Encrypt allows five failures an hour.
	firstRetry, lastRetry = 2 * time.Minute, time.Hour
)

// ACMEConfig describes which certificates an ACME server (RFC 8555) issues.
type ACMEConfig struct {
	Names     []string // each gets a certificate; the first also serves clients that ask for another name
	Directory string   // URL of the server; "" means Let's Encrypt
	Email     string   // may be empty
	Dir       string   // for the keys and certificates
	Secrets   datadir.Secrets
	Logger    *slog.Logger
}

// ACME provides certificates that package autocert gets and renews. The ACME server must reach a listener that uses
// [ACME.Config] at port 443 of each name (TLS-ALPN-01). No handshake causes an order, so unauthenticated clients cannot
// exhaust the CA's rate limits.
type ACME struct {
	cfg     ACMEConfig
	manager *autocert.Manager
	issued  map[string]chan struct{} // closed once the manager has a certificate for the name
}

// NewACME returns an ACME that has certificates once Run is called.
func NewACME(c ACMEConfig) *ACME {
	c.Directory = cmp.Or(c.Directory, autocert.DefaultACMEDirectory)
	// Use one cache per ACME server, so that switching from a staging CA to a real one gets new certificates.
	dir := filepath.Join(c.Dir, fmt.Sprintf("acme-%.4x", sha256.Sum256([]byte(c.Directory))))
	a := &ACME{cfg: c, issued: map[string]chan struct{}{}, manager: &autocert.Manager{
		Prompt: autocert.AcceptTOS, HostPolicy: autocert.HostWhitelist(c.Names...), Email: c.Email,
		Cache:  secretCache{autocert.DirCache(dir), c.Secrets},
		Client: &acme.Client{DirectoryURL: c.Directory, UserAgent: "aureole"},
	}}
	for _, name := range c.Names {
		a.issued[name] = make(chan struct{})
	}
	return a
}

// Config returns the TLS configuration of the server.
func (a *ACME) Config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1", acme.ALPNProto}, GetCertificate: a.forHandshake,
	}
}

func (a *ACME) forHandshake(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	name := strings.ToLower(hello.ServerName)
	if a.issued[name] == nil {
		name = a.cfg.Names[0]
	}
	// This is the ACME server's TLS-ALPN-01 challenge, which comes before any certificate exists.
	if slices.Equal(hello.SupportedProtos, []string{acme.ALPNProto}) {
		return a.manager.GetCertificate(&tls.ClientHelloInfo{ServerName: name, SupportedProtos: hello.SupportedProtos})
	}
	select {
	case <-a.issued[name]:
		return a.certificate(name)
	case <-time.After(firstWait):
		return nil, fmt.Errorf("tls: there is no certificate for %s yet", name)
	}
}

// certificate returns the certificate for a name, and orders one if the manager has none.
func (a *ACME) certificate(name string) (*tls.Certificate, error) {
	return a.manager.GetCertificate(&tls.ClientHelloInfo{
		ServerName: name, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}, // asks for ECDSA
	})
}

// Run gets the certificates, and then reports those that are not renewed in time, until ctx is done.
func (a *ACME) Run(ctx context.Context, metrics *controller.Metrics) {
	a.manager.Client.HTTPClient = &http.Client{Transport: untilDone{ctx}}
	for wait := firstRetry; ; wait = min(2*wait, lastRetry) {
		var failures []error
		for _, name := range a.cfg.Names {
			failures = append(failures, a.check(name))
		}
		if ctx.Err() != nil {
			return
		}
		err := errors.Join(failures...)
		metrics.RecordRound("certificates", err)
		if err != nil {
			a.cfg.Logger.Error("cannot obtain a certificate: can the ACME server reach this server at port 443?",
				"directory", a.cfg.Directory, "err", err, "again_in", wait)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// check returns an error unless the manager has a certificate for a name that is not overdue for renewal.
func (a *ACME) check(name string) error {
	cert, err := a.certificate(name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	end := cert.Leaf.NotAfter
	select {
	case <-a.issued[name]:
	default:
		close(a.issued[name])
		a.cfg.Logger.Info("certificate in service", "name", name, "expires", end)
	}
	// The manager begins to renew when a third of the time or 30 days are left, and does not report renewal errors.
	if time.Until(end) < min(end.Sub(cert.Leaf.NotBefore)/4, 25*24*time.Hour) {
		return fmt.Errorf("%s: the certificate has not been renewed, and expires at %s", name, end.Format(time.RFC3339))
	}
	return nil
}

// untilDone is a transport whose requests end with a context. The manager cannot be stopped in another way.
type untilDone struct{ ctx context.Context }

func (u untilDone) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	stop := context.AfterFunc(u.ctx, cancel)
	context.AfterFunc(ctx, func() { stop() }) // the manager cancels the context of each order
	return http.DefaultTransport.RoundTrip(r.WithContext(ctx))
}

// secretCache is a DirCache whose files survive a power failure, and are encrypted if there is a key command.
type secretCache struct {
	autocert.DirCache
	secrets datadir.Secrets
}

func (c secretCache) Get(_ context.Context, name string) ([]byte, error) {
	data, err := c.secrets.Read(filepath.Join(string(c.DirCache), name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, autocert.ErrCacheMiss
	}
	return data, err
}

func (c secretCache) Put(_ context.Context, name string, data []byte) error {
	if err := os.MkdirAll(string(c.DirCache), 0o700); err != nil {
		return err
	}
	return c.secrets.Write(filepath.Join(string(c.DirCache), name), data)
}
