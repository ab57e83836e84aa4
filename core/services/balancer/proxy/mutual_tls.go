package proxy

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const clientCertHeader, maxClientChain = "x-amzn-mtls-clientcert", 5

var errClientCertificate = errors.New("the client has no certificate that is trusted and not revoked")

// configureMutualTLS sets up mutual TLS. A listener whose trust store is missing admits nobody.
func (l *listener) configureMutualTLS(store *balancer.TrustStore) {
	l.tls.ClientAuth, l.tls.SessionTicketsDisabled = tls.RequestClientCert, true
	if l.Mutual.Mode != "verify" {
		return
	}
	l.trust, l.authorities = cmp.Or(store, new(balancer.TrustStore)), x509.NewCertPool()
	for _, der := range l.trust.Authorities {
		if c, err := x509.ParseCertificate(der); err == nil {
			l.authorities.AddCert(c)
		}
	}
	l.tls.ClientAuth, l.tls.VerifyConnection = tls.RequireAnyClientCert, l.verifyClient
	l.tls.ClientCAs = either(l.Mutual.Advertise, l.authorities, nil)
}

func (l *listener) verifyClient(s tls.ConnectionState) error {
	if n := len(s.PeerCertificates); n == 0 || n > maxClientChain {
		return errClientCertificate
	}
	leaf, intermediates := *s.PeerCertificates[0], x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	if l.Mutual.IgnoreExpiry {
		// Verify has no option to ignore expiry, so extend this copy of the certificate.
		leaf.NotAfter = time.Now().Add(time.Hour)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{
		Roots: l.authorities, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return either(slices.ContainsFunc(slices.Concat(chains...), l.trust.Revokes), errClientCertificate, err)
}

// trustsClient reports whether the connection passes mutual TLS verification, if the listener requires it. The check is
// repeated once per Config, so that a trust store change also affects open connections.
func (x *exchange) trustsClient() bool {
	l := x.listener
	if l.trust == nil || x.conn().verified.Load() == x.table.number {
		return true
	}
	if l.verifyClient(*x.tls) != nil {
		return false
	}
	x.conn().verified.Store(x.table.number)
	return true
}

// describeClient returns the headers that tell a target about the client's certificate.
func (l *listener) describeClient(s *tls.ConnectionState) map[string]string {
	if l.Mutual.Mode == "" || len(s.PeerCertificates) == 0 {
		return nil
	}
	// Passthrough mode: the target gets the whole unverified chain.
	if l.trust == nil {
		return map[string]string{clientCertHeader: escapedPEM(s.PeerCertificates...)}
	}
	leaf := s.PeerCertificates[0]
	return map[string]string{
		clientCertHeader + "-leaf":          escapedPEM(leaf),
		clientCertHeader + "-serial-number": fmt.Sprintf("%X", leaf.SerialNumber.Bytes()),
		clientCertHeader + "-issuer":        leaf.Issuer.String(),
		clientCertHeader + "-subject":       leaf.Subject.String(),
		clientCertHeader + "-validity": fmt.Sprintf("NotBefore=%s;NotAfter=%s",
			leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339)),
	}
}

func escapedPEM(all ...*x509.Certificate) string {
	var text strings.Builder
	for _, c := range all {
		text.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return strings.NewReplacer(" ", "%20", "\n", "%0A").Replace(text.String())
}
