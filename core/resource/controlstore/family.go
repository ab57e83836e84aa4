package controlstore

import (
	"bytes"
	"strings"

	"github.com/tinylib/msgp/msgp"
)

// Family describes which account the rows with a prefix belong to. They count toward its budget (see package budget),
// and are deleted with it. Of several families, the one with the longest prefix applies. A package need not declare
// rows that only the metadata store holds and whose keys have the usual form that [AccountInKey] reads.
type Family struct {
	Prefix string
	// Weight is about how many bytes of memory the server keeps for each stored byte. 0 means 1.
	Weight int
	// Lists names the record's list fields that add one [Index] term per element. A term takes more memory than any
	// weight would allow for a short element.
	Lists []string
	// Unowned rows are not charged to any budget, so something else must limit their number and size. They are deleted
	// with an account only if Owner or Parent is set.
	Unowned bool
	// Owner returns the account of a row. If nil, [AccountInKey] applies.
	Owner func(key, value []byte) string
	// Parent is for rows that do not name their account. It returns the key of a row with the same owner, which sorts
	// before the row and has no Parent itself.
	Parent func(key, value []byte) []byte
}

// Weights of families.
const (
	Indexed = 4 // the server keeps the decoded record, or its terms in an [Index]
	Parsed  = 8 // the server keeps the record and the parsed policies in it
)

// Unowned returns the families of rows that are not charged to any account.
func Unowned(prefixes ...string) (all []Family) {
	for _, prefix := range prefixes {
		all = append(all, Family{Prefix: prefix, Unowned: true})
	}
	return all
}

// Uncounted returns families whose rows belong to an account but are not charged to its budget. In their keys, the
// account ID follows the prefix.
func Uncounted(prefixes ...string) (all []Family) {
	for _, prefix := range prefixes {
		all = append(all, Family{Prefix: prefix, Unowned: true, Owner: func(key, _ []byte) string {
			return string(key[len(prefix):min(len(key), len(prefix)+accountLength)])
		}})
	}
	return all
}

// AccountAtEnd is a Family.Owner for keys that end with a slash and the account.
func AccountAtEnd(key, _ []byte) string { return string(key[bytes.LastIndexByte(key, '/')+1:]) }

const accountLength = 12

// AccountInKey returns the account of a key of the form <package>.<letter><account>…, or "" for other keys.
func AccountInKey(key []byte) string {
	for i, c := range key {
		if start := i + 2; c == '.' && start+accountLength <= len(key) {
			if account := string(key[start : start+accountLength]); strings.Trim(account, "0123456789") == "" {
				return account
			}
			break
		}
	}
	return ""
}

// Field returns a function that reads a string field of a record of any [Schema], without decoding the other fields.
// The function returns "" if the record has no such field.
func Field(name string) func(key, value []byte) string {
	return func(_, value []byte) string {
		text, _, _ := msgp.ReadStringBytes(seekField(value, name)) // empty for another type
		return text
	}
}

// Terms returns the total number of elements in a record's Lists.
func (f *Family) Terms(value []byte) (n int) {
	for _, name := range f.Lists {
		members, _, _ := msgp.ReadArrayHeaderBytes(seekField(value, name)) // 0 for another type
		n += int(members)
	}
	return n
}

// seekField returns the rest of a record from the value of a field on, or nil if the record has no such field.
func seekField(value []byte, name string) []byte {
	if len(value) == 0 {
		return nil
	}
	// Skip the schema byte.
	fields, rest, err := msgp.ReadMapHeaderBytes(value[1:])
	for ; err == nil && fields > 0; fields-- {
		var field []byte
		if field, rest, err = msgp.ReadMapKeyZC(rest); err != nil {
			break
		}
		if string(field) == name {
			return rest
		}
		rest, err = msgp.Skip(rest)
	}
	return nil
}
