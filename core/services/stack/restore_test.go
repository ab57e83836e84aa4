package stack_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// checkPolicy treats a value such as "aws:SourceVpc" as a policy with a Deny on that condition key.
func (f *fixture) checkPolicy(ctx context.Context, value string) error {
	if !f.checksPolicies.Load() || !strings.HasPrefix(value, "aws:") {
		return nil
	}
	doc, err := policy.Parse(fmt.Appendf(nil, `{"Statement":{"Effect":"Deny","Action":"*","Resource":"*",`+
		`"Condition":{"StringEquals":{%q:"x"}}}}`, value), policy.Identity)
	if err != nil {
		return err
	}
	if err := doc.CheckEnforceable(ctx); err != nil {
		return template.Invalid("%v", err)
	}
	return nil
}

func TestOnlyARollbackPutsBackAnUnenforceablePolicy(t *testing.T) {
	for _, kind := range []string{"Thing", "Exclusive"} { // the rollback updates the first, and recreates the second
		synctest.Test(t, func(t *testing.T) {
			body := func(key, other string) string {
				fixed := map[string]string{"Exclusive": key}[kind]
				return fmt.Sprintf(`Resources:
  Policy: {Type: %s, Properties: {Value: %q, Fixed: %q}}
  Other: {Type: Thing, DependsOn: Policy, Properties: {Value: %s}}`, kind, key, fixed, other)
			}
			f := open(t)
			f.deploy("s", body("aws:VpceOrgID", "x"), "CREATE_COMPLETE")
			f.checksPolicies.Store(true) // the upgrade
			st := f.deploy("s", body("aws:SourceVpc", "refused"), "UPDATE_ROLLBACK_COMPLETE")
			f.expect("aws:VpceOrgID", "x")
			if events := f.events(st); !strings.Contains(events, "does not support aws:VpceOrgID") {
				t.Errorf("got no warning in the events:\n%s", events)
			}
			f.deploy("s", body("aws:VpceAccount", "x"), "UPDATE_ROLLBACK_COMPLETE")
			f.deploy("s", body("aws:SourceVpc", "x"), "UPDATE_COMPLETE")
			f.deploy("s", body("aws:VpceOrgID", "x"), "UPDATE_ROLLBACK_COMPLETE")
			f.expect("aws:SourceVpc", "x")
		})
	}
}
