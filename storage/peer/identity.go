package peer

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

// protocol names the version of frames and messages. TLS refuses a connection whose ends have none in common.
const (
	protocolFamily = "aureole/"
	protocol       = protocolFamily + "11"
)

// maxEndorsements limits the endorsement chain that a node presents or verifies. An endorsement is a certificate for a
// node, signed by the node that admitted it.
const maxEndorsements = 32

// identity is the certificate of a node, followed by its endorsements. A node creates the certificate at each start,
// so there is nothing to renew. Validity periods are not checked, so a wrong clock cuts no node off.
//
// The certificate is signed by the authority, whose key is derived from the cluster secret, because nodes without keys
// of their own recognize each other by that signature. A node without the secret signs for itself.
type identity struct {
	key          ed25519.PrivateKey
	authority    ed25519.PublicKey
	certificates []tls.Certificate
}

func newIdentity(cfg *Config) (*identity, error) {
	key := cfg.Key
	if key == (Key{}) {
		key = NewKey()
	}
	i := &identity{key: key.signing()}
	signer := i.key
	if cfg.Secret != nil {
		seed, err := hkdf.Key(sha256.New, cfg.Secret, nil, "aureole cluster authority", ed25519.SeedSize)
		if err != nil {
			return nil, err
		}
		signer = ed25519.NewKeyFromSeed(seed)
		i.authority = signer.Public().(ed25519.PublicKey)
	}
	leaf, err := certify(cfg.ID, key.Public(), false, "aureole", signer)
	i.certificates = []tls.Certificate{{Certificate: append([][]byte{leaf}, cfg.Endorsements...), PrivateKey: i.key}}
	return i, err
}

// certify returns a DER certificate, issued by issuer, that binds the node ID to key.
func certify(id string, key PublicKey, mayEndorse bool, issuer string, signer ed25519.PrivateKey) ([]byte, error) {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: id}, NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		BasicConstraintsValid: true, IsCA: mayEndorse,
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	return x509.CreateCertificate(rand.Reader, c, parent, key.Signing(), signer)
}

// Endorse returns the Config.Endorsements of a node that this node has admitted: a certificate that this node has
// signed, followed by this node's own endorsements.
func (n *Node) Endorse(id string, as Trusted) ([][]byte, error) {
	c, err := certify(id, as.Key, as.Stores, n.ID(), n.identity.key)
	if err != nil {
		return nil, fmt.Errorf("peer: endorse node %s: %w", id, err)
	}
	all := append([][]byte{c}, n.cfg.Endorsements...)
	return all[:min(len(all), maxEndorsements)], nil
}

// keyOf returns the Ed25519 key in a certificate, or nil if the certificate has another kind of key.
func keyOf(c *x509.Certificate) ed25519.PublicKey {
	key, _ := c.PublicKey.(ed25519.PublicKey)
	return key
}

func signedBy(c *x509.Certificate, key ed25519.PublicKey) bool {
	return len(key) == ed25519.PublicKeySize && ed25519.Verify(key, c.RawTBSCertificate, c.Signature)
}

func (i *identity) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, Certificates: i.certificates,
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
}

// server returns the server-side TLS configuration, which accepts any client. Node.serve examines the certificates
// afterwards, so that it can tell the client why its calls are refused.
func (i *identity) server() *tls.Config {
	c := i.config()
	c.ClientAuth = tls.RequestClientCert
	return c
}

// client returns the client-side TLS configuration, which accepts a server if verify accepts its certificates, of which
// there is at least one.
func (i *identity) client(verify func([]*x509.Certificate) error) *tls.Config {
	c := i.config()
	// Go has assembly for P-256, but not for X25519. Thousands of nodes make handshakes when their server returns.
	c.CurvePreferences = []tls.CurveID{tls.SecP256r1MLKEM768, tls.CurveP256}
	c.InsecureSkipVerify = true // VerifyConnection replaces the check of host names and times
	c.VerifyConnection = func(s tls.ConnectionState) error { return verify(s.PeerCertificates) }
	return c
}
