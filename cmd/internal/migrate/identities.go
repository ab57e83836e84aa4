package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

// entity holds the GetAccountAuthorizationDetails entry for a user, a group or a policy.
type entity struct {
	UserName, GroupName, PolicyName, Path string

	Groups   []string `xml:"GroupList>member"`
	Attached []string `xml:"AttachedManagedPolicies>member>PolicyArn"`
	Boundary string   `xml:"PermissionsBoundary>PermissionsBoundaryArn"`

	Inline   []struct{ PolicyName, PolicyDocument string } `xml:"UserPolicyList>member"`
	Versions []struct {
		ID               string `xml:"VersionId"`
		Document         string
		IsDefaultVersion bool
	} `xml:"PolicyVersionList>member"`
}

// identityCopy syncs the source's identities to one IAM path in the target. Identities outside that path are untouched.
type identityCopy struct {
	*engine
	path string
	// have holds the target account's existing entities, and done marks those already synced. Both are keyed by "KIND
	// NAME".
	have map[string]*entity
	done map[string]bool
}

func (e *engine) copyIdentities(ctx context.Context, source IdentitySource) error {
	want, err := source.Identities(ctx, e.run)
	if err != nil || want == nil {
		return err
	}
	c := &identityCopy{e, "/migrated/" + e.run.report.ID + "/", map[string]*entity{}, map[string]bool{}}
	err = c.load(ctx)
	wanted := map[string]bool{}
	// put syncs one entity. It does nothing once err holds a fatal error.
	put := func(kind, plural, name string, change func(have *entity) error) {
		if err != nil {
			return
		}
		id := kind + " " + strings.ToLower(name) // IAM ignores the case of names
		have := cmp.Or(c.have[id], &entity{})
		failure := fmt.Errorf("the account has another %s with this name", kind)
		// An empty Path means that the entity does not exist yet. Another path means that it is not ours.
		if !wanted[id] && (have.Path == "" || have.Path == c.path) {
			failure = change(have)
		}
		wanted[id] = true
		if failure == nil {
			c.done[kind+" "+name] = true
			e.run.Count(plural, 1)
		}
		err = e.report(ctx, kind, name, failure)
	}
	for _, name := range slices.Sorted(maps.Keys(want.Policies)) {
		put("policy", "policies", name, func(have *entity) error {
			return c.putPolicy(ctx, name, want.Policies[name], have)
		})
	}
	for _, name := range slices.Sorted(maps.Keys(want.Groups)) {
		put("group", "groups", name, func(have *entity) error {
			return c.putUserOrGroup(ctx, "Group", name, want.Groups[name], have)
		})
	}
	for _, u := range want.Users {
		put("user", "users", u.Name, func(have *entity) error { return c.putUser(ctx, u, have) })
	}
	// Deactivate the keys of users that were skipped or deleted from the source, so that they keep no access.
	for id, have := range c.have {
		if err != nil || have.UserName == "" || have.Path != c.path || wanted[id] {
			continue
		}
		if !slices.Contains(want.Skipped, have.UserName) {
			if want.Partial || e.KeepDeleted {
				continue
			}
			e.run.Note("user", have.UserName, "is no longer in the source, and has no active key")
		}
		err = e.report(ctx, "user", have.UserName, c.putKey(ctx, User{Name: have.UserName, Disabled: true}))
	}
	return err
}

func (c *identityCopy) call(ctx context.Context, out any, action string, pairs ...string) error {
	form := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" || pair[0] != "Marker" {
			form.Set(pair[0], pair[1])
		}
	}
	repeated := false
	_, err := callTarget(ctx, func() (any, error) {
		err := c.to.Admin.CallIAM(ctx, c.to.Account, action, form, out)
		if repeated && statusOf(err) == http.StatusConflict && strings.HasPrefix(action, "Create") {
			return nil, nil // the response to the first call was lost
		}
		// Status 0 means no response, so the call may have taken effect.
		repeated = statusOf(err) == 0
		return nil, err
	})
	return err
}

