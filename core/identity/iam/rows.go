package iam

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowPrefix is the key prefix of all rows of this package.
const RowPrefix = "iam."

// CertificateRowPrefix is the key prefix of server certificates.
const CertificateRowPrefix = "iam.e"

// Rows of the control shard. Other packages keep rows there too, hence the common prefix. All account ids have the same
// length, so no separator follows them. The prefixes of entities are in [kinds].
const (
	rowPrefix    = RowPrefix
	rowAccount   = "iam.a"
	rowAWSPolicy = "iam.w"
	rowCanonical = "iam.c"
	rowKey       = "iam.k"
	rowOwner     = "iam.o"
	rowPolicy    = "iam.p"
	rowRoot      = "iam.r"
	rowSignIn    = "iam.s"
	rowUsage     = "iam.l"
	rowVersion   = "iam.v"
)

func accountRow(id string) []byte   { return []byte(rowAccount + id) }
func canonicalRow(id string) []byte { return []byte(rowCanonical + id) }
func keyRow(id string) []byte       { return []byte(rowKey + id) }
func ownerRow(name string) []byte   { return []byte(rowOwner + name) }
func rootRow() []byte               { return []byte(rowRoot) }

func signInRow(account, id string) []byte { return []byte(rowSignIn + account + id) }

// accountLen is the length of an account id.
const accountLen = 12

// policyRow returns a policy's row key. It puts a NUL after the holder's name, since names contain none. name is an
// inline policy's name or an attached policy's ARN; only the latter has colons. A release that does not support
// attached policies cannot parse the row and does not start, instead of ignoring what the policy denies.
func policyRow(h Holder, name string) []byte {
	return []byte(rowPolicy + h.Account + string(rune('0'+h.Kind)) + h.Name + "\x00" + name)
}

// schema is the version of every record of this package. Version 2 has paths and permissions boundaries.
const schema controlstore.Schema = 2

// families declares which account's metadata budget each of this package's rows is charged to.
func families() []controlstore.Family {
	// Unowned rows need no budget: a user or a key has at most one of each kind, and MaxAddedPolicies limits the
	// policies that the operator adds.
	inValue := func(_, value []byte) string { return string(value) }
	return append(controlstore.Unowned(rowAWSPolicy, rowRoot, rowUsage, rowVersion),
		controlstore.Family{Prefix: rowCanonical, Unowned: true, Owner: inValue},
		controlstore.Family{Prefix: rowOwner, Unowned: true, Owner: inValue},
		controlstore.Family{Prefix: rowPrefix, Weight: controlstore.Parsed},
		controlstore.Family{Prefix: rowKey, Weight: controlstore.Parsed, Owner: controlstore.Field("a")})
}

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Declaration{
		Prefixes: []string{RowPrefix}, Families: families(), Hosts: shares(), Sealed: sealedRows(),
		Tagged: []table.Tagged{{Service: "iam", Each: eachTagged}}, Authority: authority(),
	}
}

func eachTagged(_ context.Context, v kv.View, account string, found func(string, tags.Set)) (err error) {
	for _, k := range kinds[KindUser:] {
		prefix := []byte(k.row + account)
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			r := k.new()
			if err = schema.Decode(it.Value(), r); err == nil {
				e := r.common()
				found(k.resource+cmp.Or(e.Path, "/")+e.Name,
					opt.Map(e.Tags, func(t Tag) tags.Tag { return tags.Tag(t) }))
			}
		}
		if err = errors.Join(err, it.Close()); err != nil {
			return err
		}
	}
	return nil
}
