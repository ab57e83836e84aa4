package stack_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func simulate(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) { test(t, open(t)) })
}

// randomTemplate returns a template, and the things that it describes, with logical ids in uses.
func randomTemplate(random *rand.Rand, round int, failing bool) (string, map[string]thing) {
	body, want := fmt.Sprintf("Outputs: {Round: {Value: %d}}\nResources:\n", round), map[string]thing{}
	chosen := random.Perm(7)[:2+random.IntN(5)]
	victim := random.IntN(len(chosen))
	for i, n := range chosen {
		t := thing{logicalID: fmt.Sprint("R", n), fixed: fmt.Sprint(random.IntN(4) / 3),
			value: fmt.Sprint(random.IntN(2))}
		if failing && i == victim {
			*[]*string{&t.fixed, &t.value, &t.name}[random.IntN(3)] = "refused"
		}
		uses := `""`
		if i > 0 && random.IntN(3) > 0 {
			t.uses = fmt.Sprint("R", chosen[random.IntN(i)])
			uses = "!Ref " + t.uses
		}
		want[t.logicalID] = t
		body += fmt.Sprintf("  %s: {Type: Thing, Properties: {Name: %q, Fixed: %s, Value: %s, Uses: %s}}\n",
			t.logicalID, t.name, t.fixed, t.value, uses)
	}
	return body, want
}

// Random updates, of which a third fail, while the controller dies before and after calls.
func TestNothingLeaksOrIsMadeTwice(t *testing.T) {
	seed := testutil.Seed(t, 1)
	simulate(t, func(t *testing.T, f *fixture) {
		random, deaths := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
		f.things["foreign"] = thing{name: "refused", value: "was there before"}
		f.dies = func() bool { return deaths.IntN(25) == 0 }
		for round := range 300 {
			failing := random.IntN(3) == 0
			body, want := randomTemplate(random, round, failing)
			before := f.world()
			st := f.await(testutil.MustGet(f.begin("s", body, f.operation()))(t), "")
			now, got := f.world(), map[string]thing{}
			for id, made := range now {
				made.token, made.uses = "", now[made.uses].logicalID
				if id != "foreign" {
					got[made.logicalID] = made
				}
			}
			if failing != strings.HasSuffix(st.Status, "ROLLBACK_COMPLETE") ||
				!strings.HasSuffix(st.Status, "COMPLETE") ||
				failing && !maps.Equal(now, before) || !failing && (len(now) != len(want)+1 || !maps.Equal(got, want)) {
				t.Fatalf("%s turned %v\ninto %v by\n%s", body, before, now, f.events(st))
			}
			if st.Status == "ROLLBACK_COMPLETE" || round%10 == 9 {
				f.delete(st, stack.DeleteComplete)
				f.expect("was there before")
			}
		}
	})
}

func one(attributes, properties string) string {
	return "Resources: {A: {Type: Thing, " + attributes + " Properties: {" + properties + "}}}\n"
}

func TestPoliciesKeepResources(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.deploy("undone", one("DeletionPolicy: RetainExceptOnCreate,", "Value: refused"), "ROLLBACK_COMPLETE")
		f.expect()
		st := f.deploy("s", one("", "Fixed: 1, Value: a"), stack.CreateComplete)
		f.deploy("s", one("UpdateReplacePolicy: Retain,", "Fixed: 2, Value: b"), stack.UpdateComplete)
		testutil.Must(t, f.SetPolicy(t.Context(), st,
			`{"Statement":[{"Effect":"Allow","Action":"Update:Modify","Principal":"*","Resource":"*"}]}`))
		f.deploy("s", one("", "Fixed: 3, Value: c"), stack.UpdateRollbackComplete)
		f.deploy("s", "Resources: {B: {Type: Thing}}", stack.UpdateRollbackComplete)
		f.deploy("s", one("DeletionPolicy: Retain,", "Fixed: 2, Value: d"), stack.UpdateComplete)
		f.delete(st, stack.DeleteComplete)
		f.expect("a", "d")
	})
}

func TestFailedUpdatesReturnToTheLastStableState(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		st := f.deploy("s", one("", "Fixed: 1, Value: a"), stack.CreateComplete)
		before := f.world()
		for _, properties := range []string{"Fixed: 1, Value: refused", "Fixed: 2, Value: refused", "Fixed: refused"} {
			op := f.operation()
			op.OnFailure = stack.OnFailureDoNothing
			f.await(testutil.MustGet(f.begin("s", one("", properties), op))(t), stack.UpdateFailed)
		}
		f.deploy("s", one("", "Fixed: 3, Value: slow"), stack.UpdateInProgress)
		testutil.Must(t, f.RollBack(t.Context(), st, f.operation(), stack.UpdateInProgress))
		f.await(st, stack.UpdateRollbackComplete)
		if !maps.Equal(f.world(), before) {
			t.Errorf("the rollback has left %v, want %v", f.world(), before)
		}
		op := f.operation()
		op.OnFailure = stack.OnFailureDoNothing
		f.await(testutil.MustGet(f.begin("s", one("", "Fixed: 2, Value: refused"), op))(t), stack.UpdateFailed)
		f.deploy("s", one("", "Fixed: 1, Value: a"), stack.UpdateComplete)
		if !maps.Equal(f.world(), before) {
			t.Errorf("the old template has left %v, want %v", f.world(), before)
		}
	})
}

