package ec2source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// identities copies IAM. It comes after EC2, because policies name resources by id.
func (m *migration) identities(ctx context.Context) {
	if m.NoUsers {
		return
	}
	for _, k := range []struct {
		noun, entity, list string
		only               params
		copyOne            func(context.Context, *node) error
	}{
		{"managed policy", "Policy", "Policies", params{"Scope": "Local"}, m.copyPolicy},
		{"group", "Group", "Groups", nil, m.copyGroup},
		{"user", "User", "Users", nil, m.copyUser},
		{"role", "Role", "Roles", nil, m.copyRole},
		{"instance profile", "InstanceProfile", "InstanceProfiles", nil, m.copyProfile},
	} {
		all, err := m.from.iam.List(ctx, "List"+k.list, k.list, k.only)
		if !m.check(k.noun, "all", unlessUnsupported(err)) {
			continue
		}
		m.each(k.noun, k.entity+"Name", all, func(old *node) error {
			err := k.copyOne(ctx, old)
			name := old.Text(k.entity + "Name")
			if err == nil {
				// Record the entity as migrated, so that memberships can refer to it.
				m.ids[k.entity+" "+name] = name
			}
			return err
		})
		if k.entity == "User" || k.entity == "Role" {
			m.check(k.noun, "all", m.reportRemoved(ctx, k.entity, all))
		}
	}
	m.associateProfiles(ctx)
}

// reportRemoved records the users or roles that the source has deleted since they were copied.
func (m *migration) reportRemoved(ctx context.Context, entity string, originals []*node) error {
	all, err := m.to.iam.List(ctx, "List"+entity+"s", entity+"s", nil)
	for _, name := range texts(all, entity+"Name") {
		if find(originals, entity+"Name", name) == nil {
			out, unread := m.to.iam.Call(ctx, "Get"+entity, params{entity + "Name": name})
			err = cmp.Or(err, unread)
			if m.isCopy(out.At(entity)) {
				m.run.Note(strings.ToLower(entity), name, "the source no longer lists it; its copy stays")
			}
		}
	}
	return err
}

func (m *migration) isCopy(entity *node) bool {
	return find(entity.List("Tags"), "Key", sourceTag).Text("Value") == m.source
}

// iamChange returns a function that performs an IAM action with the parameters base and further ones.
func (m *migration) iamChange(ctx context.Context, action string, base params) func(params) error {
	return func(p params) error {
		_, err := m.change(ctx, m.to.iam, action, base, p)
		return err
	}
}

// ensureEntity creates the target's copy of the user, role, policy or instance profile identified by key, unless it
// exists. It returns the existing copy, or nil if it created one.
func (m *migration) ensureEntity(ctx context.Context, entity string, old *node, key, create params) (*node, error) {
	out, err := m.to.iam.Call(ctx, "Get"+entity, key)
	have := out.At(entity)
	if queryclient.Code(err) == "NoSuchEntity" {
		err = m.iamChange(ctx, "Create"+entity, create)(params{
			entity + "Name": old.Text(entity + "Name"), "Path": old.Text("Path"),
			"Tags.member.1.Key": sourceTag, "Tags.member.1.Value": m.source,
			"Tags.member.2.Key": idTag, "Tags.member.2.Value": cmp.Or(old.Text(entity+"Id"), "unknown"),
		})
	} else if err == nil && !m.isCopy(have) {
		err = errExists
	}
	if err != nil {
		return nil, err
	}
	tags := func(n *node) entries {
		all := entries{}
		for _, t := range n.List("Tags") {
			if name := t.Text("Key"); !strings.HasPrefix(strings.ToLower(name), sourceTag) {
				all[name] = params{"Tags.member.1.Key": name, "Tags.member.1.Value": t.Text("Value")}
			}
		}
		return all
	}
	m.syncEntries("IAM tag", old.Text(entity+"Name"), tags(old), tags(have), m.iamChange(ctx, "Tag"+entity, key),
		func(p params) error {
			return m.iamChange(ctx, "Untag"+entity, key)(params{"TagKeys.member.1": p["Tags.member.1.Key"]})
		})
	return have, nil
}

// document returns a policy document, which AWS sends URL-encoded and Eucalyptus may send as it is.
func document(text string) string {
	if plain, err := url.PathUnescape(text); err == nil && !strings.Contains(text, "{") {
		return plain
	}
	return text
}

