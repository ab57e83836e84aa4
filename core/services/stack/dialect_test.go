package stack_test

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestStackOfADevelopmentBuildKeepsItsReadingOfYesAndNo(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		const body = `
Parameters: {Keep: {Type: String, Default: "yes", NoEcho: yes}}
Conditions: {Kept: !Equals [!Ref Keep, yes]}
Resources: {A: {Type: Thing, Condition: Kept, Properties: {Name: on, Value: VALUE}}}`
		quoted := strings.NewReplacer(" yes", ` "yes"`, " on,", ` "on",`).Replace(body)
		st := f.NewStack(f.who.AccountID, "s")
		old := &stack.Version{ // without a dialect, and with a visible parameter
			Body: stack.Body{Original: body}, Parameters: map[string]stack.Argument{"Keep": {Value: "yes"}},
		}
		testutil.Must(t, f.Create(t.Context(), st, old, f.operation()))
		st = f.await(st, stack.CreateComplete)
		if !testutil.MustGet(f.Version(t.Context(), st, ""))(t).Parameters["Keep"].NoEcho {
			t.Error("the stored parameter with NoEcho: yes is still shown")
		}
		for _, step := range []struct{ body, written, want string }{
			{body, "no", "no"}, {body, "off", "off"}, {quoted, "x", "x"}, {body, "no", "no"},
		} {
			f.deploy("s", strings.Replace(step.body, "VALUE", step.written, 1), stack.UpdateComplete)
			f.expect(step.want)
		}
		if f.made != 1 {
			t.Errorf("%d resources were created, want no replacement", f.made)
		}
	})
}
