package iam

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Group is a group of users of one account, who share its policies.
type Group struct {
	Entity
	Members []string // user names, sorted
}

// MaxGroupsOfUser is the number of groups that a user may be in.
const MaxGroupsOfUser = 10

// CreateGroup creates a group. An empty account means the root's.
func (s *Service) CreateGroup(ctx context.Context, account, name, path string) (Group, error) {
	_, root := s.Root()
	g := new(groupRecord)
	err := s.create(ctx, Holder{KindGroup, cmp.Or(account, root.Principal.AccountID), name}, Options{Path: path}, g)
	return Group{Entity: g.entity()}, err
}

// ListGroups returns the groups of an account, sorted by account and name. An empty account means all accounts.
func (s *Service) ListGroups(ctx context.Context, account string) ([]Group, error) {
	users, err := s.ListUsers(ctx, account)
	if err != nil {
		return nil, err
	}
	members := map[Holder][]string{} // collected in one pass, because there may be many groups and users
	for _, u := range users {
		for _, g := range u.Groups {
			h := Holder{KindGroup, u.AccountID, g}
			members[h] = append(members[h], u.Name)
		}
	}
	return list(s, KindGroup, account, func(_ *directory, g *groupRecord) Group {
		return Group{g.entity(), members[g.holder()]}
	})
}

// AddToGroup adds a user to a group of the same account. It is not an error if the user is a member already.
func (s *Service) AddToGroup(ctx context.Context, account, name, user string) error {
	return s.setMember(ctx, account, name, user, true)
}

// RemoveFromGroup removes a user from a group. It is not an error if the user is not a member.
func (s *Service) RemoveFromGroup(ctx context.Context, account, name, user string) error {
	return s.setMember(ctx, account, name, user, false)
}

func (s *Service) setMember(ctx context.Context, account, name, user string, member bool) error {
	return change(ctx, s, Holder{KindGroup, account, name}, func(d *directory, b *kv.Batch, g *groupRecord) error {
		u, err := find[*userRecord](d, Holder{KindUser, g.Account, user})
		if err != nil {
			return err
		}
		u = clone(u)
		switch i := slices.Index(u.Groups, g.Name); {
		case !member && i < 0:
			return nil
		case !member:
			u.Groups = slices.Delete(u.Groups, i, i+1)
		case i >= 0:
			return nil
		case len(u.Groups) >= MaxGroupsOfUser:
			return overQuota("GroupsPerUser", MaxGroupsOfUser)
		default:
			u.Groups = append(u.Groups, g.Name)
		}
		putRecord(b, u)
		return checkNotOwner(u)
	})
}

func (d *directory) members(group *entityRecord) (users []*userRecord) {
	for _, r := range d.entities[scope{KindUser, group.Account}] {
		if u := r.(*userRecord); slices.Contains(u.Groups, group.Name) {
			users = append(users, u)
		}
	}
	return users
}
