package tlscert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

// Lifetimes of the certificates. Clients refuse server certificates that are valid for more than 398 days.
const (
	caValidity   = 10 * 365 * 24 * time.Hour
	certValidity = 397 * 24 * time.Hour
	renewBefore  = 30 * 24 * time.Hour
)

// CAFile returns the file with the certificate that clients must trust. dir is the directory of SelfSigned.
func CAFile(dir string) string { return filepath.Join(dir, "ca.pem") }

// SelfSigned returns a source with a certificate for names (host names, *.wildcards and addresses). It keeps its
// certificate authority (ca.pem, ca.key) and the certificate (cert.pem, key.pem) in dir.
func SelfSigned(secrets datadir.Secrets, dir string, names []string, log *slog.Logger) (*Source, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	certFile, keyFile := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	running := false
	renew := func(now time.Time) error {
		// Do not replace a CA that disappears while the server runs. After a disk replacement it is about to be
		// restored, and clients would not trust a new one.
		if _, _, err := loadPair(secrets, CAFile(dir), filepath.Join(dir, "ca.key")); err != nil && running {
			return fmt.Errorf("tls: authority: %w", err)
		}
		running = true
		return ensure(secrets, dir, certFile, keyFile, names, now)
	}
	return newSource(secrets, certFile, keyFile, renew, log)
}

// ensure creates the authority and the certificate if they are missing, expire soon, or have other names.
func ensure(secrets datadir.Secrets, dir, certFile, keyFile string, names []string, now time.Time) error {
	ca, caKey, err := loadPair(secrets, CAFile(dir), filepath.Join(dir, "ca.key"))
	if err == nil && now.After(ca.NotAfter.Add(-certValidity)) {
		err = fs.ErrNotExist // the authority expires before a new certificate would, so create a new authority
	}
	if errors.Is(err, fs.ErrNotExist) {
		ca, caKey, err = makeCA(secrets, dir, now)
	}
	if err != nil {
		return fmt.Errorf("tls: authority: %w", err)
	}
	cert, _, err := loadPair(secrets, certFile, keyFile)
	if err == nil && now.Before(cert.NotAfter.Add(-renewBefore)) && sameNames(cert, names) &&
		cert.CheckSignatureFrom(ca) == nil {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("tls: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, serverTemplate(names, now, certValidity), ca, &key.PublicKey, caKey)
	if err != nil {
		return fmt.Errorf("tls: certificate: %w", err)
	}
	return writePair(secrets, certFile, keyFile, der, key)
}

func serverTemplate(names []string, now time.Time, life time.Duration) *x509.Certificate {
	tmpl := template("aureole", now, life)
	tmpl.KeyUsage = x509.KeyUsageDigitalSignature
	tmpl.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, n)
		}
	}
	return tmpl
}

func makeCA(secrets datadir.Secrets, dir string, now time.Time) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	tmpl := template("aureole local authority", now, caValidity)
	tmpl.IsCA, tmpl.BasicConstraintsValid, tmpl.MaxPathLenZero = true, true, true
	tmpl.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, nil, err
	}
	if err := writePair(secrets, CAFile(dir), filepath.Join(dir, "ca.key"), der, key); err != nil {
		return nil, nil, err
	}
	ca, err := x509.ParseCertificate(der)
	return ca, key, err
}

// template returns what both certificates have in common: a random serial number and the period of validity. It begins
// an hour early, for clients whose clocks are slow.
func template(name string, now time.Time, life time.Duration) *x509.Certificate {
	serial := make([]byte, 16)
	rand.Read(serial)
	serial[0] &= 0x7f
	return &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-time.Hour),
		NotAfter:     now.Add(life - time.Hour),
	}
}

func sameNames(cert *x509.Certificate, names []string) bool {
	have := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		have = append(have, ip.String())
	}
	slices.Sort(have)
	want := make([]string, 0, len(names))
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			n = ip.String()
		}
		want = append(want, n)
	}
	slices.Sort(want)
	return slices.Equal(have, want)
}

func loadPair(secrets datadir.Secrets, certFile, keyFile string) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	certDER, err := readPEM(secrets, certFile)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := readPEM(secrets, keyFile)
	if err != nil {
		return nil, nil, err
	}
	cert, err := x509.ParseCertificate(certDER)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", certFile, err)
	}
	key, err := x509.ParsePKCS8PrivateKey(keyDER)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", keyFile, err)
	}
	ec, ok := key.(*ecdsa.PrivateKey)
	if !ok || !ec.PublicKey.Equal(cert.PublicKey) {
		// A crash between the two writes has left a new key with an old certificate. Create both again.
		return nil, nil, fs.ErrNotExist
	}
	return cert, ec, nil
}

func readPEM(secrets datadir.Secrets, name string) ([]byte, error) {
	data, err := secrets.Read(name)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(data)
	if block == nil {
		return nil, fmt.Errorf("%s holds no PEM block", name)
	}
	return block.Bytes, nil
}

func writePair(secrets datadir.Secrets, certFile, keyFile string, certDER []byte, key *ecdsa.PrivateKey) error {
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	if err := secrets.Write(keyFile, keyPEM); err != nil {
		return err
	}
	return datadir.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), 0o644)
}

// Names returns the names for a self-signed certificate: the loopback names and addresses, the host name, the
// listener's address or all addresses if it listens on all, and each domain with its buckets.
func Names(listen string, domains, extra []string) []string {
	names := []string{"localhost", "127.0.0.1", "::1"}
	if h, err := os.Hostname(); err == nil && h != "" {
		names = append(names, h)
	}
	host, _, err := net.SplitHostPort(listen)
	ip := net.ParseIP(host)
	switch {
	case err != nil:
	case host == "" || ip != nil && ip.IsUnspecified():
		names = append(names, interfaceAddresses()...)
	default:
		names = append(names, host)
	}
	for _, d := range domains {
		names = append(names, d, "*."+d)
	}
	names = append(names, "*.localhost")
	names = append(names, extra...)
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func interfaceAddresses() []string {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	var list []string
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && !n.IP.IsLinkLocalUnicast() {
			list = append(list, n.IP.String())
		}
	}
	return list
}
