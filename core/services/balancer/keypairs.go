package balancer

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// isImported reports whether ref names an ACM certificate rather than an IAM server certificate. Only ACM's IDs, which
// are UUIDs, contain hyphens. Listeners refer to certificates by ID, because a server certificate's ARN changes when it
// is renamed.

func isImported(ref string) bool { return strings.Contains(ref, "-") }

// serverCertificate returns the first IAM server certificate that satisfies wanted, or the zero value.
func (tx *Tx) serverCertificate(wanted func(iam.StoredCertificate) bool) (_ iam.StoredCertificate, err error) {
	if tx.serverCertificates == nil {
		tx.serverCertificates, err = iam.ReadServerCertificates(tx.view, tx.account)
	}
	return first(tx.serverCertificates, wanted), err
}

// CertificateRef returns the reference for the ARN of a certificate in IAM or ACM. If the account has no such
// certificate, the reason is CertificateNotFound.
func (tx *Tx) CertificateRef(arn string) (string, error) {
	stored, err := tx.serverCertificate(func(c iam.StoredCertificate) bool { return c.ARN == arn })
	if err != nil {
		return "", err
	} else if stored.ID != "" {
		// Fail the commit if the certificate is changed or deleted concurrently.
		tx.batch.IfRevision(stored.Row, stored.Revision)
		// IAM takes keys of any size, and a huge key would make each handshake costly.
		_, err = parsePEM("certificate", stored.Body, maxChain)
		_, err2 := parsePEM("certificate chain", stored.Chain, maxChain)
		return stored.ID, cmp.Or(err, err2)
	}
	c, err := tx.Certificate(arn)
	if err != nil {
		return "", err
	}
	return c.ID, nil
}

// CertificateARN is the inverse of CertificateRef. It returns "" for "".
func (tx *Tx) CertificateARN(ref string) (string, error) {
	if ref == "" {
		return "", nil
	} else if isImported(ref) {
		return tx.ImportedARN(ref), nil
	}
	c, err := tx.serverCertificate(func(c iam.StoredCertificate) bool { return c.ID == ref })
	return c.ARN, err
}

// Users returns the IDs of the load balancers that use a certificate.
func (tx *Tx) Users(ref string) ([]string, error) {
	users, err := userTable.Load(tx.tables(), ref)
	return opt.Value(users), err
}

func (b *Balancer) certificates() (refs []string) {
	for _, l := range b.Listeners {
		if l.Certificate != "" {
			refs = append(append(refs, l.Certificate), l.SNICertificates...)
		}
	}
	slices.Sort(refs)
	return slices.Compact(refs)
}

// linkCertificates updates each certificate's list of users when a load balancer changes from old to b.
func (tx *Tx) linkCertificates(old, b *Balancer) error {
	before, after := old.certificates(), b.certificates()
	for _, ref := range slices.Concat(before, after) {
		users, err := tx.Users(ref)
		switch {
		case err != nil:
		case !slices.Contains(before, ref):
			err = userTable.Put(tx.tables(), ref, new(append(users, b.ID)))
		// Still in use. In the remaining cases, the load balancer has dropped the certificate.
		case slices.Contains(after, ref):
		case len(users) > 1:
			others := slices.DeleteFunc(users, func(id string) bool { return id == old.ID })
			err = userTable.Put(tx.tables(), ref, &others)
		default:
			err = userTable.Delete(tx.tables(), ref)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// KeyPair returns a certificate of a load balancer's listeners, followed by its chain, and its private key, all in PEM.
// With the sealer of a compute-only node, KeyPair succeeds only while the load balancer is placed on that node.
func KeyPair(v kv.View, sealer *iam.Sealer, b *Balancer, ref string) (chain string, key iam.Secret, err error) {
	var c Certificate
	sealContext := string(certificateTable.Key(b.Account, ref))
	if isImported(ref) {
		var found *Certificate
		found, err = certificateTable.Get(v, b.Account, ref)
		c = opt.Value(found)
	} else {
		var all []iam.StoredCertificate
		all, err = iam.ReadServerCertificates(v, b.Account)
		stored := first(all, func(c iam.StoredCertificate) bool { return c.ID == ref })
		c.Body, c.Chain, c.SealedKey, sealContext = stored.Body, stored.Chain, stored.SealedKey, stored.SealContext
	}
	if c.Body == "" || err != nil {
		return "", key, cmp.Or(err, notFound("CertificateNotFound", "Certificate '%s' not found", ref))
	}
	key, err = sealer.Open(sealContext, c.SealedKey)
	return c.Body + "\n" + c.Chain, key, err
}

// HostNeedsKey reports whether a sealed secret belongs to a load balancer on a host, or to one of its certificates.
func (s *Service) HostNeedsKey(ctx context.Context, host, sealContext string, sealed []byte) (needs bool, err error) {
	account := controlstore.AccountInKey([]byte(sealContext))
	if account == "" || host == "" {
		return false, nil
	}
	err = s.View(ctx, account, func(tx *Tx) error {
		if name, ok := strings.CutPrefix(sealContext, BalancerRowPrefix+account); ok {
			b, err := balancerTable.Get(tx.view, account, name)
			needs = b != nil && slices.Contains(tx.hostsOf(b.ID), host) &&
				slices.ContainsFunc(b.secrets(), func(own *[]byte) bool { return bytes.Equal(*own, sealed) })
			return err
		}
		ref, imported := strings.CutPrefix(sealContext, CertificateRowPrefix+account)
		if !imported { // all server certificates of an account have the same encryption context
			c, err := tx.serverCertificate(func(c iam.StoredCertificate) bool {
				return c.SealContext == sealContext && bytes.Equal(c.SealedKey, sealed)
			})
			ref = c.ID
			if err != nil {
				return err
			}
		}
		users, err := tx.Users(ref)
		needs = slices.ContainsFunc(users, func(id string) bool { return slices.Contains(tx.hostsOf(id), host) })
		return err
	})
	return needs, err
}
