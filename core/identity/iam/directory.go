package iam

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// directory holds the decoded rows and the indexes derived from them. It is not safe for concurrent use: cache guards
// it with a lock.
type directory struct {
	residency
	sealer   *Sealer
	version  kv.Index // revision of rowVersion
	root     rootRecord
	accounts map[string]accountRecord
	byCanon  map[string]string // canonical id -> account id
	owners   map[string]string // root user name -> account id
	keys     map[string]keyRecord
	creds    map[string]heldCredential // keyed by access key id, for keys that can be used
	usage    map[string]*usage         // keyed by the id of a key, a user or a role

	signIns index[string, string, *signInRecord] // keyed by account and id

	entities index[scope, string, record] // by name
	folded   index[scope, string, record] // by lowercase name; excludes root users
	byID     map[string]record
	byARN    map[string]record

	policies index[Holder, string, heldPolicy] // inline ones by name, attached ones by ARN
	holders  index[attachment, Holder, bool]   // the entities that have a managed policy attached
	bounded  index[attachment, Holder, bool]   // the entities that have it as their permissions boundary
	docs     map[Holder][]*policy.Document     // inline and attached policies, parsed
	stale    map[Holder]bool                   // the holders whose docs compile must update
}

// scope identifies an account's entities of one kind. Names are unique within a scope.
type scope struct {
	kind    Kind
	account string
}

// attachment identifies a managed policy as used by one account. AWS managed policies can be used by all accounts.
type attachment struct{ account, arn string }

type heldCredential struct {
	Credential
	account *resident // may be nil
}

type heldPolicy struct {
	policyRecord
	doc *policy.Document // nil if it is attached
}

// index is a map of maps, none of which is empty. It has no methods, which each importer would compile again.
type index[A, B comparable, V any] map[A]map[B]V

func setIn[A, B comparable, V any](x *index[A, B, V], a A, b B, v V) {
	if *x == nil {
		*x = index[A, B, V]{}
	}
	if (*x)[a] == nil {
		(*x)[a] = map[B]V{}
	}
	(*x)[a][b] = v
}

func deleteIn[A, B comparable, V any](x *index[A, B, V], a A, b B) {
	delete((*x)[a], b)
	if len((*x)[a]) == 0 {
		delete(*x, a)
	}
}

// mergeIn copies other into x. Their top-level keys must be disjoint.
func mergeIn[A, B comparable, V any](x *index[A, B, V], other index[A, B, V]) {
	if *x == nil {
		*x = index[A, B, V]{}
	}
	maps.Copy(*x, other)
}

func emptyDirectory(s *Sealer) *directory {
	return &directory{
		sealer: s, accounts: map[string]accountRecord{}, byCanon: map[string]string{}, owners: map[string]string{},
		keys: map[string]keyRecord{}, creds: map[string]heldCredential{}, usage: map[string]*usage{},
		byID: map[string]record{}, byARN: map[string]record{}, docs: map[Holder][]*policy.Document{},
		stale: map[Holder]bool{},
	}
}

// newDirectory returns a directory with the AWS policies that are built in.
func newDirectory(s *Sealer) *directory {
	d := emptyDirectory(s)
	d.unsaved = map[string]*usage{}
	for _, p := range awsPolicies() {
		d.link(p)
	}
	return d
}

// lookup returns an entity of a given account, or nil. Schema 1 allowed names that differ only in case; among such
// names, the exact match wins.
func (d *directory) lookup(h Holder) record {
	if strings.HasPrefix(h.Name, "arn:aws:") {
		if r := d.byARN[h.Name]; r != nil && r.common().kind == h.Kind &&
			(r.common().Account == h.Account || r.common().Account == awsAccount) {
			return r
		}
		return nil
	}
	if r := d.entities[scope{h.Kind, h.Account}][h.Name]; r != nil {
		return r
	}
	return d.folded[scope{h.Kind, h.Account}][strings.ToLower(h.Name)]
}

// find returns the entity that h names. See cache.locate for an h without an account.
func find[R record](d *directory, h Holder) (r R, err error) {
	r, ok := d.lookup(h).(R)
	if !ok {
		return r, h.Kind.NotFound(h.Name)
	}
	return r, nil
}

// splitRow returns the prefix of a row and the rest. For the row of an entity, h names it.
func splitRow(row []byte) (prefix, rest string, h Holder) {
	// All prefixes have the same length. An entity's key continues with a 12-digit account and the name.
	n := min(len(row), len(rowAccount))
	prefix, rest = string(row[:n]), string(row[n:])
	for k := range kinds {
		if kinds[k].row == prefix && len(rest) > 12 {
			h = Holder{Kind(k), rest[:12], rest[12:]}
		}
	}
	return prefix, rest, h
}

