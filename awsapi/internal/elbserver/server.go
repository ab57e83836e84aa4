// Package elbserver holds the code common to the ELB and ELBv2 APIs, which share a signing name and their IAM actions,
// resources and condition keys.
//
// Each call is authorized and executed in a single core/services/balancer transaction, so IAM conditions see the
// resources' tags as of the commit, and a failed call changes nothing. The package depends on neither API model.
package elbserver

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// HostedZone is the ID of the hosted zone of all load balancers. No service of this server reads it.
const HostedZone = "Z00000000AUREOLE"

// API describes one of the two APIs.
type API struct {
	Version string
	Paths   []string // see awshttp.Route
	Names   []string // names of all actions of the model, sorted
	Actions map[string]Action
	// TagAction is the Action of an awshttp.Tagging.
	TagAction func(awshttp.TagChange) (string, any)
}

// Call is a request with its transaction.
type Call struct {
	*queryserver.Request
	*balancer.Tx
	// Resource is the resource that the parameter LoadBalancerArn, ListenerArn, RuleArn, TargetGroupArn or
	// LoadBalancerName names. It is the zero value if the request has none of them, and for CreateLoadBalancer.
	Resource balancer.Resource
	Preset   preset.Values
	// AfterCommit, if the action sets it, completes the result.
	AfterCommit func()
	// ReadFile is [balancer.Service.ReadFile] for the caller.
	ReadFile func(f balancer.File, missing errs.Reason) ([]byte, error)

	reads     bool // the action changes nothing
	gone      bool // the resource to delete does not exist
	balancers *balancer.Service
}

// Action is an action of one of the two APIs. [Do] and [Describe] make an Action.
type Action = awshttp.Action[*Call]

// New returns the server of an API.
func New(cfg awshttp.Config, balancers *balancer.Service, api API) (*queryserver.Server, error) {
	run := func(ctx context.Context, r *queryserver.Request) (queryserver.Result, error) {
		action := api.Actions[r.Action]
		if action == nil {
			return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not supported by this server.", r.Action)
		}
		if err := r.Translate(dropEmpty); err != nil {
			return nil, err
		}
		return queryserver.ResultOf(action(ctx, &Call{Request: r, Preset: preset.Of(ctx), balancers: balancers}))
	}
	return queryserver.New(cfg, queryserver.Service{
		Name: "ElasticLoadBalancing", Version: api.Version, Paths: api.Paths, Actions: api.Names, Run: run,
		Namespace: "http://elasticloadbalancing.amazonaws.com/doc/" + api.Version + "/", BadRequest: true,
		Tagging: awshttp.Tagging{Service: "elasticloadbalancing", Action: api.TagAction},
	})
}

// dropEmpty removes empty top-level parameters. Terraform sends some instead of omitting them.
func dropEmpty(name, value string) (string, string) {
	// An empty PolicyNames is meaningful: it removes all policies.
	if value == "" && !strings.Contains(name, ".") && name != "PolicyNames" {
		return "", ""
	}
	return name, value
}

// Do builds an action with [awshttp.NewAction]. find loads the resources and declares the required permissions, and f
// fills in the response.
//
//go:noinline
func Do[In query.Decodable, Out queryserver.Result](find func(*Call, In) error, f func(*Call, In, Out) error) Action {
	return awshttp.NewAction(func(_ context.Context, c *Call, in In) (*Call, error) { return c, find(c, in) },
		func(_ context.Context, c *Call, in In) (Out, error) {
			out := awshttp.NewStruct[Out]()
			if c.gone {
				return out, nil
			}
			return out, f(c, in, out)
		})
}

// Describe is like Do for an action that only reads. As in AWS, such an action has no resource-level permissions.
//
//go:noinline
func Describe[In query.Decodable, Out queryserver.Result](f func(*Call, In, Out) error) Action {
	action := Do(func(c *Call, _ In) error {
		c.Require(iam.Request{Context: c.RequestKeys()})
		_, err := c.FindNamed()
		return err
	}, f)
	return func(ctx context.Context, c *Call) (any, error) {
		c.reads = true
		return action(ctx, c)
	}
}

// Within implements awshttp.Call.
func (c *Call) Within(ctx context.Context, attempt func() error) error {
	c.ReadFile = func(f balancer.File, missing errs.Reason) ([]byte, error) {
		return c.balancers.ReadFile(ctx, c.Who, f, missing)
	}
	transact := c.balancers.Update
	if c.reads {
		transact = c.balancers.View
	} else if err := c.balancers.EnsureDefaultVPC(ctx, c.Account()); err != nil {
		return err
	}
	err := transact(ctx, c.Account(), func(tx *balancer.Tx) error {
		// A conflict reruns the transaction, so reset the previous attempt's state.
		c.Tx, c.Resource, c.AfterCommit, c.gone = tx, balancer.Resource{}, nil, false
		return attempt()
	})
	if err == nil && c.AfterCommit != nil {
		c.AfterCommit()
	}
	return err
}

// TagNew gives a new resource the request's tags, and any tags preset by an internal caller such as CloudFormation.
func (c *Call) TagNew(t *balancer.Tags) error {
	*t = c.Preset.Tags
	return t.Add(c.RequestTags())
}
