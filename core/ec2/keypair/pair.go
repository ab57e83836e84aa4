package keypair

import (
	"errors"
	"fmt"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The key types.
const (
	RSA     = "rsa"
	ED25519 = "ed25519"
)

// Error reasons: EC2's error codes.
const (
	NotFound      errs.Reason = "InvalidKeyPair.NotFound"
	Duplicate     errs.Reason = "InvalidKeyPair.Duplicate"
	BadFormat     errs.Reason = "InvalidKey.Format"
	LimitExceeded errs.Reason = "KeyPairLimitExceeded"
	BadValue      errs.Reason = "InvalidParameterValue"
)

// Quota limits the key pairs of an account.
var Quota = quota.Define(quota.Spec{
	Name: "key-pairs", Default: 5000, Reason: LimitExceeded, Counter: "keypair.c*",
	Message: "The maximum number of key pairs (%d) has been reached.",
})

// Declaration declares the rows of this package. They do not use table.Table, because their records are not JSON.
func Declaration() table.Declaration {
	grant := table.AuthorityRows{Prefix: rowName, Read: func(key, _ []byte) ([]table.Authority, error) {
		name := string(key[len(rowName)+len(controlstore.AccountInKey(key)):])
		return table.GrantsAccess(true, "ec2:key-pair/"+name, "its holder can log in to instances"), nil
	}}
	return table.Join(table.Quotas(Quota), table.Declaration{
		Prefixes: []string{rowName, rowID}, Authority: append(table.NoAuthority(rowID), grant),
	})
}

// Pair is a key pair.
type Pair struct {
	ID          string
	Name        string
	Type        string // RSA or ED25519
	Fingerprint string
	PublicKey   string // a line for authorized_keys, with the name as the comment
	Created     time.Time
}

const (
	rowName = "keypair.n"
	rowID   = "keypair.i"
	schema  = 1
)

func nameRow(account, name string) []byte { return []byte(rowName + account + name) }
func idRow(account, id string) []byte     { return []byte(rowID + account + id) }

// Getter reads a row. kv.View implements it.
type Getter interface {
	Get(key []byte) (kv.Value, error)
}

// Get returns the key pair of that name.
func Get(v Getter, account, name string) (Pair, error) {
	val, err := v.Get(nameRow(account, name))
	switch {
	case errors.Is(err, kv.ErrNotFound):
		const shown = 255
		return Pair{}, errs.New(errs.NotFound, NotFound, "The key pair '%s' does not exist",
			name[:min(len(name), shown)]).On(name)
	case err != nil:
		return Pair{}, errs.Wrap("keypair.Get", errs.Internal, err)
	}
	return decode(val.Data)
}

// GetByID returns the key pair of that id.
func GetByID(v Getter, account, id string) (Pair, error) {
	val, err := v.Get(idRow(account, id))
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return Pair{}, ids.NotFound(ids.KeyPair, id)
	case err != nil:
		return Pair{}, errs.Wrap("keypair.GetByID", errs.Internal, err)
	}
	return Get(v, account, string(val.Data))
}

// list reads all pairs of an account.
func list(v kv.View, account string) (all []Pair, err error) {
	lower := nameRow(account, "")
	it := v.Scan(kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(lower)})
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		p, err := decode(it.Value())
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func encode(p Pair) []byte {
	b := []byte{schema}
	for _, s := range [...]string{p.ID, p.Name, p.Type, p.Fingerprint, p.PublicKey} {
		b = msgp.AppendString(b, s)
	}
	return msgp.AppendInt64(b, p.Created.UnixMilli())
}

var errRecord = errors.New("keypair: malformed record")

func decode(data []byte) (p Pair, err error) {
	if len(data) == 0 || data[0] != schema {
		return p, fmt.Errorf("%w: schema", errRecord)
	}
	rest := data[1:]
	for _, s := range [...]*string{&p.ID, &p.Name, &p.Type, &p.Fingerprint, &p.PublicKey} {
		if *s, rest, err = msgp.ReadStringBytes(rest); err != nil {
			return p, fmt.Errorf("%w: %w", errRecord, err)
		}
	}
	ms, _, err := msgp.ReadInt64Bytes(rest)
	if err != nil {
		return p, fmt.Errorf("%w: %w", errRecord, err)
	}
	p.Created = time.UnixMilli(ms).UTC()
	return p, nil
}