// change makes IAM calls in order and stops at the first failure. Each call is an action followed by parameter
// name/value pairs.
func (c *identityCopy) change(ctx context.Context, calls ...[]string) error {
	for _, call := range calls {
		if !c.run.DryRun {
			if err := c.call(ctx, nil, call[0], call[1:]...); err != nil {
				return err
			}
		}
		c.run.Work("changes in IAM", 1)
	}
	return nil
}

func (c *identityCopy) load(ctx context.Context) error {
	for marker, more := "", true; more; more = marker != "" {
		var out struct {
			Result struct {
				Marker   string
				Users    []*entity `xml:"UserDetailList>member"`
				Groups   []*entity `xml:"GroupDetailList>member"`
				Policies []*entity `xml:"Policies>member"`
			} `xml:"GetAccountAuthorizationDetailsResult"`
		}
		if err := c.call(ctx, &out, "GetAccountAuthorizationDetails", "Marker", marker, "Filter.member.1", "User",
			"Filter.member.2", "Group", "Filter.member.3", "LocalManagedPolicy"); err != nil {
			return err
		}
		r := out.Result
		for kind, all := range map[string][]*entity{"user": r.Users, "group": r.Groups, "policy": r.Policies} {
			for _, e := range all {
				// Exactly one of the three names is set.
				c.have[kind+" "+strings.ToLower(e.UserName+e.GroupName+e.PolicyName)] = e
			}
		}
		marker = r.Marker
	}
	return nil
}

func (c *identityCopy) arn(policy string) string {
	return "arn:aws:iam::" + c.to.Account + ":policy" + c.path + policy
}

// need returns an error unless the policies or groups were migrated.
func (c *identityCopy) need(kind string, names ...string) error {
	for _, name := range names {
		if name != "" && !c.done[kind+" "+name] {
			return fmt.Errorf("needs the %s %s, which was skipped", kind, name)
		}
	}
	return nil
}

func sameDocument(encoded, document string) bool {
	decoded, err := url.PathUnescape(encoded)
	return err == nil && decoded == document
}

func (c *identityCopy) putPolicy(ctx context.Context, name, document string, have *entity) error {
	if have.Path == "" {
		return c.change(ctx, []string{"CreatePolicy", "PolicyName", name, "Path", c.path, "PolicyDocument", document})
	}
	var calls [][]string
	for _, v := range have.Versions {
		if !v.IsDefaultVersion {
			calls = append(calls, []string{"DeletePolicyVersion", "PolicyArn", c.arn(name), "VersionId", v.ID})
		} else if sameDocument(v.Document, document) {
			return nil
		}
	}
	return c.change(ctx, append(calls, []string{
		"CreatePolicyVersion", "PolicyArn", c.arn(name), "PolicyDocument", document, "SetAsDefault", "true",
	})...)
}

// missing returns a call for each value of all that is not in except. The value is the last argument of the call.
func missing(all, except []string, call ...string) (calls [][]string) {
	for _, v := range all {
		if !slices.Contains(except, v) {
			calls = append(calls, append(slices.Clone(call), v))
		}
	}
	return calls
}

// putUserOrGroup creates a "User" or a "Group", and attaches its policies. Policies attached by the operator are kept.
func (c *identityCopy) putUserOrGroup(ctx context.Context, kind, name string, policies []string, have *entity) error {
	if err := c.need("policy", policies...); err != nil {
		return err
	}
	var create [][]string
	if have.Path == "" {
		create = [][]string{{"Create" + kind, kind + "Name", name, "Path", c.path}}
	}
	var want []string
	for _, p := range policies {
		want = append(want, c.arn(p))
	}
	// c.arn("") is the ARN prefix of this migration's policies.
	attached := slices.DeleteFunc(have.Attached, func(arn string) bool { return !strings.HasPrefix(arn, c.arn("")) })
	return c.change(ctx, slices.Concat(create,
		missing(want, attached, "Attach"+kind+"Policy", kind+"Name", name, "PolicyArn"),
		missing(attached, want, "Detach"+kind+"Policy", kind+"Name", name, "PolicyArn"))...)
}

