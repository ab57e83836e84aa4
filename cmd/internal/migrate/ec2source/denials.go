package ec2source

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
)

// This file ensures that a migrated resource never allows more than its original when a Deny policy or rule cannot be
// migrated.

// guardPolicy names the inline policy that denies everything to a copy with incomplete policies.
const guardPolicy = "aureole-incomplete"

var errLostDeny = errors.New("a policy or a group that may deny something was not migrated")

// mayDeny reports whether a policy might contain a Deny. It searches the raw text, because the target could not parse
// the document.
func mayDeny(document string) bool {
	// A Unicode escape could hide the word.
	return strings.Contains(strings.ToLower(document), "deny") || strings.Contains(document, `\u`)
}

// managedMayDeny is mayDeny for a managed policy of the source. A policy that cannot be read may deny.
func (m *migration) managedMayDeny(ctx context.Context, arn string) bool {
	out, err := m.from.iam.Call(ctx, "GetPolicy", params{"PolicyArn": arn})
	if err == nil {
		out, err = m.from.iam.Call(ctx, "GetPolicyVersion",
			params{"PolicyArn": arn, "VersionId": out.Text("Policy/DefaultVersionId")})
	}
	return err != nil || mayDeny(document(out.Text("PolicyVersion/Document")))
}

// guard attaches guardPolicy to a migrated user, group or role if copying its permissions failed with cause, and
// otherwise removes that policy. For a group, the caller must have checked that the migration created it. guard returns
// cause, unless that is errLostDeny.
func (m *migration) guard(ctx context.Context, entity string, key params, cause error) error {
	if interrupts(cause) {
		return cause
	}
	// The copy may have failed on a name conflict. Never lock out an entity that is not ours.
	if cause != nil && !errors.Is(cause, errLostDeny) && entity != "Group" {
		if out, err := m.to.iam.Call(ctx, "Get"+entity, key); !m.isCopy(out.At(entity)) {
			return cmp.Or(unlessAbsent(err), cause)
		}
	}
	if err := m.setGuard(ctx, entity, key, cause != nil); err != nil || cause == nil {
		return errors.Join(cause, err)
	}
	m.run.Skip("permissions", strings.ToLower(entity)+" "+key[entity+"Name"], errLostDeny.Error()+
		", so the inline policy "+guardPolicy+" denies everything; add what is missing, and delete that policy")
	if errors.Is(cause, errLostDeny) {
		return nil
	}
	return cause
}

func (m *migration) setGuard(ctx context.Context, entity string, key params, on bool) error {
	inline, err := m.to.iam.List(ctx, "List"+entity+"Policies", "PolicyNames", key)
	if err != nil || on == (find(inline, "", guardPolicy) != nil) {
		return unlessAbsent(err)
	}
	put, remove := m.iamChange(ctx, "Put"+entity+"Policy", key), m.iamChange(ctx, "Delete"+entity+"Policy", key)
	p := params{"PolicyName": guardPolicy}
	if !on {
		return remove(p)
	}
	p["PolicyDocument"] = `{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}`
	err = put(p)
	// If the guard exceeds the size limit for inline policies, delete others until it fits.
	for _, name := range texts(inline, "") {
		if queryclient.Code(err) == "LimitExceeded" && name != groupMark {
			m.run.Skip("inline policy", strings.ToLower(entity)+" "+key[entity+"Name"]+" "+name,
				"it leaves no space for "+guardPolicy)
			err = errors.Join(remove(params{"PolicyName": name}), put(p))
		}
	}
	return err
}

// shadowedRules returns the names of a network ACL's allow rules that are evaluated after a deny rule that failed to
// migrate. lost names the rules that failed.
func shadowedRules(rules entries, lost []string) (names []string) {
	number := func(p params) int { n, _ := strconv.Atoi(p["RuleNumber"]); return n }
	for name, rule := range rules {
		shadows := func(other string) bool {
			deny := rules[other]
			return deny["RuleAction"] != "allow" && deny["Egress"] == rule["Egress"] && number(deny) < number(rule) &&
				(deny["Ipv6CidrBlock"] == "") == (rule["Ipv6CidrBlock"] == "")
		}
		if rule["RuleAction"] == "allow" && !slices.Contains(lost, name) && slices.ContainsFunc(lost, shadows) {
			names = append(names, name)
		}
	}
	return names
}
