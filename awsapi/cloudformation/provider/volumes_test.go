package provider

import (
	"context"
	"errors"
	"testing"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// slowGuest is an EC2 whose only volume never ends its detachment.
type slowGuest struct {
	awshttp.Service
	attachment  map[string]string
	detachments int
}

func (*slowGuest) Route() awshttp.Route { return awshttp.Route{SigningName: "ec2"} }

func (g *slowGuest) Invoke(_ context.Context, _ awshttp.Caller, action string, _ any) (any, error) {
	if action == "DetachVolume" {
		g.attachment["State"] = "detaching"
		g.detachments++
	}
	type volume struct{ Attachments []map[string]string }
	return &struct{ Volumes []volume }{[]volume{{[]map[string]string{g.attachment}}}}, nil
}

func TestRestartedControllerAwaitsADetachment(t *testing.T) {
	guest := &slowGuest{attachment: map[string]string{"InstanceId": "i-1", "State": "attached"}}
	router := testutil.MustGet(awshttp.NewRouter(awshttp.Config{Region: "us-east-1"}, nil, nil))(t)
	testutil.Must(t, router.Add(guest, nil))
	kind := New(awsapi.Environment{Router: router}, nil).Type("AWS::EC2::VolumeAttachment")
	for restarts := range 3 {
		request := &stack.Request{
			State: stack.State{ID: "vol-1|i-1", Memo: map[string]string{}}, Stack: new(stack.Stack), StepID: "step",
			Who: iam.Principal{ContextKeys: iam.RequestKeys{}},
		}
		err := kind.Delete(t.Context(), request)
		if !errors.Is(err, stack.ErrPending) || guest.detachments != 1 || !request.Deleting {
			t.Errorf("after %d restarts: %v, %d calls of DetachVolume, deleting: %t; want a wait, 1 and true",
				restarts, err, guest.detachments, request.Deleting)
		}
	}
}