// put adds or replaces a row. Rows may arrive in any order: a credential is created once its key, user and account are
// all present.
func (d *directory) put(row, value []byte, rev kv.Index) (err error) {
	switch prefix, rest, h := splitRow(row); prefix {
	case rowAccount:
		var a accountRecord
		if err = schema.Decode(value, &a); err == nil {
			d.accounts[a.ID], d.byCanon[a.CanonicalID] = a, a.ID
			for _, u := range d.entities[scope{KindUser, a.ID}] {
				err = errors.Join(err, d.refresh(u.(*userRecord).Keys...))
			}
		}
	case rowKey:
		var k keyRecord
		if err = schema.Decode(value, &k); err == nil {
			d.keys[k.ID] = k
			err = d.refresh(k.ID)
		}
	case rowPolicy:
		err = d.putPolicy(rest, value)
	case rowAWSPolicy:
		err = d.putAWSPolicy(rest, value)
	case rowUsage:
		err = d.usageOf(rest).merge(value)
	case rowSignIn:
		r := new(signInRecord)
		if err = schema.Decode(value, r); err == nil && len(rest) > accountLen {
			setIn(&d.signIns, rest[:accountLen], rest[accountLen:], r)
		}
	case rowOwner:
		d.owners[rest] = string(value)
	case rowRoot:
		err = schema.Decode(value, &d.root)
	case rowVersion:
		d.version = rev
	default:
		if h.Kind != 0 {
			err = d.putEntity(h, value)
		}
	}
	if err != nil {
		return fmt.Errorf("row %q: %w", row, err)
	}
	return nil
}

// remove removes a row.
func (d *directory) remove(row []byte) {
	switch prefix, rest, h := splitRow(row); prefix {
	case rowAccount:
		delete(d.byCanon, d.accounts[rest].CanonicalID)
		delete(d.accounts, rest)
	case rowKey:
		delete(d.keys, rest)
		delete(d.creds, rest)
		delete(d.usage, rest)
	case rowSignIn:
		if len(rest) > accountLen {
			deleteIn(&d.signIns, rest[:accountLen], rest[accountLen:])
		}
	case rowOwner:
		delete(d.owners, rest)
	case rowAWSPolicy:
		d.removeAWSPolicy(rest)
	case rowPolicy:
		if h, name, ok := holderOf(rest); ok {
			deleteIn(&d.policies, h, name)
			deleteIn(&d.holders, attachment{h.Account, name}, h)
			d.stale[h] = true
		}
	default:
		// After a rename the ID still exists, and keeps its last-used time.
		if r := d.unlink(h); r != nil && d.byID[r.common().ID] == nil {
			delete(d.usage, r.common().ID)
		}
	}
}

// putEntity adds or replaces an entity. An entity that cannot be decoded is removed, so that it allows nothing.
func (d *directory) putEntity(h Holder, value []byte) error {
	if old, ok := d.unlink(h).(*managedRecord); ok {
		maps.Copy(d.stale, d.holders[attachment{old.Account, old.arn}])
	}
	r := kinds[h.Kind].new()
	err := schema.Decode(value, r)
	if err != nil {
		return err
	}
	e := r.common()
	e.kind, e.Account, e.Name, e.Path = h.Kind, h.Account, h.Name, cmp.Or(e.Path, "/")
	setARN(r)
	d.link(r)
	switch r := r.(type) {
	case *userRecord:
		// OldTags holds the tags of a row in the older format.
		r.Tags, r.OldTags = append(r.Tags, r.OldTags...), nil
		err = d.refresh(r.Keys...)
	case *roleRecord:
		// usageOf creates the role's last-used entry.
		d.usageOf(r.ID)
		r.doc, err = parseStored(r.arn, r.Trust, policy.Trust)
	case *managedRecord:
		var text []byte
		if i := r.find(versionID(r.Default)); i >= 0 {
			text = r.Versions[i].Document
		}
		r.doc, err = parseStored(r.arn, text, policy.Identity)
	}
	return err
}

// link adds an entity to the indexes.
func (d *directory) link(r record) {
	e := r.common()
	setIn(&d.entities, scope{e.kind, e.Account}, e.Name, r)
	d.byID[e.ID], d.byARN[e.arn] = r, r
	if !isOwner(r) {
		setIn(&d.folded, scope{e.kind, e.Account}, strings.ToLower(e.Name), r)
	}
	if e.Boundary != "" {
		setIn(&d.bounded, attachment{e.Account, e.Boundary}, e.holder(), true)
	}
}

// unlink removes an entity from the indexes and returns it. After a rename, some indexes already point to the new
// record.
func (d *directory) unlink(h Holder) record {
	in := scope{h.Kind, h.Account}
	r := d.entities[in][h.Name]
	if r == nil {
		return nil
	}
	e := r.common()
	deleteIn(&d.entities, in, h.Name)
	deleteIn(&d.bounded, attachment{e.Account, e.Boundary}, h)
	if d.byARN[e.arn] == r { // a root user's ARN does not change with its name
		delete(d.byARN, e.arn)
	}
	if d.byID[e.ID] == r {
		delete(d.byID, e.ID)
	}
	if name := strings.ToLower(h.Name); d.folded[in][name] == r {
		deleteIn(&d.folded, in, name)
	}
	return r
}

