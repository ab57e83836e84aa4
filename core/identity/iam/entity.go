package iam

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Kind is the kind of an entity.
type Kind uint8

// The kinds of entities. The numbers of the first three are stored.
const (
	KindUser Kind = iota + 1
	KindGroup
	KindRole
	KindPolicy
	KindInstanceProfile
	KindProvider
	KindCertificate
	KindMFADevice
)

// kinds describes the kinds of entities.
var kinds = [...]struct {
	resource, title string // the kind's name in ARNs, and in action and quota names
	row, idPrefix   string
	maxName, quota  int    // the quota is per account
	absent, exists  string // AWS's messages
	new             func() record
}{
	KindUser: {"user", "User", "iam.u", "AIDA", MaxUserName, MaxUsers,
		"The user with name %s cannot be found.", "User with name %s already exists.", func() record {
			return new(userRecord)
		}},
	KindGroup: {"group", "Group", "iam.g", "AGPA", 128, 300,
		"The group with name %s cannot be found.", "Group with name %s already exists.", func() record {
			return new(groupRecord)
		}},
	KindRole: {"role", "Role", "iam.t", "AROA", 64, 1000,
		"The role with name %s cannot be found.", "Role with name %s already exists.", func() record {
			return new(roleRecord)
		}},
	KindPolicy: {"policy", "Policy", "iam.m", "ANPA", MaxPolicyName, 1500,
		"Policy %s was not found.", "A policy called %s already exists. Duplicate names are not allowed.",
		func() record { return new(managedRecord) }},
	KindInstanceProfile: {"instance-profile", "InstanceProfile", "iam.i", "AIPA", 128, 1000,
		"Instance Profile %s cannot be found.", "Instance Profile %s already exists.", func() record {
			return new(profileRecord)
		}},
	KindProvider: {"oidc-provider", "OpenIDConnectProvider", "iam.f", "AOPA", 255, 100,
		"OpenIDConnect Provider not found for arn %s", "Provider with url https://%s already exists.", func() record {
			return new(providerRecord)
		}},
	KindCertificate: {"server-certificate", "ServerCertificate", CertificateRowPrefix, "ASCA", 128, 20,
		"The Server Certificate with name %s cannot be found.", "The Server Certificate with name %s already exists.",
		func() record { return new(certificateRecord) }},
	KindMFADevice: {"mfa", "VirtualMFADevice", "iam.d", "AMFA", 226, MaxUsers,
		"VirtualMFADevice with serial number %s doesn't exist.", "MFADevice entity %s already exists.",
		func() record { return new(deviceRecord) }},
}

// String returns the resource type in ARNs: "instance-profile".
func (k Kind) String() string { return kinds[k].resource }

// Title returns the word for the kind in the action names: "InstanceProfile".
func (k Kind) Title() string { return kinds[k].title }

// Quota returns how many entities of the kind an account may have.
func (k Kind) Quota() int { return kinds[k].quota }

// ARN returns the ARN of an entity. An empty path means "/".
func (k Kind) ARN(account, path, name string) string {
	return "arn:aws:iam::" + account + ":" + kinds[k].resource + cmp.Or(path, "/") + name
}

// NotFound returns the error for an entity that does not exist.
func (k Kind) NotFound(name string) error { return notFound(kinds[k].absent, name) }

func notFound(format string, args ...any) error {
	return errs.New(errs.NotFound, NoSuchEntity, format, args...)
}

func invalidInput(format string, args ...any) error {
	return errs.New(errs.Invalid, InvalidInput, format, args...)
}

func overQuota(name string, quota int) error {
	return errs.New(errs.Limit, LimitExceeded, "Cannot exceed quota for %s: %d", name, quota)
}

// inUse returns the error for an entity that cannot be deleted while others depend on it.
func inUse(what string) error {
	return errs.New(errs.Conflict, DeleteConflict, "Cannot delete entity, %s.", what)
}

// Holder identifies an IAM entity that has policies or tags. Name is its case-insensitive name, or its ARN. If Account
// is empty, the name must match exactly one entity of the kind in all accounts.
type Holder struct {
	Kind    Kind
	Account string
	Name    string
}

