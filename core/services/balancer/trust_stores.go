package balancer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	trustPrefix = string(KindTrustStore) + "/"

	maxAuthorities, maxRevocationLists, maxTrustFile = 25, 30, 1 << 20
)

// MutualTLS describes how an HTTPS listener handles client certificates.
type MutualTLS struct {
	Mode string // verify, passthrough, or empty for off

	// For verify.
	TrustStore   string // ID
	IgnoreExpiry bool
	Advertise    bool // advertise the CA names to clients
}

// TrustStore holds the CA certificates and revocation lists for verifying client certificates.
type TrustStore struct {
	ID          string   // truststore/NAME/HEX
	Authorities [][]byte // DER
	Revocations []RevocationList
	LastList    int64    // the ID of the list that was added last
	Balancers   []string // IDs of the load balancers that use the trust store
	Tags        Tags     `json:",omitempty"`
}

// Name returns the name that the owner chose.
func (s *TrustStore) Name() string { return nameIn(s.ID) }

// RevocationList holds the certificates that an authority has revoked.
type RevocationList struct {
	ID      int64
	Issuer  []byte   // the name, in DER
	Serials []string // hexadecimal, sorted
}

// Revokes reports whether a certificate is on one of the lists.
func (s *TrustStore) Revokes(c *x509.Certificate) bool {
	return slices.ContainsFunc(s.Revocations, func(l RevocationList) bool {
		_, listed := slices.BinarySearch(l.Serials, c.SerialNumber.Text(16))
		return listed && bytes.Equal(l.Issuer, c.RawIssuer)
	})
}

// SetAuthorities replaces the CA certificates with a PEM bundle.
func (s *TrustStore) SetAuthorities(bundle []byte) error {
	all, err := parsePEM("bundle", string(bundle), maxAuthorities)
	if err != nil || len(all) == 0 {
		return Join(Refuse("InvalidCaCertificatesBundle", "The certificate bundle is not valid"), err)
	}
	s.Authorities = opt.Map(all, func(c *x509.Certificate) []byte { return c.Raw })
	return nil
}

// AddRevocations adds a PEM certificate revocation list, which one of the trust store's CAs must have signed.
func (s *TrustStore) AddRevocations(text []byte) error {
	block, rest := pem.Decode(text)
	crl, err := x509.ParseRevocationList(opt.Value(block).Bytes)
	if err != nil || len(bytes.TrimSpace(rest)) > 0 || !slices.ContainsFunc(s.Authorities, func(der []byte) bool {
		authority, err := x509.ParseCertificate(der)
		return err == nil && bytes.Equal(authority.RawSubject, crl.RawIssuer) &&
			crl.CheckSignatureFrom(authority) == nil
	}) {
		return Refuse("InvalidRevocationContent",
			"The file must have one revocation list of version 2 in PEM, signed by an authority of the trust store")
	}
	s.LastList++
	l := RevocationList{ID: s.LastList, Issuer: crl.RawIssuer}
	for _, e := range crl.RevokedCertificateEntries {
		l.Serials = append(l.Serials, e.SerialNumber.Text(16))
	}
	slices.Sort(l.Serials)
	s.Revocations = append(s.Revocations, l)
	return checkCount("TooManyTrustStoreRevocationEntries", "revocation lists", len(s.Revocations), maxRevocationLists)
}

// File is an object in S3. Version may be empty.
type File struct{ Bucket, Key, Version string }

// ReadFile reads a file for a trust store with the caller's permissions. missing is the reason if that is not possible.
func (s *Service) ReadFile(ctx context.Context, who iam.Principal, f File, missing errs.Reason) ([]byte, error) {
	body, size, err := s.cfg.OpenObject(ctx, who, f.Bucket, f.Key, f.Version)
	if err != nil && errs.OfServer(err) {
		return nil, err
	} else if err != nil {
		return nil, Refuse(missing, "The object '%s' of the bucket '%s' does not exist, or may not be read", f.Key,
			f.Bucket)
	}
	defer body.Close()
	if size > maxTrustFile {
		return nil, Invalid("The object '%s' has more than %d bytes", f.Key, maxTrustFile)
	}
	return io.ReadAll(body)
}

// trustStore returns the trust store with the given ID, or nil.
func (tx *Tx) trustStore(id string) (*TrustStore, error) {
	s, err := load(tx, &trustTable, tx.trustStores, nameIn(id))
	// Rows are keyed by name, so the row may belong to a newer trust store with another ID.
	if s == nil || !matches(id, s.ID) {
		return nil, err
	}
	return s, nil
}

// TrustStoreNamed returns a trust store. If there is none, the reason is TrustStoreNotFound.
func (tx *Tx) TrustStoreNamed(name string) (*TrustStore, error) {
	if err := checkName("trust store", name); err != nil {
		return nil, err
	}
	s, err := tx.trustStore(trustPrefix + name)
	if s == nil && err == nil {
		err = notFound("TrustStoreNotFound", "One or more trust stores not found")
	}
	return s, err
}

// TrustStores is like [Tx.Balancers].
func (tx *Tx) TrustStores(after string, limit int) (page []*TrustStore, next string, err error) {
	return list(tx, &trustTable, "", after, limit)
}

// CreateTrustStore adds an empty trust store.
func (tx *Tx) CreateTrustStore(name string) (*TrustStore, error) {
	if _, err := tx.TrustStoreNamed(name); err == nil || errs.KindOf(err) != errs.NotFound {
		return nil, cmp.Or(err, Refuse("DuplicateTrustStoreName", "A trust store with the name '%s' exists", name))
	}
	tx.trustStores[name] = &TrustStore{ID: trustPrefix + name + "/" + randomID()}
	return tx.trustStores[name], nil
}

// DeleteTrustStore deletes a trust store, unless a listener uses it.
func (tx *Tx) DeleteTrustStore(s *TrustStore) error {
	if len(s.Balancers) > 0 {
		return Refuse("TrustStoreInUse", "The trust store '%s' is currently in use by a listener", s.ID)
	}
	// A nil entry deletes the row at commit.
	tx.trustStores[s.Name()] = nil
	return nil
}

// TrustStores returns the sorted IDs of the trust stores of the load balancer's listeners.
func (b *Balancer) TrustStores() (ids []string) {
	for _, l := range b.Listeners {
		if l.Mutual.TrustStore != "" {
			ids = append(ids, l.Mutual.TrustStore)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// linkTrustStores records in trust stores whether a load balancer uses them.
func (tx *Tx) linkTrustStores(old, b *Balancer) error {
	used := b.TrustStores()
	for _, id := range slices.Concat(old.TrustStores(), used) {
		switch s, err := tx.trustStore(id); {
		case err != nil:
			return err
		case s == nil: // deleted with its account
		case !slices.Contains(used, id):
			s.Balancers = slices.DeleteFunc(s.Balancers, func(user string) bool { return user == old.ID })
		case !slices.Contains(s.Balancers, b.ID):
			s.Balancers = append(s.Balancers, b.ID)
		}
	}
	return checkCount(InvalidConfiguration, "trust stores per load balancer", len(used), 2)
}

// TrustStoreRow returns the key of a trust store's row.
func TrustStoreRow(account, id string) []byte { return trustTable.Key(account, nameIn(id)) }

// ReadTrustStore returns a trust store that a load balancer in the same view uses.
func ReadTrustStore(v kv.View, account, id string) (*TrustStore, error) {
	return trustTable.Get(v, account, nameIn(id))
}