// holderOf parses the key of a policy's row, without the prefix.
func holderOf(rest string) (h Holder, name string, ok bool) {
	// The layout is a 12-digit account, one digit for the kind, the holder's name, NUL and the policy's name.
	if len(rest) < 13 {
		return h, "", false
	}
	h.Account, h.Kind = rest[:12], Kind(rest[12]-'0')
	h.Name, name, ok = strings.Cut(rest[13:], "\x00")
	return h, name, ok
}

// putPolicy adds an inline policy or an attachment.
func (d *directory) putPolicy(rest string, value []byte) error {
	h, name, ok := holderOf(rest)
	if !ok || h.Kind < KindUser || h.Kind > KindRole {
		return controlstore.ErrMalformed
	}
	var p heldPolicy
	err := schema.Decode(value, &p.policyRecord)
	p.Name = name
	if isARN(name) {
		setIn(&d.holders, attachment{h.Account, name}, h, true)
	} else {
		var broken error
		p.doc, broken = parseStored(InlineName(h, name), p.Document, policy.Identity)
		err = cmp.Or(err, broken)
	}
	setIn(&d.policies, h, name, p)
	d.stale[h] = true
	return err
}

// wildcardPolicy returns a policy that allows or denies everything.
func wildcardPolicy(name string, effect policy.Effect) *policy.Document {
	return &policy.Document{Name: name, Version: policy.Version2012, Statements: []policy.Statement{
		{Effect: effect, Actions: []string{"*", "aureole:*"}, Resources: []string{"*"}},
	}}
}

// managedDocument returns the current document of a managed policy. An unknown policy denies everything, because it may
// contain denials.
func (d *directory) managedDocument(arn string) *policy.Document {
	if p, ok := d.byARN[arn].(*managedRecord); ok {
		return p.document()
	}
	return wildcardPolicy(arn, policy.Deny)
}

// compile updates the lists of parsed policies. It must follow calls of put and remove.
func (d *directory) compile() {
	for h := range d.stale {
		d.compileHolder(h)
	}
	d.stale = map[Holder]bool{}
}

func (d *directory) compileHolder(h Holder) {
	docs := make([]*policy.Document, 0, len(d.policies[h]))
	inline := slices.DeleteFunc(slices.Sorted(maps.Keys(d.policies[h])), isARN)
	for _, name := range inline {
		docs = append(docs, d.policies[h][name].doc)
	}
	packed := policy.Pack(docs)
	for i, name := range inline {
		docs[i] = &packed[i]
		d.policies[h][name] = heldPolicy{d.policies[h][name].policyRecord, docs[i]}
	}
	for _, arn := range d.attached(h) {
		docs = append(docs, d.managedDocument(arn))
	}
	d.docs[h] = docs
	if len(docs) == 0 {
		delete(d.docs, h)
	}
}

// documents returns the policies of a user, a group or a role: its own, those of its groups, and its boundary.
func (d *directory) documents(r record) (docs policy.Documents) {
	e := r.common()
	docs.Identity = d.docs[e.holder()] // without spare capacity, so append copies it
	if e.Boundary != "" {
		docs.Boundary = d.managedDocument(e.Boundary)
	}
	if u, ok := r.(*userRecord); ok {
		for _, g := range u.Groups {
			docs.Identity = append(docs.Identity, d.docs[Holder{KindGroup, e.Account, g}]...)
		}
	}
	return docs
}

// refresh updates the credentials of access keys, if their user and account are there.
func (d *directory) refresh(ids ...string) error {
	for _, id := range ids {
		delete(d.creds, id)
		k := d.keys[id]
		u, ok := d.entities[scope{KindUser, k.Account}][k.User].(*userRecord)
		if a, there := d.accounts[k.Account]; !ok || !there || k.Off || a.Closed != 0 {
			continue
		}
		var secret Secret
		// A host without the master key cannot decrypt the secret.
		if !d.sealer.Keyless() {
			var err error
			if secret, err = d.sealer.Open(rowKey+id, k.Sealed); err != nil {
				return fmt.Errorf("key %q: %w", id, err)
			}
		}
		p := d.principal(u)
		p.AccessKeyID, p.usage = id, [2]*usage{d.usageOf(u.ID), d.usageOf(id)}
		d.creds[id] = heldCredential{Credential{Secret: secret, Principal: p}, d.residents.Get(k.Account)}
	}
	return nil
}

// principal returns the principal of a user, or the template for all sessions of a role.
func (d *directory) principal(r record) Principal {
	e := r.common()
	a := d.accounts[e.Account]
	p := Principal{
		AccountID: a.ID, CanonicalID: a.CanonicalID, DisplayName: a.DisplayName, UserName: e.Name, UserID: e.ID,
		ARN: e.arn, Root: isOwner(r), Tags: e.Tags, entity: e,
	}
	if p.Root {
		p.UserID = a.ID
	} else if e.kind == KindRole {
		p.UserName, p.RoleName = "", e.Name
	}
	return p
}

// isOwnRow reports whether a row belongs to this package.
func isOwnRow(row []byte) bool { return bytes.HasPrefix(row, []byte(rowPrefix)) }