// putUser syncs a user. It activates the access key only if all permissions were migrated, because a missing policy may
// contain a Deny.
func (c *identityCopy) putUser(ctx context.Context, u User, have *entity) error {
	if u.AccessKey == "" || u.SecretKey == "" {
		return errors.New("the source has no key for the user")
	}
	err := c.putPermissions(ctx, u, have)
	switch {
	case err == nil && c.run.DryRun && have.Path == "": // the user does not exist, so its keys cannot be listed
		return c.changeKeys(ctx, u, nil)
	case err == nil:
		return c.putKey(ctx, u)
	case have.Path != "":
		return errors.Join(err, c.putKey(ctx, User{Name: u.Name, Disabled: true}))
	}
	return err
}

// inlinePrefix is the prefix of the names of the inline policies that a migration manages.
const inlinePrefix = "migrated-"

func (c *identityCopy) putPermissions(ctx context.Context, u User, have *entity) error {
	if err := cmp.Or(c.need("group", u.Groups...), c.need("policy", u.Boundary)); err != nil {
		return err
	}
	if err := c.putUserOrGroup(ctx, "User", u.Name, u.Policies, have); err != nil {
		return err
	}
	groups := slices.DeleteFunc(have.Groups, func(name string) bool {
		return cmp.Or(c.have["group "+strings.ToLower(name)], &entity{}).Path != c.path
	})
	calls := append(missing(u.Groups, groups, "AddUserToGroup", "UserName", u.Name, "GroupName"),
		missing(groups, u.Groups, "RemoveUserFromGroup", "UserName", u.Name, "GroupName")...)
	add := func(action string, pairs ...string) {
		calls = append(calls, append([]string{action, "UserName", u.Name}, pairs...))
	}
	if u.Boundary != "" && have.Boundary != c.arn(u.Boundary) {
		add("PutUserPermissionsBoundary", "PermissionsBoundary", c.arn(u.Boundary))
	} else if u.Boundary == "" && strings.HasPrefix(have.Boundary, c.arn("")) {
		add("DeleteUserPermissionsBoundary")
	}
	inline := maps.Clone(u.Inline)
	for _, p := range have.Inline {
		if name, ok := strings.CutPrefix(p.PolicyName, inlinePrefix); ok && inline[name] == "" {
			add("DeleteUserPolicy", "PolicyName", p.PolicyName)
		} else if ok && sameDocument(p.PolicyDocument, inline[name]) {
			delete(inline, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(inline)) {
		add("PutUserPolicy", "PolicyName", inlinePrefix+name, "PolicyDocument", inline[name])
	}
	return c.change(ctx, calls...)
}

// putKey gives a user its key, or deactivates all keys of a disabled user.
func (c *identityCopy) putKey(ctx context.Context, u User) error {
	var out struct {
		Keys []adminapi.AccessKey `xml:"ListAccessKeysResult>AccessKeyMetadata>member"`
	}
	if err := c.call(ctx, &out, "ListAccessKeys", "UserName", u.Name); err != nil {
		return err
	}
	return c.changeKeys(ctx, u, out.Keys)
}

// changeKeys is putKey for a user that has the given keys.
func (c *identityCopy) changeKeys(ctx context.Context, u User, keys []adminapi.AccessKey) error {
	var calls [][]string
	add := func(action, key string, pairs ...string) {
		calls = append(calls, append([]string{action, "UserName", u.Name, "AccessKeyId", key}, pairs...))
	}
	exists := slices.ContainsFunc(keys, func(k adminapi.AccessKey) bool { return k.AccessKeyID == u.AccessKey })
	if exists && !u.Disabled {
		account, err := callTarget(ctx, func() (string, error) {
			return c.to.Admin.CheckAccessKey(ctx, u.AccessKey, u.SecretKey)
		})
		// A returned account means that the key is active and has this secret. Otherwise recreate it.
		if err != nil || account != "" {
			return err
		}
		add("DeleteAccessKey", u.AccessKey)
		exists = false
	}
	if !exists && u.AccessKey != "" {
		add("CreateAccessKey", u.AccessKey, "SecretAccessKey", u.SecretKey)
		keys = append(keys, adminapi.AccessKey{AccessKeyID: u.AccessKey})
	}
	for _, k := range keys {
		if u.Disabled && k.Status != "Inactive" {
			add("UpdateAccessKey", k.AccessKeyID, "Status", "Inactive")
		}
	}
	return c.change(ctx, calls...)
}
