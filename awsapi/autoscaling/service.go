// Package autoscaling serves Amazon EC2 Auto Scaling (https://docs.aws.amazon.com/autoscaling/ec2/APIReference/).
//
// Every action is authorized before its handler runs, from the decoded input, and the handler gets the group that the
// policies have seen. The package translates; core/services/autoscaling has the rules.
package autoscaling

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

// Config holds what the front end needs.
type Config struct {
	awshttp.Config
	Groups  *autoscaling.Service
	Alarms  *alarm.Service
	Network *network.Service
	Images  *image.Service
	Quotas  *quota.Service
}

// call is one request.
type call struct {
	*queryserver.Request
	*Config
	// group is the group that the action is authorized on. Actions that only read have none.
	group  autoscaling.Ref
	tagged map[string]autoscaling.Ref // instead of group, for actions on tags
}

type action func(context.Context, *call) (queryserver.Result, error)

// none is the result of an action that has no result.
type none struct{}

func (*none) EncodeXML(*queryxml.Writer) {}

func do[In query.Decodable, Out queryserver.Result](
	h func(context.Context, *call, In) (Out, error),
) action {
	return queryserver.Handler(authorize, h)
}

// New returns the front end of Auto Scaling.
func New(cfg Config) (*queryserver.Server, error) {
	table := sync.OnceValue(actions)
	return queryserver.New(cfg.Config, queryserver.Service{
		Name: "AutoScaling", Version: "2011-01-01", Actions: model.Actions(), BadRequest: true,
		Namespace: "http://autoscaling.amazonaws.com/doc/2011-01-01/",
		Paths:     []string{"/services/AutoScaling"}, // of Eucalyptus
		Run: func(ctx context.Context, r *queryserver.Request) (queryserver.Result, error) {
			if run, ok := table()[r.Action]; ok {
				c := &call{Request: r, Config: &cfg}
				if err := c.translate(ctx); err != nil {
					return nil, err
				}
				return run(ctx, c)
			}
			return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not supported by this server.", r.Action)
		},
	})
}

// translate replaces the spellings of Eucalyptus and its tools before the request is decoded.
func (c *call) translate(ctx context.Context) (err error) {
	var aliases image.Aliases
	euca2ools := strings.HasPrefix(c.UserAgent, "euca2ools/")
	malformed := c.Translate(func(name, value string) (string, string) {
		if name == "ImageId" && image.IsEucalyptusID(value) {
			if aliases == nil {
				aliases, err = c.Images.Aliases(ctx, c.Account())
			}
			value = aliases.Resolve(value)
		} else if p := strings.Split(name, "."); euca2ools && len(p) > 4 && p[0] == "Filters" && p[3] != "Values" {
			// The tools nest the lists: Filters.member.N.K.Values.M.
			name = fmt.Sprintf("Filters.member.%s%02s.%s", p[2], p[3], strings.Join(p[4:], ".member."))
		}
		return name, value
	})
	return cmp.Or(err, malformed)
}

