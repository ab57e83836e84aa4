package provider

import (
	"context"
	"errors"
	"testing"

	"github.com/aureole-cloud/aureole/awsapi"
	kms "github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// oneKey is a KMS with a single key.
type oneKey struct {
	awshttp.Service
	state string
}

func (*oneKey) Route() awshttp.Route { return awshttp.Route{SigningName: "kms"} }

func (k *oneKey) Invoke(_ context.Context, _ awshttp.Caller, action string, _ any) (any, error) {
	states := map[string]string{
		"EnableKey": "Enabled", "DisableKey": "Disabled", "ScheduleKeyDeletion": "PendingDeletion",
	}
	if state, ok := states[action]; ok {
		k.state = state
	}
	key := &kms.KeyMetadata{KeyState: new(k.state), Enabled: new(k.state == "Enabled")}
	return &kms.DescribeKeyResponse{KeyMetadata: key}, nil
}

// An earlier version has stored "Enabled: no" as a text, and has left the key enabled.
func TestStoredTextInABooleanPropertyStopsNothing(t *testing.T) {
	key := &oneKey{state: "Enabled"}
	router := testutil.MustGet(awshttp.NewRouter(awshttp.Config{Region: "us-east-1"}, nil, nil))(t)
	testutil.Must(t, router.Add(key, nil))
	kind := New(awsapi.Environment{Router: router}, nil).Type("AWS::KMS::Key")
	state := stack.State{ID: "key", Memo: map[string]string{}, Attributes: object{}}
	for _, c := range []struct {
		name     string
		step     stack.Step
		from, to any
		want     string
	}{
		{"unrelated update", kind.Apply, "no", "no", "Enabled"},
		{"correction", kind.Apply, "no", false, "Disabled"},
		{"rollback", kind.Apply, false, "no", "Enabled"},
		{"deletion", kind.Delete, "no", "no", "PendingDeletion"},
	} {
		request := &stack.Request{
			State: state, Stack: new(stack.Stack), StepID: c.name, RollingBack: c.name == "rollback",
			Who:      iam.Principal{ContextKeys: iam.RequestKeys{}},
			Previous: &stack.Spec{Properties: object{"Enabled": c.from}},
			Spec:     stack.Spec{Properties: object{"Enabled": c.to}},
		}
		err := c.step(t.Context(), request)
		if errors.Is(err, stack.ErrPending) { // for the commit of a checkpoint
			err = c.step(t.Context(), request)
		}
		if err != nil || key.state != c.want {
			t.Errorf("the %s returned %v and left the key %s, want %s", c.name, err, key.state, c.want)
		}
	}
}
