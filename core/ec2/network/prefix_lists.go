package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// The maximum number of entries and of retained versions per prefix list, as in AWS.
const (
	maxListEntries  = 1000
	maxListVersions = 1000
)

// load is the quota usage of a security group's rules or a route table's routes.
type load map[loadKey]int

type loadKey struct{ egress, ipv6 bool }

// exceeds reports whether a count has grown and is above the limit. So a count above a lowered limit can still be
// reduced.
func (l load) exceeds(limit int, before load) bool {
	for key, n := range l {
		if n > max(limit, before[key]) {
			return true
		}
	}
	return false
}

// addLoad counts a rule or a route. A prefix list counts as its MaxEntries.
func (tx *Tx) addLoad(to load, egress bool, cidr netip.Prefix, list string) {
	if list == "" || list == S3PrefixList {
		to[loadKey{egress, cidr.Addr().Is6()}]++
	} else if l := read(tx, tx.state().prefixLists, list); l != nil {
		to[loadKey{egress, l.IPv6}] += l.MaxEntries
	}
}

func (tx *Tx) ruleLoad(rules []Rule) load {
	l := load{}
	for i := range rules {
		tx.addLoad(l, rules[i].Egress, rules[i].CIDR, rules[i].PrefixList)
	}
	return l
}

func (tx *Tx) routeLoad(routes []Route) load {
	l := load{}
	for i := range routes {
		tx.addLoad(l, false, routes[i].Destination, routes[i].PrefixList)
	}
	return l
}

// referToList makes the first reference from a group or a route table conflict with a concurrent change or deletion of
// the list, which would not know of that user.
func (tx *Tx) referToList(user, list string) {
	if list != "" && !tx.state().listUsers.has(list, user) {
		touch(tx, tx.state().prefixLists, list)
	}
}

// s3PrefixList returns the prefix list of S3, which has no row. The caller holds s.mu.
func (s *Service) s3PrefixList() *PrefixList {
	return &PrefixList{
		ID: S3PrefixList, Account: "AWS", Name: s.S3ServiceName(), State: "create-complete",
		Entries: s.mu.state.prefixListEntries(S3PrefixList),
	}
}

// usableList returns a list that the account's rules and routes may refer to.
func (tx *Tx) usableList(id string) (*PrefixList, error) {
	if id == S3PrefixList {
		return tx.s.s3PrefixList(), nil
	}
	return tx.ownList(id)
}

func (tx *Tx) ownList(id string) (*PrefixList, error) {
	if id == S3PrefixList {
		return nil, fail(OperationDenied, "The AWS-managed prefix list %s cannot be changed.", id)
	}
	return getOwned(tx, tx.state().prefixLists, id, read)
}

// PrefixList returns a version of one of the account's prefix lists, or the S3 prefix list. A nil version means the
// current one.
func (s *Service) PrefixList(account, id string, version *int64) (*PrefixList, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return nil, err
	}
	l := s.mu.state.prefixLists.get(id)
	if id == S3PrefixList {
		l = s.s3PrefixList()
	} else if l == nil || l.Account != account {
		return nil, cmp.Or(checkID(ids.PrefixList, id), ids.NotFound(ids.PrefixList, id))
	}
	return s.mu.state.listVersion(l, *cmp.Or(version, &l.Version))
}

func versionName(list string, version int64) string {
	return list + "/" + strconv.FormatInt(version, 10)
}

func (st *state) listVersion(l *PrefixList, version int64) (*PrefixList, error) {
	if version == l.Version {
		return l, nil
	}
	if old := st.oldLists.get(versionName(l.ID, version)); old != nil {
		return old, nil
	}
	return nil, invalid("The prefix list %s has no version %d.", l.ID, version)
}

func (l *PrefixList) check() error {
	switch {
	case l.Name == "" || len(l.Name) > maxDescription || strings.HasPrefix(l.Name, "com.amazonaws."):
		return invalid("The name of a prefix list must have 1 to 255 characters and cannot start with com.amazonaws.")
	case l.MaxEntries < 1 || l.MaxEntries > maxListEntries:
		return invalid("Value (%d) for parameter maxEntries is invalid. It must be between 1 and %d.", l.MaxEntries,
			maxListEntries)
	case len(l.Entries) > l.MaxEntries:
		return exceeded("PrefixListMaxEntriesExceeded", "The prefix list would have %d entries, but its maximum is %d.",
			len(l.Entries), l.MaxEntries)
	}
	seen := map[netip.Prefix]bool{}
	for _, e := range l.Entries {
		switch {
		case e.CIDR.Addr().Is6() != l.IPv6:
			return invalid("The CIDR %s does not have the address family of the prefix list.", e.CIDR)
		case seen[e.CIDR]:
			return invalid("The CIDR %s is a duplicate.", e.CIDR)
		case len(e.Description) > maxDescription:
			return invalid("The description is longer than %d characters.", maxDescription)
		}
		seen[e.CIDR] = true
	}
	return nil
}

// CreatePrefixList creates a list with the Name, IPv6, MaxEntries and Entries of l.
func (s *Service) CreatePrefixList(
	ctx context.Context, account string, l PrefixList, tagged tags.Set, tok idempotency.Token,
) (*PrefixList, error) {
	id, err := s.createIdempotent(ctx, "network.CreatePrefixList", account, tok, func(tx *Tx) (string, error) {
		lists := tx.state().prefixLists
		l.ID, l.Account, l.Created, l.Version, l.State = ids.New(ids.PrefixList), account, tx.now, 1, "create-complete"
		create(tx, lists, l.ID, &l)
		tx.tag(l.ID, tagged)
		if err := l.check(); err != nil {
			return l.ID, err
		}
		return l.ID, tx.quota(account, quotaLists, lists.byAccount.count(account), s.limit.PrefixLists,
			"PrefixListLimitExceeded", "The maximum number of prefix lists has been reached.")
	})
	if err != nil {
		return nil, err
	}
	return s.PrefixList(account, id, nil)
}

