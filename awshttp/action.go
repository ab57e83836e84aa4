package awshttp

import (
	"context"
	"errors"
	"reflect"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Action decodes a request, authorizes it and performs it. C is the request of a protocol or a service.
//
// # The problem
//
// If each handler authorized its own request, one could forget to. Middleware that authorizes from the raw parameters
// does not know the defaults that a handler applies, so policies would see a different request from the one that runs.
//
// # Example
//
// CreateLoadBalancer without security groups gives the load balancer the default group of its VPC. The action is
//
//	"CreateLoadBalancer": elbserver.Do(findNewBalancer, createLoadBalancer),
//
// findNewBalancer applies that default, and requires the permission for the new load balancer with the group as a
// condition key. A Deny for the default group therefore matches. createLoadBalancer runs only if IAM has allowed all
// that was required, and gets the same group. Both functions run in one transaction: if the VPC changes meanwhile, both
// run again.
type Action[C Call] func(context.Context, C) (any, error)

// Call is an authenticated request. It embeds [Needs].
type Call interface {
	// DecodeInput sets the structure that in points to, and checks it against the API model.
	DecodeInput(in any) error
	// Within calls attempt, in the call's transaction if it has one. It may call attempt again after a conflict.
	Within(ctx context.Context, attempt func() error) error
	// Authorize returns the service's error unless IAM allows a request. An empty action means that of the call, and
	// an empty resource "*".
	Authorize(context.Context, iam.Request) error

	needs() *Needs
}

// Needs collects the permissions that a call needs.
type Needs struct {
	required []need
	none     bool
}

type need struct {
	request iam.Request
	denied  func(cause error) error
}

//lint:ignore U1000 The calls of other packages implement Call by this method.
func (n *Needs) needs() *Needs { return n }

// Require adds a permission. The zero request is the call's own action on the resource "*".
func (n *Needs) Require(q iam.Request) { n.RequireOr(q, nil) }

// RequireOr is like Require. If the permission is denied, the call fails with the result of denied, unless
// that is nil.
func (n *Needs) RequireOr(q iam.Request, denied func(cause error) error) {
	n.required = append(n.required, need{q, denied})
}

// RequireNothing signals that no policy decides the call.
func (n *Needs) RequireNothing() { n.none = true }

var errNothingRequired = errors.New("awshttp: the action has required no permission")

// NewAction builds an Action from two functions. In must be a pointer to a structure.
//
// find applies the defaults, looks up the resources, and requires the permissions (see [Needs]). It changes nothing.
// Its error is returned only if the permissions required so far are granted, so that an unauthorized caller cannot
// learn which resources exist. If find succeeds without requiring a permission or calling [Needs.RequireNothing], the
// action fails, so a forgotten check cannot leave it open to everyone.
//
// perform receives the result of find.
//
// NewAction is not inlined, because a copy for each action would slow the build down.
//
//go:noinline
func NewAction[C Call, In, Found, Out any](
	find func(context.Context, C, In) (Found, error), perform func(context.Context, Found, In) (Out, error),
) Action[C] {
	return func(ctx context.Context, call C) (out any, _ error) {
		in := NewStruct[In]()
		if err := call.DecodeInput(in); err != nil {
			return nil, err
		}
		err := call.Within(ctx, func() error {
			*call.needs() = Needs{}
			found, err := find(ctx, call, in)
			if err := authorize(ctx, call, err); err != nil {
				return err
			}
			out, err = perform(ctx, found, in)
			return err
		})
		return out, err
	}
}

// authorize returns the first denial among a call's required permissions, or else findErr.
func authorize(ctx context.Context, call Call, findErr error) error {
	needs := call.needs()
	for _, n := range needs.required {
		err := call.Authorize(ctx, n.request)
		if n.denied != nil && errs.KindOf(err) == errs.Denied {
			err = n.denied(err)
		}
		if err != nil {
			return err
		}
	}
	if findErr == nil && len(needs.required) == 0 && !needs.none {
		return errNothingRequired
	}
	return findErr
}

// NewStruct returns a pointer to a new structure. P must be a pointer type.
//
// The functions that turn handlers into actions have pointers as their type arguments. So Go compiles each function
// once, and not for each of a thousand actions.
func NewStruct[P any]() P { return reflect.New(reflect.TypeFor[P]().Elem()).Interface().(P) }

// Text returns a member of an input whose type is string or *string, for finders that serve several actions.
func Text(in any, member string) string {
	v := reflect.Indirect(reflect.ValueOf(in).Elem().FieldByName(member))
	if !v.IsValid() {
		return ""
	}
	return v.String()
}
