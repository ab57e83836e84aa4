package iam

import (
	"cmp"
	"encoding/hex"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxImportedRows = kv.MaxBatchSize / 2
	maxImportedRow  = 1 << 20 // bytes
)

var (
	errForeignRow = errors.New("the row is not of this account, or disagrees with its key")
	errReference  = errors.New("the row refers to something that the account does not have")

	entityID = regexp.MustCompile(`^[A-Z0-9]{16,32}$`)
)

// parseExport returns a directory with only the rows of an export. The export is not trusted: each row must belong to
// the account and satisfy this package's invariants.
func (s *Service) parseExport(account string, export []byte) (*directory, error) {
	d := emptyDirectory(s.sealer)
	refuse := func(row string, why error) error {
		return invalid("The home region has sent the invalid row %q: %s.", errs.Clip(row), errs.Clip(why.Error()))
	}
	for n, last := 0, ""; len(export) > 0; n++ {
		row, rest, err := msgp.ReadStringBytes(export)
		var value []byte
		if err == nil {
			value, export, err = msgp.ReadBytesZC(rest)
		}
		// Rows must be in strictly ascending order, which also rules out duplicates.
		if n == maxImportedRows {
			return nil, overQuota("RecordsOfSharedAccount", maxImportedRows)
		} else if err != nil || row <= last || len(row) > kv.MaxKeyLen || len(value) > maxImportedRow {
			return nil, refuse(row, controlstore.ErrMalformed)
		}
		r, err := d.decodeImported(account, row, value)
		if err == nil {
			err = d.put([]byte(row), d.encodeSealed(row, r), 0)
		}
		last = row
		if err != nil {
			return nil, refuse(row, err)
		}
	}
	if _, ok := d.accounts[account]; !ok {
		return nil, refuse(rowAccount, errReference)
	}
	for _, r := range d.byID {
		if !d.referencesHold(r) {
			return nil, refuse(string(r.common().row()), errReference)
		}
	}
	return d, nil
}

// encodeSealed seals the secret of a record in place, and returns the value of its row.
func (d *directory) encodeSealed(row string, r controlstore.Record) []byte {
	if field := secretOf(r); field != nil {
		*field = d.sealer.Seal(row, NewSecret(string(*field)))
	}
	return schema.Encode(r)
}

// decodeImported decodes and validates an imported row, including its consistency with the rows before it.
func (d *directory) decodeImported(account, row string, value []byte) (controlstore.Record, error) {
	require := func(condition bool) error {
		if !condition {
			return errForeignRow
		}
		return nil
	}
	if _, err := msgp.Skip(value[min(1, len(value)):]); err != nil { // so that no declared length exceeds the value
		return nil, controlstore.ErrMalformed
	}
	switch prefix, rest, h := splitRow([]byte(row)); {
	case prefix == rowAccount:
		a := new(accountRecord)
		err := schema.Decode(value, a)
		id, _ := hex.DecodeString(a.CanonicalID)
		return a, cmp.Or(err, require(rest == account && a.ID == account),
			require(len(id) == 32 && hex.EncodeToString(id) == a.CanonicalID),
			require(len(a.Alias) < 64 && nameText(a.Alias) && CheckAccountID(a.Alias) != nil),
			require(a.Passwords == nil || a.Passwords.Remembered >= 0),
			checkText("display name", a.DisplayName), checkText("e-mail address", a.Email))
	case prefix == rowKey:
		k := new(keyRecord)
		err := schema.Decode(value, k)
		return k, cmp.Or(err, require(k.ID == rest && k.Account == account), CheckAccessKeyID(k.ID),
			// In an export, Sealed holds the plaintext.
			CheckSecret(NewSecret(string(k.Sealed))))
	case prefix == rowPolicy:
		p := new(policyRecord)
		return p, cmp.Or(schema.Decode(value, p), require(strings.HasPrefix(rest, account)))
	case h.Kind == 0 || h.Account != account:
		return nil, errForeignRow
	default:
		r := kinds[h.Kind].new()
		err := schema.Decode(value, r)
		e := r.common()
		e.kind = h.Kind
		setARN(r)
		unique := d.byID[e.ID] == nil && d.byARN[e.arn] == nil
		return r, cmp.Or(err, require(e.holder() == h && unique && !regional(r)),
			require(entityID.MatchString(e.ID) && strings.HasPrefix(e.ID, kinds[h.Kind].idPrefix)),
			require(len(d.entities[scope{h.Kind, account}]) <= h.Kind.Quota()),
			// With an empty directory, checkName checks only the syntax.
			new(directory).checkName(e), checkTags(e.Tags, true))
	}
}

// referencesHold reports whether everything that an entity refers to exists in its account or is an AWS managed policy.
func (d *directory) referencesHold(r record) bool {
	e := r.common()
	named := func(kind Kind, name string) record { return d.entities[scope{kind, e.Account}][name] }
	isPolicy := func(arn string) bool {
		_, own := d.byARN[arn].(*managedRecord)
		return own || strings.HasPrefix(arn, KindPolicy.ARN(awsAccount, "/", ""))
	}
	// all reports whether the names are distinct and each satisfies holds.
	all := func(names []string, holds func(string) bool) bool {
		return len(slices.Compact(slices.Sorted(slices.Values(names)))) == len(names) &&
			!slices.ContainsFunc(names, func(name string) bool { return !holds(name) })
	}
	if e.Boundary != "" && !isPolicy(e.Boundary) || !all(d.attached(e.holder()), isPolicy) {
		return false
	}
	switch r := r.(type) {
	case *userRecord:
		return (r.Login == nil || len(r.Login.Hashes) > 0) && len(r.Keys) <= MaxAccessKeys &&
			all(r.Keys, func(id string) bool { return d.keys[id].User == r.Name }) &&
			all(r.Groups, func(name string) bool { return named(KindGroup, name) != nil }) &&
			all(r.Devices,
				func(name string) bool { return valueOf[deviceRecord](named(KindMFADevice, name)).User == r.ID })
	case *deviceRecord:
		return (r.User == "" || slices.Contains(valueOf[userRecord](d.byID[r.User]).Devices, r.Name)) &&
			-maxDrift <= r.Drift && r.Drift <= maxDrift
	case *profileRecord:
		return r.Role == "" || named(KindRole, r.Role) != nil
	case *roleRecord:
		return r.check() == nil
	case *providerRecord:
		return r.check() == nil && ProviderName(r.URL) == r.Name
	}
	return true
}
