package model

import (
	"fmt"
	"net/url"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

func policy(effect, action string) string {
	return url.QueryEscape(fmt.Sprintf(`{"Statement":{"Effect":%q,"Action":%q,"Resource":"*"}}`, effect, action))
}

// denialCodes are the errors for an access key that may not list buckets.
func denialCodes() []string {
	return []string{"AccessDenied", "InvalidAccessKeyId", "AllAccessDisabled"}
}

func (a *actor) hasAccess() bool { return a.must(s3("GET", "/", nil), denialCodes()...).ok() }

// wantNoAccessAnywhere asks all nodes at once. A node that is cut off may fail, but must not use outdated permissions.
func (a *actor) wantNoAccessAnywhere() {
	var checks []func()
	for _, n := range a.nodes() {
		checks = append(checks, func() {
			if a.at(n).try(s3("GET", "/", nil), denialCodes()...).ok() {
				a.violated(accessRevoked, "%s still accepts the key %s", n.Name, a.account.AccessKey)
			}
		})
	}
	a.together(checks...)
}

// access models IAM users. One has access, which is then revoked in one of several ways.
type access struct {
	*actor
	user    string
	key     cloudtest.Account
	revoked []cloudtest.Account
}

func (tenantFeatures) Access(a *actor) workload {
	m := &access{actor: a}
	m.grant()
	return workload{
		operations: []func(){
			func() { m.revoke("DeleteAccessKey", "AccessKeyId="+m.key.AccessKey) },
			func() { m.revoke("UpdateAccessKey", "Status=Inactive&AccessKeyId="+m.key.AccessKey) },
			func() { m.revoke("DeleteUserPolicy", "PolicyName=allow") },
			func() { m.revoke("PutUserPolicy", "PolicyName=deny&PolicyDocument="+policy("Deny", "*")) },
		},
		verify: m.verify,
	}
}

func (m *access) call(action, params string) tenant.Call {
	return tenant.Query("iam", action, "UserName=%s&%s", m.user, params)
}

// grant starts over with a new user after any unknown outcome, because a delayed grant could undo the revocation.
func (m *access) grant() {
	m.eventually(workSucceeds, func() error {
		m.user = m.unique()
		var r reply
		for _, call := range []tenant.Call{
			m.call("CreateUser", ""),
			m.call("PutUserPolicy", "PolicyName=allow&PolicyDocument="+policy("Allow", "s3:ListAllMyBuckets")),
			m.call("CreateAccessKey", ""),
		} {
			if r = m.try(call); r.unknown() {
				return fmt.Errorf("%s fails", call.Name)
			}
		}
		m.key = cloudtest.Account{AccessKey: r.Text("AccessKeyId"), SecretKey: r.Text("SecretAccessKey")}
		return nil
	})
	if !m.as(m.key).hasAccess() {
		m.violated(dataStays, "the new user %s has no access", m.user)
	}
}

func (m *access) revoke(action, params string) {
	key := m.key
	m.must(m.call(action, params), "NoSuchEntity")
	m.as(key).wantNoAccessAnywhere()
	m.establish(func(a *actor) {
		if a.as(key).hasAccess() {
			a.violated(accessRevoked, "the key %s works again after %s", key.AccessKey, action)
		}
	})
	m.revoked = append(m.revoked, key)
	m.grant()
}

// verify checks the secondary region. Once that knows the newest user, it must know all earlier revocations.
func (m *access) verify() {
	if m.account != m.shared {
		return
	}
	secondary := m.at(m.secondary)
	m.eventually(workSucceeds, func() error {
		if !secondary.as(m.key).hasAccess() {
			return fmt.Errorf("the user %s is not replicated", m.user)
		}
		return nil
	})
	for _, key := range m.revoked {
		if secondary.as(key).hasAccess() {
			m.violated(accessRevoked, "the secondary region still accepts the key %s", key.AccessKey)
		}
	}
}
