// Package elbserver holds what the two APIs of Elastic Load Balancing share: they have one signing name, and the same
// names of actions, resources and conditions in policies.
//
// A call is one transaction of core/services/balancer, in which it is also authorized. So policies see the tags that
// the resources have at the commit, and a call that fails changes nothing. The package knows neither API model.
package elbserver

import (
	"context"
	"reflect"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// HostedZone is the ID of the hosted zone of all load balancers. No service of this server reads it.
const HostedZone = "Z00000000AUREOLE"

// API describes one of the two APIs.
type API struct {
	Version string
	Paths   []string // see awshttp.Route
	Names   []string // of all actions of the model, sorted
	Actions map[string]Action
}

// Call is an authorized request with its transaction.
type Call struct {
	*queryserver.Request
	*balancer.Tx
	// Resource is what the parameter LoadBalancerArn, ListenerArn, RuleArn, TargetGroupArn or LoadBalancerName names.
	// It is the zero value if the request has none of them, and for CreateLoadBalancer.
	Resource balancer.Resource
	// AfterCommit, if the action sets it, completes the result.
	AfterCommit func()

	cfg       *awshttp.Config
	balancers *balancer.Service
}

// Action decodes and performs a request. [Do] makes an Action.
type Action func(context.Context, *Call) (queryserver.Result, error)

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
		return action(ctx, &Call{Request: r, cfg: &cfg, balancers: balancers})
	}
	return queryserver.New(cfg, queryserver.Service{
		Name: "ElasticLoadBalancing", Version: api.Version, Paths: api.Paths, Actions: api.Names, Run: run,
		Namespace: "http://elasticloadbalancing.amazonaws.com/doc/" + api.Version + "/", BadRequest: true,
	})
}

// dropEmpty removes the request's own members if they are empty. Terraform sends some in place of absent ones.
func dropEmpty(name, value string) (string, string) {
	if value == "" && !strings.Contains(name, ".") && name != "PolicyNames" {
		return "", ""
	}
	return name, value
}

// Do makes an Action of a function that fills the result. After a conflict with another call, f is called again with a
// new transaction, so it must not change its input.
//
//go:noinline
func Do[In query.Decodable, Out queryserver.Result](f func(*Call, In, Out) error) Action {
	return func(ctx context.Context, c *Call) (queryserver.Result, error) {
		in, out := awshttp.NewStruct[In](), awshttp.NewStruct[Out]()
		if err := c.Decode(in.DecodeQuery); err != nil {
			return nil, err
		}
		return out, c.perform(ctx, func() error {
			reflect.ValueOf(out).Elem().SetZero()
			return f(c, in, out)
		})
	}
}

func (c *Call) reads() bool { return strings.HasPrefix(c.Action, "Describe") }

func (c *Call) perform(ctx context.Context, f func() error) error {
	transact := c.balancers.Update
	if c.reads() {
		transact = c.balancers.View
	} else if err := c.balancers.EnsureDefaultVPC(ctx, c.Account()); err != nil {
		return err
	}
	err := transact(ctx, c.Account(), func(tx *balancer.Tx) error {
		c.Tx, c.AfterCommit = tx, nil
		missing, err := c.authorize(ctx)
		switch {
		case err != nil:
			return err
		case missing == nil:
			return f()
		case errs.KindOf(missing) == errs.NotFound &&
			(c.Action == "DeleteLoadBalancer" || c.Action == "DeleteTargetGroup"):
			return nil // as at AWS
		}
		return missing
	})
	if err == nil && c.AfterCommit != nil {
		c.AfterCommit()
	}
	return err
}