func TestRollbackOfAReplacementWhoseDeletionHasFailed(t *testing.T) {
	const body = "Resources: {A: {Type: Exclusive, Properties: {Value: late, Fixed: %d}}, B: {Type: Thing, " +
		"Properties: {Value: other, Uses: %s}}}"
	for uses, wantMade := range map[string]int{"nothing": 3, "!Ref A": 2} { // a deletion that began, and a refusal
		simulate(t, func(t *testing.T, f *fixture) {
			f.deploy("s", fmt.Sprintf(body, 1, uses), stack.CreateComplete)
			f.deploy("s", fmt.Sprintf(body, 2, uses), stack.UpdateRollbackComplete)
			f.expect("late", "other")
			if f.made != wantMade {
				t.Errorf("B uses %s: %d things were created, want %d", uses, f.made, wantMade)
			}
		})
	}
}

func TestExportsInUseStay(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		const export = "Outputs: {O: {Value: !Ref A, Export: {Name: x}}}"
		source := f.deploy("source", one("", "Fixed: 1, Value: a")+export, stack.CreateComplete)
		f.deploy("rival", one("", "Value: b")+export, "ROLLBACK_COMPLETE")
		f.deploy("user", one("", "Value: c, Uses: !ImportValue x"), stack.CreateComplete)
		f.deploy("source", one("", "Fixed: 2, Value: d")+export, stack.UpdateRollbackComplete)
		f.delete(source, stack.UpdateRollbackComplete)
		f.expect("a", "c")
		f.deploy("user", one("", "Value: c"), stack.UpdateComplete)
		f.delete(source, stack.DeleteComplete)
		f.expect("c")
	})
}

func TestEventsShowNoSecret(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		const parameter = "Parameters: {P: {Type: String, NoEcho: true, Default: hunter2}}"
		for written, secret := range map[string]string{
			"!Ref P": "hunter2", "{Fn::Base64: !Ref P}": "aHVudGVyMg==",
			`"{{resolve:secretsmanager:p}}"`: "resolved-secret",
		} {
			f.deploy("s", one("", "Value: "+written)+parameter, stack.CreateComplete)
			f.expect(secret)
			st := f.deploy("s", one("", "Fixed: refused, Value: "+written)+parameter, stack.UpdateRollbackComplete)
			if events := f.events(st); strings.Contains(events, secret) ||
				!strings.Contains(events, "cannot make ****") {
				t.Errorf("the events for %s are\n%s\nwant the failure without %s", written, events, secret)
			}
			f.delete(st, stack.DeleteComplete)
		}
	})
}

func TestOnlyTheLastDeletedStacksAreKept(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		var all []*stack.Stack
		for range 101 {
			all = append(all, f.delete(f.deploy("s", one("", ""), stack.CreateComplete), stack.DeleteComplete))
		}
		if first, second := f.events(all[0]), f.events(all[1]); first != "" || second == "" {
			t.Errorf("the two oldest stacks have the events %q and %q, want only the second's", first, second)
		}
	})
}

func TestReferenceToANameThatIsLookedUp(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.deploy("source", one("", "")+"Outputs: {O: {Value: Z, Export: {Name: e}}}", stack.CreateComplete)
		f.deploy("s", "Resources: {A: {Type: Thing}}", stack.CreateComplete)
		f.deploy("s", "Resources: {A: {Type: Thing, Metadata: {Ref: !ImportValue e}}, Z: {Type: Thing}}",
			stack.UpdateComplete)
	})
}

func TestOperationsOfAnAccountShareItsMemory(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		body := one("", "Value: slow") +
			fmt.Sprintf("Metadata: [&a [%s], %s]", strings.Repeat("x,", 1000), strings.Repeat("*a,", 340))
		var all []*stack.Stack
		for n := range 7 {
			all = append(all, f.deploy(fmt.Sprint("s", n), body, stack.CreateInProgress))
		}
		five := slices.Repeat([]string{"slow"}, 5)
		f.expect(five...)
		f.delete(all[6], stack.DeleteComplete) // while it waits
		f.delete(all[0], stack.DeleteComplete)
		f.expect(five...) // the sixth stack has started
	})
}
