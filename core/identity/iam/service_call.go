package iam

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ServiceCall is an action that a service performs in the background on a principal's behalf, such as a launch by an
// Auto Scaling group. The audit log records it as a call by that principal. A nil ServiceCall records nothing.
type ServiceCall struct {
	Principal Principal
	InvokedBy string // the service that acts: "autoscaling.amazonaws.com"
	Action    string // as policies name it: "ec2:RunInstances"
	Start     time.Time

	// Input and Output hold the API parameters; see awshttp.Input. They must have no secrets.
	Input, Output map[string]any
	Err           error

	observe func()
}

type serviceKey struct{}

type actingService struct {
	name    string
	observe func(context.Context, *ServiceCall)
}

// WithService returns the context for the background work of a service. observe gets each [ServiceCall] of that work.
// If observe is nil, there are no such calls.
func WithService(ctx context.Context, name string, observe func(context.Context, *ServiceCall)) context.Context {
	return context.WithValue(ctx, serviceKey{}, actingService{name, observe})
}

// BeginServiceCall starts a call, and records in the principal the other accounts that the call reaches. It returns nil
// unless ctx comes from [WithService]: work done during a request belongs to that request's audit record.
func BeginServiceCall(ctx context.Context, who *Principal, action string) *ServiceCall {
	by, _ := ctx.Value(serviceKey{}).(actingService)
	if by.observe == nil {
		return nil
	}
	controller.CountCall(ctx)
	service, _, _ := strings.Cut(action, ":")
	who.Owners = &Owners{Service: service}
	c := &ServiceCall{Principal: *who, InvokedBy: by.name, Action: action, Start: time.Now()}
	c.observe = func() { by.observe(ctx, c) }
	return c
}

// End records the call, unless it was interrupted, or has failed with an internal error without an effect.
func (c *ServiceCall) End(input, output map[string]any, err error) {
	_, classified := errors.AsType[*errs.E](err)
	// Successes, client errors and commits with an unknown outcome are recorded.
	if c == nil || err != nil && !errors.Is(err, kv.ErrUnknownOutcome) &&
		(!classified || errs.KindOf(err) == errs.Canceled || errs.OfServer(err)) {
		return
	}
	c.Input, c.Output, c.Err = input, output, err
	c.observe()
}
