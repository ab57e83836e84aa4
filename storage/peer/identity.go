package peer

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"time"
)

// protocol names the version of frames and messages. TLS refuses a connection whose ends have none in common.
const protocol = "aureole/1"

// identity is the certificate of a node. The key of the authority is derived from the secret of the cluster, so a node
// creates a new certificate at each start, and there is nothing to store or renew. Validity periods are not checked, so
// a wrong clock cuts no node off.
type identity struct {
	authority    ed25519.PublicKey
	certificates []tls.Certificate
}

func newIdentity(id string, secret []byte) (*identity, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "aureole cluster authority", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	authority := ed25519.NewKeyFromSeed(seed)
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: id}, NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, &x509.Certificate{Subject: pkix.Name{CommonName: "aureole"}},
		public, authority)
	if err != nil {
		return nil, err
	}
	return &identity{
		authority.Public().(ed25519.PublicKey), []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
	}, nil
}

// verify returns an error unless the authority has signed c for the node id. "" stands for any node.
func (i *identity) verify(c *x509.Certificate, id string) error {
	if len(i.authority) != ed25519.PublicKeySize || !ed25519.Verify(i.authority, c.RawTBSCertificate, c.Signature) {
		return errors.New("its certificate is not of this cluster")
	}
	if id != "" && c.Subject.CommonName != id {
		return fmt.Errorf("node %s responds at that address", c.Subject.CommonName)
	}
	return nil
}

func (i *identity) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, Certificates: i.certificates,
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
}

func (i *identity) server() *tls.Config {
	c := i.config()
	c.ClientAuth = tls.RequestClientCert
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil // a client without a certificate may only ask to join
		}
		return i.verify(s.PeerCertificates[0], "")
	}
	return c
}

func (i *identity) client(id string) *tls.Config {
	c := i.config()
	c.InsecureSkipVerify = true // VerifyConnection replaces the check of host names and times
	c.VerifyConnection = func(s tls.ConnectionState) error { return i.verify(s.PeerCertificates[0], id) }
	return c
}
