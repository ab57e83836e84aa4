package tlscert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

// A certificate for another node is renewed after issuedRenewal, and so outlasts the removal of that node by at most
// issuedValidity.
const issuedValidity, issuedRenewal = 30 * 24 * time.Hour, 24 * time.Hour

// Issue signs another node's public key with the CA in dir. It returns the new certificate and the CA's certificate in
// DER, or nil for both if dir has no CA.
func Issue(
	secrets datadir.Secrets, dir string, publicKey []byte, names []string,
) (leaf, authority []byte, err error) {
	ca, caKey, err := loadPair(secrets, CAFile(dir), filepath.Join(dir, "ca.key"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("tls: authority: %w", err)
	}
	key, err := x509.ParsePKIXPublicKey(publicKey)
	if err == nil {
		leaf, err = x509.CreateCertificate(rand.Reader, serverTemplate(names, time.Now(), issuedValidity), ca, key,
			caKey)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("tls: certificate: %w", err)
	}
	return leaf, ca.Raw, nil
}

// Issuer calls Issue on another node, which may leave out names.
type Issuer func(publicKey []byte, names []string) (leaf, authority []byte, err error)

// Issued is like SelfSigned, for a node without the CA's private key: another node issues its certificate. Handshakes
// fail until start succeeds. If the other node has no CA, this node creates its own.
func Issued(
	secrets datadir.Secrets, dir string, names []string, log *slog.Logger,
) (_ *Source, start func(Issuer) error) {
	s := &Source{
		certFile: filepath.Join(dir, "cert.pem"), keyFile: filepath.Join(dir, "key.pem"), secrets: secrets, log: log,
	}
	// Do not load the files before start: an older release may have written them.
	s.mu.checked = time.Now().Add(issuedValidity)
	return s, func(issue Issuer) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		var renewed time.Time
		s.renew = func(now time.Time) error {
			if now.Sub(renewed) < issuedRenewal {
				return nil
			}
			err := s.obtain(dir, names, issue, now)
			if err == nil {
				renewed = now
			}
			return err
		}
		return s.loadLocked(time.Now())
	}
}

// obtain writes a new certificate, its key, and the certificate of its authority.
func (s *Source) obtain(dir string, names []string, issue Issuer, now time.Time) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return err
	}
	leaf, authority, err := issue(public, names)
	if err != nil {
		return fmt.Errorf("tls: certificate from the cluster: %w", err)
	}
	own := filepath.Join(dir, "own")
	if err := os.MkdirAll(own, 0o700); err != nil {
		return fmt.Errorf("tls: %w", err)
	}
	// An empty leaf means that the other node has no CA. Fall back to a CA of this node's own.
	if len(leaf) > 0 {
		err = writePair(s.secrets, s.certFile, s.keyFile, leaf, key)
	} else if err = ensure(s.secrets, own, s.certFile, s.keyFile, names, now); err == nil {
		authority, err = readPEM(s.secrets, CAFile(own))
	}
	if err != nil {
		return err
	}
	return datadir.WriteFile(CAFile(dir), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority}), 0o644)
}
