package iam

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Certificates stores what IAM keeps for other services and never uses to authenticate a request: the SSH keys and
// signing certificates of users, and server certificates.
type Certificates struct{ iam *Service }

// Limits per user.
const (
	MaxSSHKeys             = 5
	MaxSigningCertificates = 2
)

// AddSSHKey adds an RSA public key to a user. It is in the format of authorized_keys, or PEM.
func (cs *Certificates) AddSSHKey(ctx context.Context, user Holder, body string) (PublicKey, error) {
	var public any
	if block, _ := pem.Decode([]byte(body)); block != nil {
		public, _ = x509.ParsePKIXPublicKey(block.Bytes) // nil is refused below
	} else if key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(body)); err != nil {
		return PublicKey{}, errs.New(errs.Invalid, "UnrecognizedPublicKeyEncoding",
			"The public key is neither in ssh-rsa nor in PEM format.")
	} else if key, ok := key.(ssh.CryptoPublicKey); ok {
		public = key.CryptoPublicKey()
	}
	if key, ok := public.(*rsa.PublicKey); !ok || key.N.BitLen() < 2048 {
		return PublicKey{}, errs.New(errs.Invalid, "InvalidPublicKey",
			"The public key must be an RSA key of at least 2048 bits.")
	}
	key, err := ssh.NewPublicKey(public)
	id, err2 := cs.iam.make.base32ID("APKA", 16)
	if err := cmp.Or(err, err2); err != nil {
		return PublicKey{}, err
	}
	return cs.addPublicKey(ctx, user, PublicKey{
		ID: id, SSH: true, Body: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))),
	})
}

// AddSigningCertificate adds an X.509 certificate in PEM to a user.
func (cs *Certificates) AddSigningCertificate(ctx context.Context, user Holder, body string) (PublicKey, error) {
	_, err := parseCertificates(body)
	id, err2 := cs.iam.make.base32ID("", 32)
	if err := cmp.Or(err, err2); err != nil {
		return PublicKey{}, err
	}
	return cs.addPublicKey(ctx, user, PublicKey{ID: id, Body: body})
}

// CreateSigningCertificate is AddSigningCertificate for a certificate that is costly to make. It does not call generate
// for a user who does not exist or has reached the quota.
func (cs *Certificates) CreateSigningCertificate(
	ctx context.Context, user Holder, generate func() (body string, err error),
) (PublicKey, error) {
	u, err := cs.iam.User(ctx, user.Account, user.Name)
	if err != nil {
		return PublicKey{}, err
	}
	have := slices.DeleteFunc(slices.Clone(u.PublicKeys), func(k PublicKey) bool { return k.SSH })
	if len(have) >= MaxSigningCertificates {
		return PublicKey{}, overQuota("CertificatesPerUser", MaxSigningCertificates)
	}
	body, err := generate()
	if err != nil {
		return PublicKey{}, err
	}
	return cs.AddSigningCertificate(ctx, user, body)
}

func (cs *Certificates) addPublicKey(ctx context.Context, user Holder, k PublicKey) (PublicKey, error) {
	k.Created = unixTime(time.Now().Unix())
	quota, most, duplicate := "CertificatesPerUser", MaxSigningCertificates,
		errs.New(errs.Exists, "DuplicateCertificate", "The user has this certificate already.")
	if k.SSH {
		quota, most, duplicate = "SSHPublicKeysPerUser", MaxSSHKeys,
			errs.New(errs.Invalid, "DuplicateSSHPublicKey", "The user has this public key already.")
	}
	return k, update(ctx, cs.iam, user, func(_ *directory, u *userRecord) error {
		n := 0
		for _, have := range u.PublicKeys {
			if strings.TrimSpace(have.Body) == strings.TrimSpace(k.Body) {
				return duplicate
			}
			if have.SSH == k.SSH {
				n++
			}
		}
		if n >= most {
			return overQuota(quota, most)
		}
		u.PublicKeys = append(u.PublicKeys, k)
		return nil
	})
}

// FindPublicKey returns the index of an SSH key or of a signing certificate.
func FindPublicKey(all []PublicKey, isSSH bool, id string) (int, error) {
	if i := slices.IndexFunc(all, func(k PublicKey) bool { return k.ID == id && k.SSH == isSSH }); i >= 0 {
		return i, nil
	}
	if isSSH {
		return 0, notFound("The Public Key with id %s cannot be found.", id)
	}
	return 0, notFound("The Certificate with id %s cannot be found.", id)
}

// SetPublicKey activates or deactivates an SSH key or a signing certificate.
func (cs *Certificates) SetPublicKey(ctx context.Context, user Holder, isSSH bool, id string, on bool) error {
	return update(ctx, cs.iam, user, func(_ *directory, u *userRecord) error {
		i, err := FindPublicKey(u.PublicKeys, isSSH, id)
		if err == nil {
			u.PublicKeys[i].Off = !on
		}
		return err
	})
}

