package topic

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

// CertificatePath is the URL path of the message signing certificate. No bucket can have that name.
const CertificatePath = "/SimpleNotificationService-signing.pem"

// notification is a message as its subscriber gets it (SNS Developer Guide, "Parsing message formats").
type notification struct {
	Type                                        string
	MessageID                                   string `json:"MessageId"`
	SequenceNumber, Token                       string `json:",omitempty"`
	TopicArn                                    string
	Subject                                     string `json:",omitempty"`
	Message, Timestamp                          string
	SignatureVersion, Signature, SigningCertURL string `json:",omitempty"`
	SubscribeURL, UnsubscribeURL                string `json:",omitempty"`

	MessageAttributes map[string]queue.Attribute `json:",omitempty"`

	raw     bool
	group   string
	content queue.Content
}

func (n *notification) text() string {
	if n.raw {
		return n.Message
	}
	return toJSON(n)
}

func (d *delivery) render(ctx context.Context, m spool.Message) (*notification, error) {
	c, _, err := d.cipher.Open(ctx, d.topic.Account, m.Body)
	if err != nil {
		return nil, err
	}
	textFor, err := texts(&c)
	if err != nil {
		return nil, err
	}
	n := &notification{
		Type: cmp.Or(c.System[messageType], "Notification"), MessageID: m.ID.String(), TopicArn: d.ARN(d.topic.Ref),
		Token: c.System[messageToken], Subject: c.System[Subject], Message: textFor(d.to.Protocol),
		Timestamp: time.UnixMilli(m.Sent).UTC().Format("2006-01-02T15:04:05.000Z"), group: m.Group, content: c,
		SequenceNumber: d.topic.SequenceNumber(m), MessageAttributes: maps.Clone(c.Attributes),
	}
	for name, a := range c.Attributes {
		if a.Kind() == "Binary" {
			a.Value = base64.StdEncoding.EncodeToString([]byte(a.Value))
			n.MessageAttributes[name] = a
		}
	}
	// Only confirmation messages have a Token.
	if n.Token != "" {
		n.SubscribeURL = d.own.URL + "/?Action=ConfirmSubscription&TopicArn=" + n.TopicArn + "&Token=" + n.Token
	} else {
		n.UnsubscribeURL = d.own.URL + "/?Action=Unsubscribe&SubscriptionArn=" + d.SubscriptionARN(d.to)
		n.raw = d.to.Settings[rawDelivery] == "true"
	}
	// Raw and plain email deliveries have no JSON envelope to sign, and FIFO notifications are unsigned.
	if n.raw || d.topic.FIFO() || d.to.Protocol == "email" {
		return n, nil
	}
	n.SignatureVersion, n.SigningCertURL = d.topic.setting("SignatureVersion"), d.own.URL+CertificatePath
	return n, d.sign(ctx, n)
}

func (s *Service) sign(ctx context.Context, n *notification) error {
	by, err := s.loadSigner(ctx)
	if err != nil {
		return err
	}
	kind, digest := crypto.SHA256, sha256.New()
	if n.SignatureVersion == "1" {
		kind, digest = crypto.SHA1, sha1.New()
	}
	for _, member := range [][2]string{
		{"Message", n.Message}, {"MessageId", n.MessageID}, {"Subject", n.Subject}, {"SubscribeURL", n.SubscribeURL},
		{"Timestamp", n.Timestamp}, {"Token", n.Token}, {"TopicArn", n.TopicArn}, {"Type", n.Type},
	} {
		if member[1] != "" {
			fmt.Fprintf(digest, "%s\n%s\n", member[0], member[1])
		}
	}
	signature, err := rsa.SignPKCS1v15(nil, by.key, kind, digest.Sum(nil))
	n.Signature = base64.StdEncoding.EncodeToString(signature)
	return err
}

// signers holds the region's signing key in a single row, whose account and name are empty.
var signers = table.Table[signer]{
	Prefix: "topic.k", Secrets: func(s *signer) []*[]byte { return []*[]byte{&s.Sealed} },
	NoAuthority: true,
}

type signer struct {
	Certificate, Sealed []byte // in DER
	key                 *rsa.PrivateKey
}

// Certificate returns the certificate for signatures, in PEM.
func (s *Service) Certificate(ctx context.Context) ([]byte, error) {
	by, err := s.loadSigner(ctx)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: by.Certificate}), nil
}

// loadSigner returns the region's signing key, creating it on first use.
func (s *Service) loadSigner(ctx context.Context) (by *signer, err error) {
	s.signing.Lock()
	defer s.signing.Unlock()
	if s.signer != nil {
		return s.signer, nil
	}
	err = s.Tables.Update(ctx, "", func(tx table.Tx) error {
		if by, err = signers.Load(tx, ""); by != nil || err != nil {
			return err
		}
		if by, err = s.newSigner(); err != nil {
			return err
		}
		return signers.Put(tx, "", by)
	})
	if err != nil {
		return nil, err
	}
	secret, err := s.IAM.Sealer().Open(signers.Prefix, by.Sealed)
	if err != nil {
		return nil, err
	}
	if by.key, err = x509.ParsePKCS1PrivateKey([]byte(secret.Reveal())); err == nil {
		s.signer = by
	}
	return by, err
}

func (s *Service) newSigner() (*signer, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Aureole SNS " + s.Region}, KeyUsage: x509.KeyUsageDigitalSignature,
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	by := &signer{Sealed: s.IAM.Sealer().Seal(signers.Prefix, iam.NewSecret(string(x509.MarshalPKCS1PrivateKey(key))))}
	by.Certificate, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return by, err
}