func actions() map[string]action {
	return map[string]action{
		"AttachInstances":                     do(attachInstances),
		"AttachLoadBalancerTargetGroups":      do(attachLoadBalancerTargetGroups),
		"AttachLoadBalancers":                 do(attachLoadBalancers),
		"AttachTrafficSources":                do(attachTrafficSources),
		"BatchDeleteScheduledAction":          do(batchDeleteScheduledAction),
		"BatchPutScheduledUpdateGroupAction":  do(batchPutScheduledUpdateGroupAction),
		"CancelInstanceRefresh":               do(cancelInstanceRefresh),
		"CompleteLifecycleAction":             do(completeLifecycleAction),
		"CreateAutoScalingGroup":              do(createAutoScalingGroup),
		"CreateLaunchConfiguration":           do(createLaunchConfiguration),
		"CreateOrUpdateTags":                  do(createOrUpdateTags),
		"DeleteAutoScalingGroup":              do(deleteAutoScalingGroup),
		"DeleteLaunchConfiguration":           do(deleteLaunchConfiguration),
		"DeleteLifecycleHook":                 do(deleteLifecycleHook),
		"DeletePolicy":                        do(deletePolicy),
		"DeleteScheduledAction":               do(deleteScheduledAction),
		"DeleteTags":                          do(deleteTags),
		"DescribeAccountLimits":               do(describeAccountLimits),
		"DescribeAdjustmentTypes":             do(describeAdjustmentTypes),
		"DescribeAutoScalingGroups":           do(describeAutoScalingGroups),
		"DescribeAutoScalingInstances":        do(describeAutoScalingInstances),
		"DescribeInstanceRefreshes":           do(describeInstanceRefreshes),
		"DescribeLaunchConfigurations":        do(describeLaunchConfigurations),
		"DescribeLifecycleHookTypes":          do(describeLifecycleHookTypes),
		"DescribeLifecycleHooks":              do(describeLifecycleHooks),
		"DescribeLoadBalancerTargetGroups":    do(describeLoadBalancerTargetGroups),
		"DescribeLoadBalancers":               do(describeLoadBalancers),
		"DescribeMetricCollectionTypes":       do(describeMetricCollectionTypes),
		"DescribeNotificationConfigurations":  do(describeNotificationConfigurations),
		"DescribePolicies":                    do(describePolicies),
		"DescribeScalingActivities":           do(describeScalingActivities),
		"DescribeScalingProcessTypes":         do(describeScalingProcessTypes),
		"DescribeScheduledActions":            do(describeScheduledActions),
		"DescribeTags":                        do(describeTags),
		"DescribeTerminationPolicyTypes":      do(describeTerminationPolicyTypes),
		"DescribeTrafficSources":              do(describeTrafficSources),
		"DescribeWarmPool":                    do(describeWarmPool),
		"DetachInstances":                     do(detachInstances),
		"DetachLoadBalancerTargetGroups":      do(detachLoadBalancerTargetGroups),
		"DetachLoadBalancers":                 do(detachLoadBalancers),
		"DetachTrafficSources":                do(detachTrafficSources),
		"DisableMetricsCollection":            do(disableMetricsCollection),
		"EnableMetricsCollection":             do(enableMetricsCollection),
		"EnterStandby":                        do(enterStandby),
		"ExecutePolicy":                       do(executePolicy),
		"ExitStandby":                         do(exitStandby),
		"PutLifecycleHook":                    do(putLifecycleHook),
		"PutScalingPolicy":                    do(putScalingPolicy),
		"PutScheduledUpdateGroupAction":       do(putScheduledUpdateGroupAction),
		"RecordLifecycleActionHeartbeat":      do(recordLifecycleActionHeartbeat),
		"ResumeProcesses":                     do(resumeProcesses),
		"RollbackInstanceRefresh":             do(rollbackInstanceRefresh),
		"SetDesiredCapacity":                  do(setDesiredCapacity),
		"SetInstanceHealth":                   do(setInstanceHealth),
		"SetInstanceProtection":               do(setInstanceProtection),
		"StartInstanceRefresh":                do(startInstanceRefresh),
		"SuspendProcesses":                    do(suspendProcesses),
		"TerminateInstanceInAutoScalingGroup": do(terminateInstanceInAutoScalingGroup),
		"UpdateAutoScalingGroup":              do(updateAutoScalingGroup),
	}
}

// value returns the zero value for nil.
func value[T any](p *T) T { return *cmp.Or(p, new(T)) }

// optional returns nil for the zero value.
func optional[T comparable](v T) *T {
	if v == *new(T) {
		return nil
	}
	return &v
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// assign sets a field if the request has a value for it.
func assign[T any](field, given *T) { *field = *cmp.Or(given, field) }

// convert returns a list that is never nil, because clients expect the element of an empty list.
func convert[From, To any](list []From, f func(From) To) []To {
	out := make([]To, len(list))
	for n, item := range list {
		out[n] = f(item)
	}
	return out
}

// selects reports whether a list of a request is empty or has one of the values.
func selects(list []string, values ...string) bool {
	return len(list) == 0 || slices.ContainsFunc(values, func(v string) bool { return slices.Contains(list, v) })
}