// policyARN returns the ARN of a managed policy in the target.
func (m *migration) policyARN(arn string) (string, error) {
	if arn == "" || strings.HasPrefix(arn, "arn:aws:iam::aws:policy/") {
		return arn, nil
	}
	return m.mapped(arn)
}

func (m *migration) copyPolicy(ctx context.Context, old *node) error {
	read := func(c cloud, policy *node) (string, error) {
		out, err := c.iam.Call(ctx, "GetPolicyVersion",
			params{"PolicyArn": policy.Text("Arn"), "VersionId": policy.Text("DefaultVersionId")})
		return document(out.Text("PolicyVersion/Document")), err
	}
	text, err := read(m.from, old)
	full, unread := m.from.iam.Call(ctx, "GetPolicy", params{"PolicyArn": old.Text("Arn")})
	if err := cmp.Or(err, unread); err != nil {
		return err
	}
	arn := "arn:aws:iam::" + m.to.account + ":policy" + cmp.Or(old.Text("Path"), "/") + old.Text("PolicyName")
	want, err := m.translate(old.Text("PolicyName"), text, policy.Identity)
	if err != nil {
		m.untranslated[old.Text("Arn")] = true
		return err
	}
	key := params{"PolicyArn": arn}
	have, err := m.ensureEntity(ctx, "Policy", full.At("Policy"), key,
		params{"PolicyDocument": want, "Description": full.Text("Policy/Description")})
	if have != nil {
		if text, err = read(m.to, have); err == nil && text != want {
			err = m.iamChange(ctx, "CreatePolicyVersion", key)(params{"PolicyDocument": want, "SetAsDefault": "true"})
			if err == nil {
				err = m.iamChange(ctx, "DeletePolicyVersion", key)(params{"VersionId": have.Text("DefaultVersionId")})
			}
		}
	}
	if err == nil {
		m.ids[old.Text("Arn")] = arn
	}
	return err
}

// policies returns the inline and the attached policies of a user, a group or a role.
func (c cloud) policies(ctx context.Context, entity string, key params) (inline, attached entries, err error) {
	const maxBytes = 4 << 20
	inline, attached = entries{}, entries{}
	names, err := c.iam.List(ctx, "List"+entity+"Policies", "PolicyNames", key)
	size := 0
	for _, name := range texts(names, "") {
		out, err := c.iam.Call(ctx, "Get"+entity+"Policy", merge(key, params{"PolicyName": name}))
		if size += len(out.Text("PolicyDocument")); err != nil || size > maxBytes {
			return nil, nil, cmp.Or(err, queryclient.ErrMalformed)
		}
		inline[name] = params{"PolicyName": name, "PolicyDocument": document(out.Text("PolicyDocument"))}
	}
	managed, unlisted := c.iam.List(ctx, "ListAttached"+entity+"Policies", "AttachedPolicies", key)
	for _, arn := range texts(managed, "PolicyArn") {
		attached[arn] = params{"PolicyArn": arn}
	}
	return inline, attached, cmp.Or(err, unlessUnsupported(unlisted))
}

// unlessAbsent returns nil for an entity that does not exist, as in a dry run.
func unlessAbsent(err error) error {
	if queryclient.Code(err) == "NoSuchEntity" {
		return nil
	}
	return err
}

// copyPolicies syncs an entity's inline and attached policies. It returns errLostDeny if a policy that may contain a
// Deny was not migrated.
func (m *migration) copyPolicies(ctx context.Context, entity string, key params) error {
	inline, attached, err := m.from.policies(ctx, entity, key)
	nowInline, nowAttached, unread := m.to.policies(ctx, entity, key)
	if err := cmp.Or(err, unlessAbsent(unread)); err != nil {
		return err
	}
	owner := strings.ToLower(entity) + " " + key[entity+"Name"]
	if entity == "Group" {
		delete(inline, groupMark)
		delete(nowInline, groupMark)
	}
	_, denies := inline[guardPolicy] // the source may be the target of an earlier migration
	delete(inline, guardPolicy)
	delete(nowInline, guardPolicy)
	for name, p := range inline {
		p["PolicyDocument"], err = m.translate(owner+" "+name, p["PolicyDocument"], policy.Identity)
		if !m.check("inline policy", owner+" "+name, err) {
			delete(inline, name)
			delete(nowInline, name) // an earlier copy stays, so that its Deny is never missing
			denies = true
		}
	}
	for arn, p := range attached {
		if p["PolicyArn"], err = m.policyARN(arn); !m.check("attached policy", owner+" "+arn, err) {
			delete(attached, arn)
			denies = denies || m.untranslated[arn] || m.managedMayDeny(ctx, arn)
		}
	}
	lost := m.syncEntries("inline policy", owner, inline, nowInline, m.iamChange(ctx, "Put"+entity+"Policy", key),
		func(p params) error {
			if inline[p["PolicyName"]] != nil { // replaced in one step, so that a Deny is never missing
				return nil
			}
			return m.iamChange(ctx, "Delete"+entity+"Policy", key)(params{"PolicyName": p["PolicyName"]})
		})
	for _, name := range lost {
		denies = denies || mayDeny(inline[name]["PolicyDocument"])
	}
	lost = m.syncEntries("attached policy", owner, attached, nowAttached,
		m.iamChange(ctx, "Attach"+entity+"Policy", key), m.iamChange(ctx, "Detach"+entity+"Policy", key))
	if denies || slices.ContainsFunc(lost, func(arn string) bool { return m.managedMayDeny(ctx, arn) }) {
		return errLostDeny
	}
	return nil
}

