package table

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Authority is stored access or scheduled work that outlasts the credentials of the principal who stored it. Revoking
// an intruder's credentials does not revoke it, so the recovery from a compromise must find it.
type Authority struct {
	// Resource is unique within the account, and has the form SERVICE:TYPE/NAME.
	Resource string `json:"resource"`
	// Effect describes what the resource does, for the person who reviews it.
	Effect string `json:"effect"`
	// ActsLater is set if the server acts on the row without a further request. The code that does so must first ask
	// controller.Suspended about Resource. Otherwise the row grants access to others.
	ActsLater bool `json:"-"`
}

// ActsLater returns the Authority for stored background work, or nil if active is false.
func ActsLater(active bool, resource, effect string) []Authority {
	if !active {
		return nil
	}
	return []Authority{{Resource: resource, Effect: effect, ActsLater: true}}
}

// GrantsAccess returns the Authority for an access grant, or nil if active is false.
func GrantsAccess(active bool, resource, effect string) []Authority {
	if !active {
		return nil
	}
	return []Authority{{Resource: resource, Effect: effect}}
}

// AuthorityRows declares whether the rows with a prefix store authority.
type AuthorityRows struct {
	Prefix string
	Read   func(key, value []byte) ([]Authority, error) // nil if they store none
	// Owner returns the account that a row concerns. If nil, that is the account that the row belongs to.
	Owner func(key, value []byte) string
}

// NoAuthority declares that rows neither act later nor grant access, or that only the operator writes them.
func NoAuthority(prefixes ...string) (all []AuthorityRows) {
	for _, prefix := range prefixes {
		all = append(all, AuthorityRows{Prefix: prefix})
	}
	return all
}

// AuthorityOf declares the [Authority] stored in rows that do not belong to a [Table]. read receives the key without
// the prefix.
func AuthorityOf[T any, P interface {
	*T
	msgp.Unmarshaler
}](prefix string, schema controlstore.Schema, read func(name string, record P) []Authority) AuthorityRows {
	return AuthorityRows{Prefix: prefix, Read: func(key, value []byte) ([]Authority, error) {
		record := P(new(T))
		if err := schema.Decode(value, record); err != nil {
			return nil, err
		}
		return read(string(key[len(prefix):]), record), nil
	}}
}

func (t *Table[T]) readAuthority(key, value []byte) ([]Authority, error) {
	record, err := t.Decode(value)
	if err != nil {
		return nil, err
	}
	return t.Authority(string(key[len(t.Prefix)+accountLength:]), record), nil
}

// EachAuthority calls found with all authority that an account has stored, or all accounts if account is empty. It
// reads all rows of the families whose keys lack the account, so it is only for rare commands.
func (d *Declaration) EachAuthority(v kv.View, account string, found func(account string, a Authority)) error {
	for _, rows := range d.Authority {
		if rows.Read == nil {
			continue
		}
		if err := d.scanAuthority(v, rows, account, found); err != nil {
			return fmt.Errorf("rows of %s: %w", rows.Prefix, err)
		}
	}
	return nil
}

func (d *Declaration) scanAuthority(
	v kv.View, rows AuthorityRows, account string, found func(string, Authority),
) (err error) {
	prefix := []byte(rows.Prefix)
	// Without an Owner or Parent function, the account follows the prefix, so the scan can be narrowed.
	if f := d.familyOf(prefix); rows.Owner == nil && f.Owner == nil && f.Parent == nil {
		prefix = append(prefix, account...)
	}
	it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		owner, err := d.ownerOf(v, it.Key(), it.Value())
		if err != nil {
			return err
		}
		if rows.Owner != nil {
			owner = rows.Owner(it.Key(), it.Value())
		}
		// Skip rows that have no owner, or another owner than the one requested.
		if len(owner) != accountLength || account != "" && owner != account {
			continue
		}
		all, err := rows.Read(it.Key(), it.Value())
		if err != nil {
			return err
		}
		for _, a := range all {
			found(strings.Clone(owner), a)
		}
	}
	return nil
}

// ownerOf returns the account of a row, or "".
func (d *Declaration) ownerOf(v kv.View, key, value []byte) (string, error) {
	f := d.familyOf(key)
	if f.Owner != nil {
		return f.Owner(key, value), nil
	}
	if f.Parent == nil {
		return controlstore.AccountInKey(key), nil
	}
	key = f.Parent(key, value)
	parent, err := v.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return d.ownerOf(v, key, parent.Data)
}