// PrefixListChange describes what to change in a prefix list. Nil fields are left unchanged.
type PrefixListChange struct {
	Name       *string
	MaxEntries *int // not together with a change of the entries

	CurrentVersion *int64            // required for a change of the entries, which makes a new version
	Add            []PrefixListEntry // replaces any entry with the same CIDR
	Remove         []netip.Prefix
	Restore        *int64 // the version whose entries replace the current entries
}

// ModifyPrefixList changes a prefix list and returns it. It fails if a group or a route table that refers to the list
// would exceed its quota, or if a route would get a destination that CreateRoute refuses.
func (s *Service) ModifyPrefixList(ctx context.Context, account, id string, c PrefixListChange) (*PrefixList, error) {
	var l PrefixList
	return &l, s.change(ctx, "network.ModifyPrefixList", account, func(tx *Tx) error {
		old, err := tx.ownList(id)
		if err != nil {
			return err
		}
		if c.CurrentVersion != nil && *c.CurrentVersion != old.Version {
			return fail("PrefixListVersionMismatch", "The prefix list has the incorrect version number.").On(id)
		}
		l = *old
		l.State = "modify-complete"
		set(&l.Name, c.Name)
		set(&l.MaxEntries, c.MaxEntries)
		if len(c.Add)+len(c.Remove) > 0 || c.Restore != nil {
			err = tx.addListVersion(old, &l, c)
		}
		if err := cmp.Or(err, l.check()); err != nil {
			return err
		}
		update(tx, tx.state().prefixLists, id, &l)
		return tx.checkListUsers(id, l.MaxEntries > old.MaxEntries)
	})
}

// addListVersion changes the entries of l, and keeps the old version.
func (tx *Tx) addListVersion(old, l *PrefixList, c PrefixListChange) error {
	st := tx.state()
	switch {
	case c.MaxEntries != nil:
		return combination("The entries and the maximum size of a prefix list cannot be modified at the same time.")
	case c.CurrentVersion == nil:
		return errs.New(errs.Invalid, MissingParameter, "The request must contain the parameter currentVersion")
	case c.Restore != nil:
		restored, err := st.listVersion(old, *c.Restore)
		if err != nil {
			return err
		}
		l.Entries, l.State = restored.Entries, "restore-complete"
	}
	has := func(entries []PrefixListEntry, cidr netip.Prefix) bool {
		return slices.ContainsFunc(entries, func(e PrefixListEntry) bool { return e.CIDR == cidr })
	}
	for _, cidr := range c.Remove {
		if !has(l.Entries, cidr) || has(c.Add, cidr) {
			return fail("InvalidPrefixListModification",
				"The CIDR %s cannot be removed: it is not in the prefix list, or the request also adds it.", cidr)
		}
	}
	l.Entries = append(slices.DeleteFunc(slices.Clone(l.Entries), func(e PrefixListEntry) bool {
		return slices.Contains(c.Remove, e.CIDR) || has(c.Add, e.CIDR)
	}), c.Add...)
	create(tx, st.oldLists, versionName(l.ID, old.Version), old)
	if l.Version++; l.Version > maxListVersions {
		drop(tx, st.oldLists, versionName(l.ID, l.Version-maxListVersions))
	}
	return nil
}

// checkListUsers validates the groups and route tables that refer to a list that the transaction has changed.
func (tx *Tx) checkListUsers(id string, grown bool) error {
	st := tx.state()
	const tooLarge = "With this maximum number of entries, %s would exceed its quota."
	for user := range st.listUsers.ids(id) {
		t := read(tx, st.tables, user)
		// A user that is not a route table is a security group.
		if t == nil {
			if grown && tx.ruleLoad(read(tx, st.groups, user).Rules).exceeds(tx.s.limit.RulesPerGroup, nil) {
				return exceeded(LimitRules, tooLarge, user)
			}
			continue
		}
		if grown && tx.routeLoad(t.Routes).exceeds(tx.s.limit.RoutesPerTable, nil) {
			return exceeded(LimitRoutes, tooLarge, user)
		}
		at := slices.IndexFunc(t.Routes, func(r Route) bool { return r.PrefixList == id })
		if err := tx.checkDestinations(t.VPC, &t.Routes[at]); err != nil {
			return err
		}
	}
	return nil
}

// DeletePrefixList deletes a list with all its versions and returns it. It fails if a rule or a route refers to it.
func (s *Service) DeletePrefixList(ctx context.Context, account, id string) (l *PrefixList, err error) {
	err = s.change(ctx, "network.DeletePrefixList", account, func(tx *Tx) (err error) {
		st := tx.state()
		if l, err = tx.ownList(id); err != nil {
			return err
		}
		if st.listUsers.count(id) > 0 {
			return dependency(id, "prefix list")
		}
		drop(tx, st.prefixLists, id)
		for version := l.Version - 1; st.oldLists.get(versionName(id, version)) != nil; version-- {
			drop(tx, st.oldLists, versionName(id, version))
		}
		tx.count(quotaOf(account, quotaLists), -1)
		tx.untag(id)
		return nil
	})
	return l, err
}
