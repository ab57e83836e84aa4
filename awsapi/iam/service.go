// Package iam implements the IAM actions. An action is a typed function in the file of its resource and a row in
// actions.go. The function is called only if the parameters conform to the API model and the caller's policies allow
// the action. Requests see and change only the account of their caller; core/identity/iam carries them out.
package iam

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

type server struct {
	iam    *iam.Service
	region string
}

// Service returns IAM.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: iam.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &server{iam: env.IAM, region: env.Region}
	home := newHomeRegion(env)
	actions, extensions := s.actions(), s.eucalyptusActions()
	maps.Copy(actions, extensions)
	names := slices.AppendSeq(slices.Clone(model.Actions()), maps.Keys(extensions))
	slices.Sort(names)
	run := func(ctx context.Context, r *queryserver.Request) (queryserver.Result, error) {
		a, ok := actions[r.Action]
		if !ok {
			return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not supported by this server.", r.Action)
		}
		if r.Who.Temporary() && r.Who.RoleName == "" && !r.Who.SignedIn() && !r.Who.MFAPresent() {
			// As in AWS, the sessions that STS gives to users cannot use IAM without MFA.
			return nil, errs.New(errs.Denied, "InvalidClientTokenId",
				"The security token included in the request is invalid")
		}
		return a(ctx, &call{
			Request: r, iam: s.iam, region: s.region, remoteAdmin: env.RemoteAdmin, delegation: env.Delegation,
			home: home,
		})
	}
	return queryserver.New(env.Config, queryserver.Service{
		Name: "IAM", Version: "2010-05-08", Actions: names, HideValues: true, Run: run,
		Tagging: awshttp.Tagging{Service: "iam", Action: tagAction},
		Paths:   []string{eucalyptusPath},
	})
}

// call is a request to an action.
type call struct {
	*queryserver.Request
	iam        *iam.Service
	target     iam.Holder  // the action's target entity
	entity     iam.Entity  // the target entity as read during authorization
	authorized iam.Request // the request that was authorized
	readErr    error       // a metadata store read error, which fails the call

	home        *homeRegion
	region      string
	remoteAdmin bool // see awshttp.Config
	delegation  bool // see awshttp.Config
}

type action = func(context.Context, *call) (queryserver.Result, error)

// handle returns an action that policies must allow on the given resource. Like awshttp.NewAction, it is not inlined.
//
//go:noinline
func handle[In query.Decodable, Out queryserver.Result](
	h func(context.Context, *call, In) (Out, error), on resource,
) action {
	return queryserver.Handler(on.admit,
		func(ctx context.Context, c *call, in In) (Out, error) {
			// Service-linked roles belong to one region.
			if forwardable(c.Action) && !c.home.regions.IsHome(c.Account()) &&
				!strings.Contains(c.entity.ARN, ":role/aws-service-role/") {
				var out Out
				err := c.home.perform(ctx, c, &out)
				return out, err
			}
			out, err := h(iam.WithAuthorized(ctx, c.entity), c, in)
			return out, cmp.Or(c.readErr, err)
		})
}

// recordLookupError records the error of a lookup whose entity may be absent. If the metadata store could not be read,
// the call fails whatever its handler returns.
func (c *call) recordLookupError(err error) {
	if errors.Is(err, iam.ErrUnreadable) {
		c.readErr = err
	}
}

// noResult is the result type of actions that have no result. Their handlers return nil.
type noResult struct{ queryserver.Result }

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, iam.ValidationError, format, args...)
}

func invalidInput(format string, args ...any) error {
	return errs.New(errs.Invalid, iam.InvalidInput, format, args...)
}

// val returns what p points to, or the zero value.
func val[T any](p *T) T { return *cmp.Or(p, new(T)) }
