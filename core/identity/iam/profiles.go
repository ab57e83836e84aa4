package iam

import (
	"context"
	"strings"
)

// InstanceProfile hands a role to instances.
type InstanceProfile struct {
	Entity
	Role *Role // nil if it has none
}

// CreateInstanceProfile creates an instance profile without a role.
func (s *Service) CreateInstanceProfile(ctx context.Context, account, name string, o Options) (InstanceProfile, error) {
	p := new(profileRecord)
	err := s.create(ctx, Holder{KindInstanceProfile, account, name}, o, p)
	return InstanceProfile{Entity: p.entity()}, err
}

// InstanceProfile returns an instance profile by its name or ARN.
func (s *Service) InstanceProfile(_ context.Context, account, name string) (InstanceProfile, error) {
	p, err := get(s, Holder{KindInstanceProfile, account, name}, (*directory).profile)
	if err != nil {
		return p, err
	}
	// updateNames shows renamed or deleted principals in the trust policy. It accepts a nil role.
	return p, p.Role.updateNames(s)
}

// ListInstanceProfiles returns the instance profiles of an account, sorted by name.
func (s *Service) ListInstanceProfiles(_ context.Context, account string) ([]InstanceProfile, error) {
	all, err := list(s, KindInstanceProfile, account, (*directory).profile)
	for i := 0; i < len(all) && err == nil; i++ {
		err = all[i].Role.updateNames(s)
	}
	return all, err
}

// AddRoleToProfile sets an instance profile's only role, by name or ARN.
func (s *Service) AddRoleToProfile(ctx context.Context, profile Holder, role string) error {
	return update(ctx, s, profile, func(d *directory, p *profileRecord) error {
		r, err := find[*roleRecord](d, Holder{KindRole, p.Account, role})
		if err != nil {
			return err
		}
		if p.Role != "" {
			return overQuota("InstanceSessionsPerInstanceProfile", 1)
		}
		p.Role = r.Name
		return checkNotLinked(r)
	})
}

// RemoveRoleFromProfile removes the role from an instance profile.
func (s *Service) RemoveRoleFromProfile(ctx context.Context, profile Holder, role string) error {
	return update(ctx, s, profile, func(_ *directory, p *profileRecord) error {
		if !strings.EqualFold(p.Role, role) {
			return KindRole.NotFound(role)
		}
		p.Role = ""
		return nil
	})
}

func (d *directory) profile(p *profileRecord) InstanceProfile {
	out := InstanceProfile{Entity: p.entity()}
	if r, ok := d.lookup(Holder{KindRole, p.Account, p.Role}).(*roleRecord); ok {
		out.Role = new(d.role(r))
	}
	return out
}
