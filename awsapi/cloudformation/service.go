// Package cloudformation is the front end of CloudFormation (Query protocol, version 2010-05-15). It authorizes
// requests, and converts between the API model and package stack. Package provider has the resource types.
package cloudformation

import (
	"context"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/awsapi/cloudformation/provider"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// pageSize is how many items a page of a listing has.
const pageSize = 100

// Service returns the service.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: stack.Declaration(), Open: open}
}

// service implements stack.Cloud. It adds nested stacks to the provider's resource types.
type service struct {
	*provider.Provider
	env     awsapi.Environment
	stacks  *stack.Service
	parsers *controller.FairSemaphore
}

// call is one request.
type call struct {
	*queryserver.Request
	*service
	stack     *stack.Stack     // the stack that the action is authorized on; may not exist yet
	changeSet *stack.ChangeSet // may be nil
	keys      tags.Conditions
	emptied   map[string]bool // lists that are given without items, which differs from leaving them out
}

// translate records the empty lists, and flattens the list of lists that euform-create-stack sends.
func (c *call) translate(name, value string) (string, string) {
	name = strings.Replace(name, "NotificationARNs.member.1.", "NotificationARNs.member.", 1)
	c.emptied[name] = value == ""
	return name, value
}

type action = awshttp.Action[*call]

// none is the result of an action that has no result.
type none struct{}

func (*none) EncodeXML(*queryxml.Writer) {}

func do[In query.Decodable, Out queryserver.Result](
	find func(context.Context, *call, In) (*call, error), perform func(context.Context, *call, In) (Out, error),
) action {
	return awshttp.NewAction(find, perform)
}

// withFairQueuing applies fair queuing to the actions that evaluate a template, which can take a CPU core and about 100
// MB. None of these actions invokes another.
func withFairQueuing(run action) action {
	return func(ctx context.Context, c *call) (out any, _ error) {
		err := c.parsers.Do(controller.ForAccount(ctx, c.Who.AccountID), func() (err error) {
			out, err = run(ctx, c)
			return err
		})
		return out, err
	}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env: env, stacks: &stack.Service{
		Region: env.Region, Tables: env.Tables, IAM: env.IAM, Pauses: env.Pauses},
	}
	s.Provider, s.stacks.Cloud = provider.New(env, s.stacks), s
	s.parsers = controller.NewFairSemaphore(2, controller.SpareSlots)
	env.Background("stacks", s.stacks.Run)
	all := sync.OnceValue(actions)
	return queryserver.New(env.Config, queryserver.Service{
		Name: "CloudFormation", Version: "2010-05-15", Actions: model.Actions(), BadRequest: true,
		Namespace: "http://cloudformation.amazonaws.com/doc/2010-05-15/",
		Paths:     []string{"/services/CloudFormation"}, // for compatibility with Eucalyptus
		Put:       s.PutSignal, Scheme: instanceScheme, Identify: s.identifyInstance,
		Run: func(ctx context.Context, r *queryserver.Request) (queryserver.Result, error) {
			if run, ok := all()[r.Action]; ok {
				c := &call{Request: r, service: s, keys: tags.Conditions{}, emptied: map[string]bool{}}
				if err := r.Translate(c.translate); err != nil {
					return nil, err
				}
				return queryserver.ResultOf(run(ctx, c))
			}
			return nil, queryerr.New(queryerr.InvalidAction,
				"The action %s is not supported by this server, which has "+
					"no stack sets, registry, hooks, refactoring, generated templates or estimates.", r.Action)
		},
	})
}

func actions() map[string]action {
	return map[string]action{
		"CancelUpdateStack":                 do(onStack, cancelUpdateStack),
		"ContinueUpdateRollback":            do(onStack, continueUpdateRollback),
		"CreateChangeSet":                   withFairQueuing(do(findChangeSetTarget, createChangeSet)),
		"CreateStack":                       withFairQueuing(do(findNewStack, createStack)),
		"DeleteChangeSet":                   do(onAnyChangeSet, deleteChangeSet),
		"DeleteStack":                       do(onAnyStack, deleteStack),
		"DescribeAccountLimits":             do(onAccount, describeAccountLimits),
		"DescribeChangeSet":                 do(onChangeSet, describeChangeSet),
		"DescribeEvents":                    do(onStackOrChangeSet, describeEvents),
		"DescribeStackDriftDetectionStatus": do(onAccount, describeStackDriftDetectionStatus),
		"DescribeStackEvents":               do(onStack, describeStackEvents),
		"DescribeStackResource":             do(onStackOrOwn, describeStackResource),
		"DescribeStackResourceDrifts":       do(onStack, describeStackResourceDrifts),
		"DescribeStackResources":            do(findStackOfResource, describeStackResources),
		"DescribeStacks":                    do(onStackIfNamed, describeStacks),
		"DetectStackDrift":                  do(onStack, detectStackDrift),
		"DetectStackResourceDrift":          do(onStack, detectStackResourceDrift),
		"ExecuteChangeSet":                  withFairQueuing(do(onChangeSet, executeChangeSet)),
		"GetStackPolicy":                    do(onStack, getStackPolicy),
		"GetTemplate":                       do(onStackOrChangeSet, getTemplate),
		"GetTemplateSummary":                withFairQueuing(do(onStackIfNamed, getTemplateSummary)),
		"ListChangeSets":                    do(onStack, listChangeSets),
		"ListExports":                       do(onAccount, listExports),
		"ListHookResults":                   do(onAccount, listHookResults),
		"ListImports":                       do(onAccount, listImports),
		"ListStackResources":                do(onStack, listStackResources),
		"ListStacks":                        do(onAccount, listStacks),
		"RollbackStack":                     do(onStack, rollbackStack),
		"SetStackPolicy":                    do(onStack, setStackPolicy),
		"SignalResource":                    do(onStackOrOwn, signalResource),
		"UpdateStack":                       withFairQueuing(do(findUpdatedStack, updateStack)),
		"UpdateTerminationProtection":       do(onStack, updateTerminationProtection),
		"ValidateTemplate":                  withFairQueuing(do(onAccount, validateTemplate)),
	}
}

func newPager[T any](token *string, size int) (*awshttp.Pager[T], error) {
	return awshttp.NewPager[T]("", opt.Value(token), size, template.Invalid("The NextToken is invalid."))
}