// Entity holds the fields common to users, groups, roles, managed policies, instance profiles, providers, server
// certificates and MFA devices.
type Entity struct {
	Kind      Kind
	AccountID string
	Name      string
	ID        string
	ARN       string
	Path      string
	Tags      []Tag
	Boundary  string // ARN of the permissions boundary of a user or a role
	Created   time.Time
}

// Holder returns the Holder that identifies the entity.
func (e Entity) Holder() Holder { return Holder{e.Kind, e.AccountID, e.Name} }

// HasPathPrefix reports whether the path of the entity begins with prefix.
func (e Entity) HasPathPrefix(prefix string) bool { return strings.HasPrefix(e.Path, prefix) }

// Options holds the optional parameters that new entities have in common.
type Options struct {
	Path     string // empty means "/"
	Tags     []Tag
	Boundary string
}

// record is the row of an entity. Records in the directory are immutable.
type record interface {
	controlstore.Record
	UnmarshalMsg([]byte) ([]byte, error)
	common() *entityRecord
}

func (e *entityRecord) common() *entityRecord { return e }
func (e *entityRecord) holder() Holder        { return Holder{e.kind, e.Account, e.Name} }
func (e *entityRecord) row() []byte           { return []byte(kinds[e.kind].row + e.Account + e.Name) }

func (e *entityRecord) entity() Entity {
	return Entity{
		Kind: e.kind, AccountID: e.Account, Name: e.Name, ID: e.ID, ARN: e.arn, Path: e.Path,
		Tags: slices.Clone(e.Tags), Boundary: e.Boundary,
		Created: unixTime(e.Created),
	}
}

func unixTime(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }

func isOwner(r record) bool {
	u, ok := r.(*userRecord)
	return ok && u.Owner
}

func putRecord(b *kv.Batch, r record) { b.Put(r.common().row(), schema.Encode(r)) }

// clone returns a copy that can be changed.
func clone[R record](r R) R {
	e := r.common()
	c := kinds[e.kind].new()
	if err := schema.Decode(schema.Encode(r), c); err != nil {
		panic(err) // it was decoded before
	}
	c.common().kind, c.common().arn = e.kind, e.arn
	return c.(R)
}

// Entity returns an entity of any kind.
func (s *Service) Entity(_ context.Context, h Holder) (Entity, error) {
	return get(s, h, func(_ *directory, r record) Entity { return r.common().entity() })
}

// Entities returns the entities of a kind in an account, without its root.
func (s *Service) Entities(_ context.Context, k Kind, account string) (all []Entity, err error) {
	records, err := list(s, k, account, func(_ *directory, r record) record { return r })
	for _, r := range records {
		if !isOwner(r) {
			all = append(all, r.common().entity())
		}
	}
	return all, err
}

// get looks up an entity and converts it with view.
func get[R record, V any](s *Service, h Holder, view func(*directory, R) V) (v V, err error) {
	if h, err = s.cache.locate(h); err != nil {
		return v, err
	}
	d, err := s.cache.lock(h.Account)
	if err != nil {
		return v, err
	}
	defer s.cache.RUnlock()
	r, err := find[R](d, h)
	if err != nil {
		return v, err
	}
	return view(d, r), nil
}

// list returns the entities of a kind, converted with view and sorted by account and name. An empty account means all
// accounts; uncached accounts are not added to the cache, and view then gets only the account and the entities.
func list[R record, V any](s *Service, k Kind, account string, view func(*directory, R) V) (all []V, err error) {
	collect := func(d *directory) {
		byName := d.entities[scope{k, account}]
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			all = append(all, view(d, byName[name].(R)))
		}
	}
	if account != "" {
		err = s.cache.read(account, collect)
		return all, err
	}
	accounts, err := s.cache.accountIDs("", math.MaxInt)
	// The loop assigns account, which collect reads.
	for _, account = range accounts {
		if s.cache.ifCovered(account, collect) {
			continue
		}
		d := emptyDirectory(s.sealer)
		if err := s.cache.view(func(_ context.Context, v kv.View) error {
			return errors.Join(d.readRow(v, rowAccount+account), d.readRows(v, kinds[k].row+account))
		}); err != nil {
			return nil, err
		}
		collect(d)
	}
	return all, err
}