// groupMark names an inline policy without effect that says where a group came from. Groups cannot have tags.
const groupMark = "aureole-source"

func (m *migration) copyGroup(ctx context.Context, old *node) error {
	key := params{"GroupName": old.Text("GroupName")}
	mark := `{"Statement":{"Effect":"Deny","Action":"iam:GetGroup","Resource":"arn:aws:iam::000000000000:group/` +
		url.QueryEscape(m.source) + `"}}`
	have, err := m.to.iam.Call(ctx, "GetGroup", key)
	inline, attached, unread := m.to.policies(ctx, "Group", key)
	if err = unlessAbsent(cmp.Or(err, unread)); err == nil && have == nil {
		err = m.iamChange(ctx, "CreateGroup", key)(params{"Path": old.Text("Path")})
	}
	if err == nil && inline[groupMark]["PolicyDocument"] != mark {
		if len(inline)+len(attached)+len(have.List("Users")) > 0 { // an interrupted run leaves an empty group
			return errExists
		}
		err = m.iamChange(ctx, "PutGroupPolicy", key)(params{"PolicyName": groupMark, "PolicyDocument": mark})
	}
	if err != nil {
		return err
	}
	return m.guard(ctx, "Group", key, m.copyPolicies(ctx, "Group", key))
}

// copyPrincipal copies a user or a role with its boundary and its policies, and returns the earlier copy or nil.
func (m *migration) copyPrincipal(ctx context.Context, entity string, key, create params) (*node, error) {
	const element = "PermissionsBoundary/PermissionsBoundaryArn"
	out, err := m.from.iam.Call(ctx, "Get"+entity, key) // lists have neither tags nor boundaries
	old := out.At(entity)
	boundary, missing := m.policyARN(old.Text(element))
	if err := cmp.Or(err, missing); err != nil || old.Text(entity+"Name") != key[entity+"Name"] {
		return nil, cmp.Or(err, queryclient.ErrMalformed)
	}
	bounded := params{"PermissionsBoundary": boundary}
	have, err := m.ensureEntity(ctx, entity, old, key, merge(create, bounded))
	switch {
	case have == nil || have.Text(element) == boundary:
	case boundary == "":
		err = m.iamChange(ctx, "Delete"+entity+"PermissionsBoundary", key)(nil)
	default:
		err = m.iamChange(ctx, "Put"+entity+"PermissionsBoundary", key)(bounded)
	}
	if err != nil {
		return nil, err
	}
	return have, m.copyPolicies(ctx, entity, key)
}

// syncMembers syncs a user's group memberships or an instance profile's role. It reports whether all were migrated.
func (m *migration) syncMembers(entity, owner string, old, now []*node, add, remove func(params) error) bool {
	want, have, noun := entries{}, entries{}, strings.ToLower(entity)+" membership"
	for _, name := range texts(old, entity+"Name") {
		if _, err := m.mapped(entity + " " + name); m.check(noun, owner+" "+name, err) {
			want[name] = params{entity + "Name": name}
		}
	}
	for _, name := range texts(now, entity+"Name") {
		have[name] = params{entity + "Name": name}
	}
	return len(m.syncEntries(noun, owner, want, have, add, remove)) == 0 && len(want) == len(old)
}

