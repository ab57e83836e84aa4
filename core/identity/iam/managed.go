package iam

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Limits of managed policies.
const (
	MaxPolicyVersions    = 5    // per policy
	MaxManagedBytes      = 6144 // maximum size of a document, without whitespace
	MaxPolicyDescription = 1000 // characters
)

// ManagedPolicy is a policy that can be attached to users, groups and roles. One version of it is in effect.
type ManagedPolicy struct {
	Entity
	AWS         bool // an AWS managed policy, available to every account
	Description string
	Default     string // the version that is in effect
	Versions    int
	Attached    int // number of users, groups and roles of the account that have it
	Bounded     int // number of users and roles that have it as their boundary
	Updated     time.Time
}

// PolicyVersion is a version of a managed policy.
type PolicyVersion struct {
	ID       string // "v1"
	Default  bool   // it is in effect
	Document string // JSON, as the client sent it
	Created  time.Time
}

// checkManaged returns an error if a document cannot be a version of a managed policy.
func (s *Service) checkManaged(ctx context.Context, document []byte) error {
	if err := s.checkDocument(ctx, document, true); err != nil {
		return err
	}
	if compactLen(document) > MaxManagedBytes {
		return errs.New(errs.Limit, LimitExceeded, "Cannot exceed quota for PolicySize: %d", MaxManagedBytes)
	}
	return nil
}

func checkDescription(text string) error {
	if utf8.RuneCountInString(text) > MaxPolicyDescription || !utf8.ValidString(text) {
		return invalid("A description can have at most %d characters.", MaxPolicyDescription)
	}
	return nil
}

// CreateManagedPolicy creates a managed policy of an account. The document becomes its version v1.
func (s *Service) CreateManagedPolicy(
	ctx context.Context, account, name, description string, document []byte, o Options,
) (ManagedPolicy, error) {
	if err := cmp.Or(checkDescription(description), s.checkManaged(ctx, document)); err != nil {
		return ManagedPolicy{}, err
	}
	p := &managedRecord{
		Description: description, Default: 1, Last: 1,
		Versions: []versionRecord{{Number: 1, Document: document, Created: time.Now().Unix()}},
	}
	// A new policy has no attachments and is nobody's boundary, hence the zeros below.
	err := s.create(ctx, Holder{KindPolicy, account, name}, o, p)
	return p.public(0, 0), err
}

// ManagedPolicy returns a managed policy of an account or of AWS, and its versions, oldest first.
func (s *Service) ManagedPolicy(
	_ context.Context, account, arn string,
) (p ManagedPolicy, versions []PolicyVersion, err error) {
	p, err = get(s, Holder{KindPolicy, account, arn}, func(d *directory, r *managedRecord) ManagedPolicy {
		for _, v := range r.Versions {
			if r.builtIn != nil {
				v.Document = []byte(r.builtIn.text)
			}
			versions = append(versions, v.public(r.Default))
		}
		return d.managed(account, r)
	})
	return p, versions, err
}

// ListManagedPolicies returns an account's customer managed policies, followed by the AWS managed policies.
func (s *Service) ListManagedPolicies(_ context.Context, account string) ([]ManagedPolicy, error) {
	d, err := s.cache.lock(account)
	if err != nil {
		return nil, err
	}
	defer s.cache.RUnlock()
	var all []ManagedPolicy
	for _, owner := range []string{account, awsAccount} {
		byName := d.entities[scope{KindPolicy, owner}]
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			all = append(all, d.managed(account, byName[name].(*managedRecord)))
		}
	}
	return all, nil
}

func (d *directory) managed(account string, r *managedRecord) ManagedPolicy {
	return r.public(len(d.holders[attachment{account, r.arn}]), len(d.bounded[attachment{account, r.arn}]))
}

func (r *managedRecord) public(attached, bounded int) ManagedPolicy {
	return ManagedPolicy{
		Entity: r.entity(), AWS: r.Account == awsAccount, Description: r.Description, Default: versionID(r.Default),
		Versions: len(r.Versions), Attached: attached, Bounded: bounded, Updated: unixTime(max(r.Updated, r.Created)),
	}
}

// changeManaged commits a change of the versions of a managed policy.
func (s *Service) changeManaged(ctx context.Context, account, arn string, f func(*managedRecord) error) error {
	return update(ctx, s, Holder{KindPolicy, account, arn}, func(_ *directory, p *managedRecord) error {
		p.Updated = time.Now().Unix()
		return f(p)
	})
}

// CreatePolicyVersion adds a version to a managed policy. If inForce is true, it becomes the default version.
func (s *Service) CreatePolicyVersion(
	ctx context.Context, account, arn string, document []byte, inForce bool,
) (PolicyVersion, error) {
	if err := s.checkManaged(ctx, document); err != nil {
		return PolicyVersion{}, err
	}
	var made PolicyVersion
	err := s.changeManaged(ctx, account, arn, func(p *managedRecord) error {
		if len(p.Versions) >= MaxPolicyVersions {
			return errs.New(errs.Limit, LimitExceeded, "A managed policy can have up to %d versions. "+
				"Before you create a new version, you must delete an existing version.",
				MaxPolicyVersions).On(arn)
		}
		p.Last++
		v := versionRecord{Number: p.Last, Document: document, Created: time.Now().Unix()}
		p.Versions = append(p.Versions, v)
		if inForce {
			p.Default = v.Number
		}
		made = v.public(p.Default)
		return nil
	})
	return made, err
}

// SetDefaultPolicyVersion makes a version of a managed policy the default, which applies wherever the policy is
// attached.
func (s *Service) SetDefaultPolicyVersion(ctx context.Context, account, arn, version string) error {
	return s.changeManaged(ctx, account, arn, func(p *managedRecord) error {
		i := p.find(version)
		if i < 0 {
			return NoPolicyVersion(arn, version)
		}
		p.Default = p.Versions[i].Number
		return nil
	})
}

// DeletePolicyVersion deletes a version of a managed policy that is not the default.
func (s *Service) DeletePolicyVersion(ctx context.Context, account, arn, version string) error {
	return s.changeManaged(ctx, account, arn, func(p *managedRecord) error {
		i := p.find(version)
		switch {
		case i < 0:
			return NoPolicyVersion(arn, version)
		case p.Versions[i].Number == p.Default:
			return errs.New(errs.Conflict, DeleteConflict, "Cannot delete the default version of a policy.").On(arn)
		}
		p.Versions = slices.Delete(p.Versions, i, i+1)
		return nil
	})
}

// NoPolicyVersion returns the error for a version that a managed policy does not have.
func NoPolicyVersion(arn, version string) error {
	return errs.New(errs.NotFound, NoSuchEntity, "Policy %s version %s does not exist or is not attachable.", arn,
		version).On(arn)
}

// find returns the index of a version, or -1.
func (r *managedRecord) find(version string) int {
	return slices.IndexFunc(r.Versions, func(v versionRecord) bool { return v.id() == version })
}

func (v *versionRecord) id() string { return versionID(v.Number) }

func versionID(number int) string { return "v" + strconv.Itoa(number) }

func (v *versionRecord) public(inForce int) PolicyVersion {
	return PolicyVersion{
		ID: v.id(), Default: v.Number == inForce, Document: string(v.Document), Created: time.Unix(v.Created, 0).UTC(),
	}
}