// update applies f to an entity and commits the result.
func update[R record](ctx context.Context, s *Service, h Holder, f func(*directory, R) error) error {
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r R) error {
		err := f(d, r)
		putRecord(b, r)
		return err
	})
}

// updateMetadata is like update, for the tags and the description, which can be changed even for a service-linked role.
func updateMetadata[R record](ctx context.Context, s *Service, h Holder, f func(R) error) error {
	return changeAny(ctx, s, h, func(_ *directory, b *kv.Batch, r R) error {
		err := f(r)
		putRecord(b, r)
		return err
	})
}

// change calls plan with a copy of an entity and commits the resulting batch. It refuses service-linked roles.
func change[R record](
	ctx context.Context, s *Service, h Holder, plan func(*directory, *kv.Batch, R) error, checks ...func() error,
) error {
	return changeAny(ctx, s, h, func(d *directory, b *kv.Batch, r R) error {
		if err := checkNotLinked(r); err != nil {
			return err
		}
		return plan(d, b, r)
	}, checks...)
}

// changeAny is like change, also for service-linked roles.
func changeAny[R record](
	ctx context.Context, s *Service, h Holder, plan func(*directory, *kv.Batch, R) error, checks ...func() error,
) error {
	h, err := s.cache.locate(h)
	if err != nil {
		return err
	}
	return s.update(ctx, h.Account, "iam.Update"+h.Kind.Title(), func(b *kv.Batch) error {
		r, err := find[R](s.cache.dir, h)
		if err != nil {
			return err
		}
		// AWS managed policies are read-only.
		if r.common().Account == awsAccount {
			return h.Kind.NotFound(h.Name)
		}
		return plan(s.cache.dir, b, clone(r))
	}, append(checks, s.requireEntityHome(h))...)
}

// create sets the common fields of r and commits it as a new entity.
func (s *Service) create(ctx context.Context, h Holder, o Options, r record) error {
	return s.update(ctx, h.Account, "iam.Create"+h.Kind.Title(), func(b *kv.Batch) error {
		if _, ok := s.cache.dir.accounts[h.Account]; !ok {
			return noAccount(h.Account)
		}
		return s.planEntity(b, h, o, r)
	}, s.requireEntityHome(h))
}

// planEntity adds a new entity to b. The caller has locked the cache.
func (s *Service) planEntity(b *kv.Batch, h Holder, o Options, r record) error {
	d := s.cache.dir
	id, err := s.make.base32ID(kinds[h.Kind].idPrefix, 17)
	*r.common() = entityRecord{
		kind: h.Kind, Account: h.Account, Name: h.Name, ID: id, Created: time.Now().Unix(), Path: cmp.Or(o.Path, "/"),
		Tags: o.Tags, Boundary: o.Boundary,
	}
	setARN(r)
	if err := cmp.Or(err, checkTags(o.Tags, tagsHaveCase(h.Kind)), d.checkName(r.common()),
		s.checkBoundary(r.common())); err != nil {
		return err
	}
	// folded omits the root user, which does not count toward the quota.
	if len(d.folded[scope{h.Kind, h.Account}]) >= h.Kind.Quota() {
		return overQuota(strings.Replace(h.Kind.Title(), "Policy", "Policie", 1)+"sPerAccount", h.Kind.Quota())
	}
	putRecord(b, r)
	return nil
}

func setARN(r record) {
	e := r.common()
	e.arn = e.kind.ARN(e.Account, e.Path, e.Name)
	if isOwner(r) {
		e.arn = "arn:aws:iam::" + e.Account + ":root"
	}
}

var validPath = regexp.MustCompile(`^/([\x21-\x7E]+/)?$`)

// checkName returns an error if the name or the path of an entity is invalid, or if another entity has the same name,
// ignoring case.
func (d *directory) checkName(e *entityRecord) error {
	k := &kinds[e.kind]
	switch other := d.lookup(e.holder()); {
	case e.Name == "" || len(e.Name) > k.maxName || e.kind != KindProvider && !nameText(e.Name):
		return invalid("The %s name must have 1 to %d letters, digits and characters +=,.@_-", e.kind, k.maxName)
	case len(e.Path) > 512 || !validPath.MatchString(e.Path):
		return invalid("The specified value for path is invalid. It must begin and end with / and contain only " +
			"alphanumeric characters and/or / characters.")
	case other != nil && other.common().ID != e.ID:
		return errs.New(errs.Exists, EntityAlreadyExists, k.exists, e.Name)
	}
	return nil
}

