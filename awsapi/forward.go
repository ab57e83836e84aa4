package awsapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

// Forwarder performs actions of a service in the paired region, for callers of a shared account. That region authorizes
// and audits each action like a request of its own. In is the input of awshttp.Invoker.
type Forwarder[In any] struct {
	regions *region.Service
	call    region.Endpoint[forwarded[In], forwardedResult]
}

type forwarded[In any] struct {
	Author iam.Author
	Action string
	Input  In
}

type forwardedResult struct{ Output json.RawMessage }

// NewForwarder returns a Forwarder, and serves the peer's calls for which accepts is true.
func NewForwarder[In any](env Environment, service string, accepts func(account, action string) bool) Forwarder[In] {
	f := Forwarder[In]{regions: env.Regions}
	f.call.Name = service + "/forward"
	f.call.Handle(env.Regions, func(
		ctx context.Context, account string, in *forwarded[In], _ io.Reader,
	) (*forwardedResult, io.ReadCloser, error) {
		if !accepts(account, in.Action) {
			return nil, nil, errs.New(errs.Denied, iam.AccessDenied,
				"%s does not accept this action from the paired region.", env.Region)
		}
		who, err := env.Regions.Caller(ctx, account, in.Author)
		if err != nil {
			return nil, nil, err
		}
		caller := awshttp.Caller{Who: who, Keys: who.ContextKeys.Conditions(), UserAgent: "aureole paired region"}
		if service == "iam" { // a global service
			caller.Keys["aws:requestedregion"] = in.Author.Keys["aws:requestedregion"]
		}
		out, err := env.Router.Invoke(ctx, caller, service, in.Action, in.Input)
		if failure, ok := errors.AsType[*awshttp.Failure](err); ok {
			kinds := map[int]errs.Kind{400: errs.Invalid, 403: errs.Denied, 404: errs.NotFound, 409: errs.Conflict}
			return nil, nil, errs.New(cmp.Or(kinds[failure.Status], errs.Unavailable), errs.Reason(failure.Code),
				"%s", failure.Message)
		} else if err != nil {
			return nil, nil, err
		}
		text, err := json.Marshal(out)
		return &forwardedResult{text}, nil, err
	})
	return f
}

// Forward performs an action in the paired region, and decodes its result into out.
func (f Forwarder[In]) Forward(ctx context.Context, by iam.Author, action string, in In, out any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	result, err := f.call.Call(ctx, f.regions, by.Principal.AccountID, &forwarded[In]{by, action, in}, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(result.Output, out)
}
