package iam

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxExport is the maximum size of the result of ExportAccount in bytes. Its rows must fit in one commit.
const MaxExport = 24 << 20

// identities holds the records of an account that are replicated from its home region, by row key. Their fields named
// Sealed have the secrets in plaintext, and the fields that are region-local are zero.
type identities map[string]controlstore.Record

// Version returns a number that changes with every change of any account.
func (s *Service) Version() kv.Index {
	s.cache.RLock()
	defer s.cache.RUnlock()
	return s.cache.dir.version
}

// ExportAccount returns the identities of an account for [Service.ImportAccount] in another region, with their secrets
// in plaintext, and a digest that changes when they do. Service-linked roles, server certificates and sign-ins are
// omitted.
func (s *Service) ExportAccount(_ context.Context, account string) (export []byte, digest string, err error) {
	d, err := s.cache.lock(account)
	if err != nil {
		return nil, "", err
	}
	all, err := d.identitiesOf(account)
	s.cache.RUnlock()
	if err != nil {
		return nil, "", err
	}
	hash := sha256.New()
	for _, row := range slices.Sorted(maps.Keys(all)) {
		export = msgp.AppendBytes(msgp.AppendString(export, row), schema.Encode(all[row]))
		fmt.Fprintln(hash, row, canonical(all[row]))
		if len(export) > MaxExport {
			return nil, "", errs.New(errs.TooLarge, "", "The identities of the account exceed %d bytes.", MaxExport)
		}
	}
	return export, fmt.Sprintf("%x", hash.Sum(nil)), nil
}

// canonical returns a text that is equal for equal records. The stored form is not, because its maps are unordered.
func canonical(r controlstore.Record) string {
	text, err := json.Marshal(r)
	if err != nil { // a time is out of range
		return string(schema.Encode(r))
	}
	return string(text)
}

// regional reports whether an entity is region-local, and so is not replicated.
func regional(r record) bool {
	role, ok := r.(*roleRecord)
	return ok && role.Service != "" || r.common().kind == KindCertificate
}

// secretOf returns the field of a record that is sealed with the key of its row, or nil.
func secretOf(r controlstore.Record) *[]byte {
	switch r := r.(type) {
	case *keyRecord:
		return &r.Sealed
	case *deviceRecord:
		return &r.Sealed
	}
	return nil
}

// keepRegional copies the region-local fields. If from has another type, they become zero.
func keepRegional(to controlstore.Record, from any) {
	switch to := to.(type) {
	case *accountRecord:
		own := valueOf[accountRecord](from)
		to.Closed, to.Reported, to.Revoked = own.Closed, own.Reported, own.Revoked
	case *userRecord:
		own := valueOf[userRecord](from)
		to.PasswordUsed, to.WrongCodes, to.BlockedUntil = own.PasswordUsed, own.WrongCodes, own.BlockedUntil
	case *deviceRecord:
		to.Used = valueOf[deviceRecord](from).Used
	}
}

func valueOf[T any](pointer any) (value T) {
	if p, ok := pointer.(*T); ok {
		return *p
	}
	return value
}

// identitiesOf returns copies of an account's records. The result is empty if the account does not exist.
func (d *directory) identitiesOf(account string) (identities, error) {
	all := identities{}
	if a, ok := d.accounts[account]; ok {
		all[rowAccount+account] = &a
	}
	for kind := KindUser; int(kind) < len(kinds); kind++ {
		for _, r := range d.entities[scope{kind, account}] {
			if regional(r) {
				continue
			}
			e := r.common()
			all[string(e.row())] = clone(r)
			for name, p := range d.policies[e.holder()] {
				p.Account, p.Kind, p.Holder = account, uint8(kind), e.Name
				all[string(policyRow(e.holder(), name))] = &p.policyRecord
			}
			for _, id := range valueOf[userRecord](r).Keys {
				all[rowKey+id] = new(d.keys[id])
			}
		}
	}
	for row, r := range all {
		keepRegional(r, nil)
		if field := secretOf(r); field != nil {
			secret, err := d.sealer.Open(row, *field)
			if err != nil {
				return nil, fmt.Errorf("row %q: %w", row, err)
			}
			*field = []byte(secret.Reveal())
		}
	}
	return all, nil
}
