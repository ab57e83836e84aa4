package stack_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// thing is a resource of the type Thing. Its properties Name and Fixed need a replacement, Value and Uses do not. The
// values "refused" fail, and the Value "slow" waits for a signal. The deletion of the Value "late" succeeds, but
// reports a timeout. The type Exclusive is a Thing whose replacement begins with the deletion.
type thing struct{ token, logicalID, name, fixed, value, uses string }

// fixture is a service with a cloud of things.
type fixture struct {
	*stack.Service
	t   *testing.T
	who iam.Principal

	checksPolicies atomic.Bool

	mu     sync.Mutex
	things map[string]thing
	made   int
	dies   func() bool // asked before and after each call
	kill   func()
}

func open(t *testing.T) *fixture {
	store := localtest.Open(t, vfs.NewMem())
	sealer := testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t)
	people := testutil.MustGet(iam.Open(t.Context(), iam.Config{Store: store, Sealer: sealer}))(t)
	_, root := people.Root()
	f := &fixture{t: t, who: root.Principal, things: map[string]thing{}, dies: func() bool { return false }}
	f.Service = &stack.Service{Region: "r", Tables: table.Store{KV: store}, IAM: people, Cloud: f}
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			life, kill := context.WithCancel(t.Context())
			f.kill = kill
			f.Run(life, slog.New(slog.DiscardHandler), nil)
		}
	})
	t.Cleanup(func() { running.Wait(); people.Close() })
	return f
}

func (f *fixture) Publish(context.Context, iam.Principal, string, string, string) error { return nil }

func (f *fixture) Lookup(_ context.Context, _ iam.Principal, function string, args ...string) (any, error) {
	if function == "alarm" {
		return args[0], nil
	}
	return "resolved-secret", nil
}

func (f *fixture) Type(name string) *stack.Type {
	if name != "Thing" && name != "Exclusive" {
		return nil
	}
	return &stack.Type{
		Replaces: func(property string, _, _ *stack.Spec) bool { return property == "Name" || property == "Fixed" },
		Prepare:  f.step(f.prepare), Create: f.step(f.create), Find: f.step(f.find),
		Apply: func(ctx context.Context, r *stack.Request) error {
			if err := f.checkPolicy(ctx, template.Text(r.Properties["Value"])); err != nil {
				return err
			}
			return f.step(f.apply)(ctx, r)
		},
		Delete: f.step(f.remove), NameProperty: "Name", DeleteFirst: name == "Exclusive",
	}
}

func (f *fixture) step(do func(*stack.Request, thing) error) stack.Step {
	return func(ctx context.Context, r *stack.Request) (err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		text := func(name string) string { return template.Text(r.Properties[name]) }
		if ctx.Err() == nil && !f.dies() {
			err = do(r, thing{r.Token, r.LogicalID, text("Name"), text("Fixed"), text("Value"), text("Uses")})
			if !f.dies() {
				return err
			}
		}
		f.kill()
		return context.Canceled
	}
}

func (f *fixture) find(r *stack.Request, want thing) error {
	for id, t := range f.things {
		if t.token == want.token || t.name != "" && t.name == want.name {
			r.ID = id
		}
	}
	return nil
}

func (f *fixture) prepare(r *stack.Request, want thing) error {
	_ = f.find(r, want)
	if r.ID != "" {
		return errs.New(errs.Exists, "", "%s already exists", want.name)
	}
	return nil
}

func (f *fixture) create(r *stack.Request, want thing) error {
	if want.fixed == "refused" {
		return template.Invalid("cannot make %s", want.value)
	}
	f.made++
	r.ID = fmt.Sprintf("id-%05d", f.made)
	f.things[r.ID] = want
	return nil
}

func (f *fixture) apply(r *stack.Request, want thing) error {
	t := f.things[r.ID]
	t.value, t.uses = want.value, want.uses
	f.things[r.ID] = t
	if want.value == "refused" {
		return template.Invalid("half applied")
	}
	if signals, _ := f.Signals(f.t.Context(), r.Stack, r.Token); want.value == "slow" && len(signals) == 0 {
		return stack.ErrPending
	}
	return nil
}

func (f *fixture) remove(r *stack.Request, _ thing) error {
	for _, t := range f.things {
		if strings.Contains(t.uses, r.ID) {
			return template.Invalid("in use by %s", t.logicalID)
		}
	}
	late := f.things[r.ID].value == "late"
	delete(f.things, r.ID)
	r.Deleting = true
	if late {
		return template.Invalid("timed out")
	}
	return nil
}

func (f *fixture) world() map[string]thing {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.things)
}

func (f *fixture) operation() stack.Operation {
	return stack.Operation{ID: uuid.NewString(), Author: f.who.Author()}
}

// begin creates or updates a stack.
func (f *fixture) begin(name, body string, op stack.Operation) (*stack.Stack, error) {
	ctx := f.t.Context()
	st := testutil.MustGet(f.Find(ctx, f.who.AccountID, name))(f.t)
	if st == nil {
		st = f.NewStack(f.who.AccountID, name)
	}
	v, err := f.Compile(ctx, f.who, st, stack.Input{Body: stack.Body{Original: body}})
	if err != nil {
		return st, err
	} else if st.Status == "" {
		return st, f.Create(ctx, st, v, op)
	}
	return st, f.Update(ctx, f.who, st, v, op, "")
}

func (f *fixture) deploy(name, body, want string) *stack.Stack {
	f.t.Helper()
	return f.await(testutil.MustGet(f.begin(name, body, f.operation()))(f.t), want)
}

func (f *fixture) delete(st *stack.Stack, want string) *stack.Stack {
	f.t.Helper()
	testutil.Must(f.t, f.Delete(f.t.Context(), f.await(st, ""), f.operation()))
	return f.await(st, want)
}

// await returns the stack after a simulated minute, and fails unless it has a status or want is empty.
func (f *fixture) await(st *stack.Stack, want string) *stack.Stack {
	f.t.Helper()
	time.Sleep(time.Minute)
	st = testutil.MustGet(f.Get(f.t.Context(), st.Account, st.ID))(f.t)
	if want != "" && st.Status != want {
		f.t.Fatalf("the stack is %s, want %s; its last events:\n%s", st.Status, want, f.events(st))
	}
	return st
}

func (f *fixture) events(st *stack.Stack) string {
	var lines []string
	testutil.Must(f.t, f.Events(f.t.Context(), st, "", func(e *stack.Event, _ string) bool {
		lines = slices.Insert(lines, 0, fmt.Sprintln(e.LogicalID, e.Status, e.PhysicalID, e.Reason, e.Properties))
		return len(lines) < 50
	}))
	return strings.Join(lines, "")
}

// expect fails unless the things have exactly some values, given in ascending order.
func (f *fixture) expect(values ...string) {
	f.t.Helper()
	var got []string
	for _, t := range f.world() {
		got = append(got, t.value)
	}
	slices.Sort(got)
	if !slices.Equal(got, values) {
		f.t.Fatalf("the things have the values %q, want %q", got, values)
	}
}

func (f *fixture) CheckPolicies(string, *stack.Spec) []template.Problem { return nil }