// DeletePublicKey deletes an SSH key or a signing certificate.
func (cs *Certificates) DeletePublicKey(ctx context.Context, user Holder, isSSH bool, id string) error {
	return update(ctx, cs.iam, user, func(_ *directory, u *userRecord) error {
		i, err := FindPublicKey(u.PublicKeys, isSSH, id)
		if err == nil {
			u.PublicKeys = slices.Delete(u.PublicKeys, i, i+1)
		}
		return err
	})
}

// parseCertificates returns the first certificate of a text that has only certificates.
func parseCertificates(text string) (first *x509.Certificate, err error) {
	malformed := errs.New(errs.Invalid, "MalformedCertificate",
		"Unable to parse certificate. Please ensure the certificate is in PEM format.")
	for rest := []byte(text); first == nil || len(bytes.TrimSpace(rest)) > 0; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil, malformed
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, malformed
		}
		first = cmp.Or(first, c)
	}
	return first, nil
}

// ServerCertificate is a certificate whose private key IAM keeps and never shows.
type ServerCertificate struct {
	Entity
	Body, Chain string // PEM
	Expires     time.Time
}

// CreateServerCertificate stores a certificate with its chain, which may be empty, and its private key.
func (cs *Certificates) CreateServerCertificate(
	ctx context.Context, account, name, body, chain string, key Secret, o Options,
) (ServerCertificate, error) {
	c, err := parseCertificates(body)
	if err == nil && chain != "" {
		_, err = parseCertificates(chain)
	}
	if err != nil {
		return ServerCertificate{}, err
	}
	if _, err := tls.X509KeyPair([]byte(body), []byte(key.Reveal())); err != nil {
		return ServerCertificate{}, errs.New(errs.Invalid, "KeyPairMismatch",
			"The private key did not match the public key provided. Please verify the key material and try again.")
	}
	r := &certificateRecord{
		Body: body, Chain: chain, Expires: c.NotAfter.Unix(),
		Sealed: cs.iam.sealer.Seal(kinds[KindCertificate].row+account, key),
	}
	err = cs.iam.create(ctx, Holder{KindCertificate, account, name}, o, r)
	return serverCertificate(nil, r), err
}

// ServerCertificate returns a server certificate.
func (cs *Certificates) ServerCertificate(_ context.Context, h Holder) (ServerCertificate, error) {
	return get(cs.iam, h, serverCertificate)
}

// ListServerCertificates returns the server certificates of an account, sorted by name.
func (cs *Certificates) ListServerCertificates(_ context.Context, account string) ([]ServerCertificate, error) {
	return list(cs.iam, KindCertificate, account, serverCertificate)
}

func serverCertificate(_ *directory, r *certificateRecord) ServerCertificate {
	return ServerCertificate{r.entity(), r.Body, r.Chain, unixTime(r.Expires)}
}

// CertificateUsersRow returns the key of a row that exists while load balancers use the certificate with the given ID.
// Package balancer writes the row.
func CertificateUsersRow(account, id string) []byte {
	return []byte(CertificateUsersPrefix + account + id)
}

// CertificateUsersPrefix begins every [CertificateUsersRow].
const CertificateUsersPrefix = "elb.u"

// DeleteServerCertificate deletes a server certificate. If a load balancer uses it, the reason is DeleteConflict.
func (cs *Certificates) DeleteServerCertificate(ctx context.Context, e Entity) error {
	checkUnused := func() error {
		_, err := cs.iam.store.Get(ctx, kv.Control, CertificateUsersRow(e.AccountID, e.ID))
		if errors.Is(err, kv.ErrNotFound) {
			return nil
		}
		// Terraform retries if the message has "in use by arn".
		return cmp.Or[error](controlstore.Failed("iam.DeleteServerCertificate", err), errs.New(errs.Conflict,
			DeleteConflict, "Certificate: %s is currently in use by arn:aws:elasticloadbalancing:*:%s:loadbalancer/*. "+
				"Please remove it first before deleting it from IAM.", e.ID, e.AccountID))
	}
	if err := checkUnused(); err != nil {
		return err
	}
	err := change(ctx, cs.iam, e.Holder(), func(d *directory, b *kv.Batch, r *certificateRecord) error {
		b.IfAbsent(CertificateUsersRow(r.Account, r.ID))
		d.planDelete(b, r.common())
		return nil
	})
	if err != nil {
		return cmp.Or(checkUnused(), err) // a listener may have taken the certificate meanwhile
	}
	return nil
}

// StoredCertificate is the row of a server certificate.
type StoredCertificate struct {
	ServerCertificate
	Row         []byte
	Revision    kv.Index
	SealContext string
	SealedKey   []byte
}

// ReadServerCertificates returns the server certificates of an account from a snapshot of the control shard.
func ReadServerCertificates(v kv.View, account string) (all []StoredCertificate, err error) {
	prefix := kinds[KindCertificate].row + account
	it := v.Scan(kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		r := new(certificateRecord)
		err = schema.Decode(it.Value(), r)
		r.kind = KindCertificate
		setARN(r)
		all = append(all, StoredCertificate{serverCertificate(nil, r), r.row(), it.Revision(), prefix, r.Sealed})
	}
	return all, errors.Join(err, it.Close())
}
