package balancer

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const (
	maxChain      = 10 // certificates
	maxChainBytes = 64 << 10
)

// Certificate is a certificate that was imported by the ACM API.
type Certificate struct {
	ID                string // a UUID
	Body, Chain       string // PEM; the chain may be empty
	SealedKey         []byte // the row key is its encryption context
	Created, Imported time.Time
	Tags              Tags `json:",omitempty"`
}

// Leaf returns the parsed body.
func (c *Certificate) Leaf() (*x509.Certificate, error) {
	all, err := parsePEM("certificate", c.Body, 1)
	if len(all) == 0 {
		return nil, cmp.Or(err, Invalid("The certificate is empty."))
	}
	return all[0], nil
}

func parsePEM(what, text string, most int) (all []*x509.Certificate, _ error) {
	for rest := []byte(text); len(bytes.TrimSpace(rest)) > 0; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil || block.Type != "CERTIFICATE" {
			return nil, Invalid("The %s is not in PEM format.", what)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		switch {
		case err != nil:
			return nil, Invalid("The %s cannot be parsed.", what)
		case KeyAlgorithm(c) == "":
			return nil, Invalid("The key algorithm of the %s is not supported.", what)
		case len(all) == most || len(text) > maxChainBytes:
			return nil, Invalid("The %s field may contain at most %d certificates and %d bytes.", what, most,
				maxChainBytes)
		}
		all = append(all, c)
	}
	return all, nil
}

// KeyAlgorithm returns ACM's name for the type of a certificate's key, such as RSA_2048, or "" if ACM has none.
func KeyAlgorithm(c *x509.Certificate) string {
	switch key := c.PublicKey.(type) {
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits%1024 == 0 && bits <= 4096 {
			return fmt.Sprint("RSA_", bits)
		}
	case *ecdsa.PublicKey:
		return map[int]string{256: "EC_prime256v1", 384: "EC_secp384r1", 521: "EC_secp521r1"}[key.Params().BitSize]
	}
	return ""
}

// ImportedARN returns the ARN of an imported certificate.
func (tx *Tx) ImportedARN(id string) string {
	return arn.Format("acm", tx.cfg.Region, tx.account, "certificate/"+id)
}

// Certificate returns the imported certificate with the given ARN. If there is none, the reason is CertificateNotFound.
func (tx *Tx) Certificate(arn string) (c *Certificate, err error) {
	if id, ok := strings.CutPrefix(arn, tx.ImportedARN("")); ok && uuid.Validate(id) == nil {
		c, err = certificateTable.Load(tx.tables(), id)
	}
	if c == nil && err == nil {
		err = notFound("CertificateNotFound", "Certificate '%s' not found", arn)
	}
	return c, err
}

// Certificates is like [Tx.Balancers], for imported certificates, sorted by ID.
func (tx *Tx) Certificates(after string, limit int) (page []*Certificate, next string, err error) {
	return list(tx, &certificateTable, "", after, limit)
}

// Import sets c's certificate, chain and private key from PEM, and stores c. A c without an ID is a new certificate.
// Balancers that use the certificate get the new one.
func (tx *Tx) Import(c *Certificate, body, chain string, key iam.Secret) error {
	c.Body, c.Chain, c.Imported = body, chain, tx.now
	leaf, err := c.Leaf()
	issuers, err2 := parsePEM("certificate chain", chain, maxChain)
	switch {
	case err != nil || err2 != nil:
		return cmp.Or(err, err2)
	case tx.now.Before(leaf.NotBefore) || tx.now.After(leaf.NotAfter):
		return Invalid("The certificate has expired or is not yet valid.")
	case issuers != nil && !slices.ContainsFunc(issuers, func(issuer *x509.Certificate) bool {
		return issuer.CheckSignature(leaf.SignatureAlgorithm, leaf.RawTBSCertificate, leaf.Signature) == nil
	}):
		return Invalid("Could not validate the certificate with the certificate chain.")
	}
	if _, err := tls.X509KeyPair([]byte(body), []byte(key.Reveal())); err != nil {
		return Invalid("The private key is not an unencrypted key in PEM format, or does not match the certificate.")
	}
	if c.ID == "" {
		c.ID, c.Created = uuid.NewString(), tx.now
	}
	c.SealedKey = tx.cfg.Sealer.Seal(string(certificateTable.Key(tx.account, c.ID)), key)
	if err := tx.PutCertificate(c); err != nil {
		return err
	}
	users, err := tx.Users(c.ID)
	for _, id := range users {
		if b, err := tx.balancer(id); err != nil {
			return err
		} else if b != nil {
			// Changing the load balancer's row makes its hosts reload the certificate.
			b.Reimports++
		}
	}
	return err
}

// PutCertificate stores the changed tags of a certificate.
func (tx *Tx) PutCertificate(c *Certificate) error { return certificateTable.Put(tx.tables(), c.ID, c) }

// DeleteCertificate deletes an imported certificate. If a listener uses it, the reason is ResourceInUse.
func (tx *Tx) DeleteCertificate(c *Certificate) error {
	users, err := tx.Users(c.ID)
	if err != nil {
		return err
	}
	if len(users) > 0 {
		return Refuse("ResourceInUse", "Certificate %s in account %s is in use.", c.ID, tx.account)
	}
	return certificateTable.Delete(tx.tables(), c.ID)
}