// copyPermissions copies a user with its policies and its groups.
func (m *migration) copyPermissions(ctx context.Context, key params) error {
	_, lost := m.copyPrincipal(ctx, "User", key, nil)
	if lost != nil && !errors.Is(lost, errLostDeny) {
		return lost
	}
	groups, err := m.from.iam.List(ctx, "ListGroupsForUser", "Groups", key)
	now, unread := m.to.iam.List(ctx, "ListGroupsForUser", "Groups", key)
	if err := cmp.Or(err, unlessAbsent(unread)); err != nil {
		return err
	}
	if !m.syncMembers("Group", key["UserName"], groups, now, m.iamChange(ctx, "AddUserToGroup", key),
		m.iamChange(ctx, "RemoveUserFromGroup", key)) {
		return errLostDeny
	}
	return lost
}

func (m *migration) copyUser(ctx context.Context, old *node) error {
	name := old.Text("UserName")
	key := params{"UserName": name}
	if err := m.guard(ctx, "User", key, m.copyPermissions(ctx, key)); err != nil {
		return err
	}
	const secret = "the source does not expose secrets; create a new one"
	keys, err := m.from.iam.List(ctx, "ListAccessKeys", "AccessKeyMetadata", key)
	for _, id := range texts(keys, "AccessKeyId") {
		m.run.Skip("access key", name+" "+id, secret)
	}
	certificates, unlisted := m.from.iam.List(ctx, "ListSigningCertificates", "Certificates", key)
	for _, id := range texts(certificates, "CertificateId") {
		m.run.Skip("signing certificate", name+" "+id, "bundles need none in the target")
	}
	_, unread := m.from.iam.Call(ctx, "GetLoginProfile", key)
	if unread == nil {
		m.run.Skip("password", name, secret)
	}
	return unlessUnsupported(cmp.Or(err, unlisted, unlessAbsent(unread)))
}

func (m *migration) copyRole(ctx context.Context, old *node) error {
	const element = "AssumeRolePolicyDocument"
	key := params{"RoleName": old.Text("RoleName")}
	trust, err := m.translate("role "+old.Text("RoleName"), old.Text(element), policy.Trust)
	if err != nil {
		return m.guard(ctx, "Role", key, err)
	}
	if err := checkTrust(trust, m.to.account); err != nil {
		return err
	}
	have, err := m.copyPrincipal(ctx, "Role", key, params{
		element: trust, "Description": old.Text("Description"), "MaxSessionDuration": old.Text("MaxSessionDuration"),
	})
	if err = m.guard(ctx, "Role", key, err); err == nil && have != nil && document(have.Text(element)) != trust {
		err = m.iamChange(ctx, "UpdateAssumeRolePolicy", key)(params{"PolicyDocument": trust})
	}
	return err
}

// checkTrust rejects a trust policy that trusts any principal other than AWS services and the given account. In the
// target, such a policy would admit unrelated principals. The check scans JSON tokens, so that a duplicate key cannot
// hide a principal.
func checkTrust(policy, account string) error {
	d := json.NewDecoder(strings.NewReader(policy))
	d.UseNumber()
	if !json.Valid([]byte(policy)) {
		return errors.New("its trust policy is malformed")
	}
	for inPrincipal, depth := false, 0; ; {
		token, err := d.Token()
		if err != nil {
			return nil // the end
		}
		_, isDelimiter := token.(json.Delim)
		switch text := fmt.Sprint(token); {
		case inPrincipal && token == json.Delim('{'):
			depth++
		case inPrincipal && token == json.Delim('}'):
			depth = max(depth-1, 0)
			inPrincipal = depth > 0
		case strings.EqualFold(text, "Principal"):
			inPrincipal = true
		case isDelimiter || !inPrincipal && !strings.EqualFold(text, "NotPrincipal"):
		// These keys and values are acceptable inside Principal.
		case text == "AWS", text == "Service", text == account, serviceName.MatchString(text),
			strings.HasPrefix(text, "arn:aws:iam::"+account+":"):
		default:
			return fmt.Errorf(
				"it trusts principals other than its own account and services (%.100s); create it manually", text)
		}
	}
}

var serviceName = regexp.MustCompile(`^[a-z0-9.-]+\.amazonaws\.com$`)

func (m *migration) copyProfile(ctx context.Context, old *node) error {
	name := old.Text("InstanceProfileName")
	key := params{"InstanceProfileName": name}
	have, err := m.ensureEntity(ctx, "InstanceProfile", old, key, nil)
	if err == nil {
		m.syncMembers("Role", name, old.List("Roles"), have.List("Roles"),
			m.iamChange(ctx, "AddRoleToInstanceProfile", key), m.iamChange(ctx, "RemoveRoleFromInstanceProfile", key))
	}
	return err
}