// Rename changes the name or the path of a user, a group or a server certificate. An empty name or path is left
// unchanged.
func (s *Service) Rename(ctx context.Context, h Holder, name, path string) error {
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r record) error {
		e := r.common()
		old := *e
		e.Name, e.Path = cmp.Or(name, e.Name), cmp.Or(path, e.Path)
		if err := cmp.Or(checkNotOwner(r), d.checkName(e)); err != nil {
			return err
		}
		putRecord(b, r)
		if e.Name == old.Name {
			return nil
		}
		b.Delete(old.row())
		for _, p := range d.policies[old.holder()] {
			p.Holder = e.Name
			b.Delete(policyRow(old.holder(), p.Name))
			b.Put(policyRow(e.holder(), p.Name), schema.Encode(&p.policyRecord))
		}
		switch r := r.(type) {
		case *userRecord:
			for _, id := range r.Keys {
				k := d.keys[id]
				k.User = e.Name
				b.Put(keyRow(id), schema.Encode(&k))
			}
		case *groupRecord:
			for _, u := range d.members(&old) {
				u = clone(u)
				u.Groups[slices.Index(u.Groups, old.Name)] = e.Name
				putRecord(b, u)
			}
		}
		return nil
	})
}

// Delete deletes an entity. As in IAM, it fails while other things belong to the entity or refer to it. Sessions of a
// user or a role end at once.
func (s *Service) Delete(ctx context.Context, h Holder) error {
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r record) error {
		// The batch is discarded if a check below fails.
		d.planDelete(b, r.common())
		return cmp.Or(checkNotOwner(r), d.checkUnused(r), d.checkNoPolicies(r.common().holder()))
	})
}

// planDelete adds the removal of an entity and its policies to b.
func (d *directory) planDelete(b *kv.Batch, e *entityRecord) {
	b.Delete(e.row())
	b.Delete([]byte(rowUsage + e.ID))
	for name := range d.policies[e.holder()] {
		b.Delete(policyRow(e.holder(), name))
	}
}

func (d *directory) checkUnused(r record) error {
	switch r := r.(type) {
	case *userRecord:
		switch {
		case len(r.Keys) > 0:
			return inUse("must delete access keys first")
		case r.Login != nil:
			return inUse("must delete login profile first")
		case len(r.PublicKeys) > 0:
			return inUse("must remove referenced objects first")
		case len(r.Groups) > 0:
			return inUse("must remove users from group first")
		case len(r.Devices) > 0:
			return inUse("must delete MFA device first")
		}
	case *deviceRecord:
		if r.User != "" {
			return errs.New(errs.Conflict, DeleteConflict, "MFA VirtualDevice in use. Must deactivate first.")
		}
	case *groupRecord:
		if len(d.members(r.common())) > 0 {
			return inUse("must remove users from group first")
		}
	case *roleRecord:
		for _, p := range d.entities[scope{KindInstanceProfile, r.Account}] {
			if p.(*profileRecord).Role == r.Name {
				return inUse("must remove roles from instance profile first")
			}
		}
	case *profileRecord:
		if r.Role != "" {
			return inUse("must remove roles from instance profile first")
		}
	case *managedRecord:
		if at := (attachment{r.Account, r.arn}); len(d.holders[at])+len(d.bounded[at]) > 0 {
			return errs.New(errs.Conflict, DeleteConflict, "Cannot delete a policy attached to entities.")
		}
		if len(r.Versions) > 1 {
			return errs.New(errs.Conflict, DeleteConflict, "This policy has more than one version. "+
				"Before you delete a policy, you must delete the policy's versions. "+
				"The default version is deleted with the policy.")
		}
	}
	return nil
}

func checkNotOwner(r record) error {
	if isOwner(r) {
		return invalid("%q is the root user of its account: it has full access there, and is not an IAM user.",
			r.common().Name)
	}
	return nil
}
