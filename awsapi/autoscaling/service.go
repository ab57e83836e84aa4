// Package autoscaling serves Amazon EC2 Auto Scaling (https://docs.aws.amazon.com/autoscaling/ec2/APIReference/).
//
// Each action is a pair of functions. The first, in authorize.go, finds the Auto Scaling group and declares the
// required permissions. The second acts on the group that was authorized. This package only translates the API; the
// logic is in core/services/autoscaling.
package autoscaling

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

// call is one request.
type call struct {
	*queryserver.Request
	*awsapi.Environment
	// group is the group that the action is authorized on. Actions that only read have none.
	group  autoscaling.Ref
	tagged map[string]autoscaling.Ref // instead of group, for actions on tags
	// A new group or launch configuration can inherit parameters from an instance.
	original  autoscaling.Original
	inherited launch.Parameters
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

// Service returns EC2 Auto Scaling.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: autoscaling.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	table := sync.OnceValue(actions)
	return queryserver.New(env.Config, queryserver.Service{
		Name: "AutoScaling", Version: "2011-01-01", Actions: model.Actions(), BadRequest: true,
		Namespace: "http://autoscaling.amazonaws.com/doc/2011-01-01/",
		Paths:     []string{"/services/AutoScaling"}, // for compatibility with Eucalyptus
		Tagging:   awshttp.Tagging{Service: "autoscaling", Action: tagAction},
		Run: func(ctx context.Context, r *queryserver.Request) (queryserver.Result, error) {
			if run, ok := table()[r.Action]; ok {
				c := &call{Request: r, Environment: &env}
				if err := c.translate(ctx); err != nil {
					return nil, err
				}
				return queryserver.ResultOf(run(ctx, c))
			}
			return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not supported by this server.", r.Action)
		},
	})
}

// translate rewrites Eucalyptus image ids and euca2ools filter parameters to their AWS form before the request is
// decoded.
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
		"DeleteNotificationConfiguration":      do(onGroup, deleteNotificationConfiguration),
		"DescribeAutoScalingNotificationTypes": do(onAccount, describeNotificationTypes),
		"DescribeNotificationConfigurations":   do(onAccount, describeNotificationConfigurations),
		"PutNotificationConfiguration":         do(onGroup, putNotificationConfiguration),

		"AttachInstances":                     do(onGroup, attachInstances),
		"AttachLoadBalancerTargetGroups":      do(onGroup, attachLoadBalancerTargetGroups),
		"AttachLoadBalancers":                 do(onGroup, attachLoadBalancers),
		"AttachTrafficSources":                do(onGroup, attachTrafficSources),
		"BatchDeleteScheduledAction":          do(onGroup, batchDeleteScheduledAction),
		"BatchPutScheduledUpdateGroupAction":  do(onGroup, batchPutScheduledUpdateGroupAction),
		"CancelInstanceRefresh":               do(onGroup, cancelInstanceRefresh),
		"CompleteLifecycleAction":             do(onGroup, completeLifecycleAction),
		"CreateAutoScalingGroup":              do(onNewGroup, createAutoScalingGroup),
		"CreateLaunchConfiguration":           do(onNewConfiguration, createLaunchConfiguration),
		"CreateOrUpdateTags":                  do(onTags, createOrUpdateTags),
		"DeleteAutoScalingGroup":              do(onGroup, deleteAutoScalingGroup),
		"DeleteLaunchConfiguration":           do(onConfiguration, deleteLaunchConfiguration),
		"DeleteLifecycleHook":                 do(onGroup, deleteLifecycleHook),
		"DeletePolicy":                        do(onGroup, deletePolicy),
		"DeleteScheduledAction":               do(onGroup, deleteScheduledAction),
		"DeleteTags":                          do(onTags, deleteTags),
		"DeleteWarmPool":                      do(onGroup, deleteWarmPool),
		"DescribeAccountLimits":               do(onAccount, describeAccountLimits),
		"DescribeAdjustmentTypes":             do(onAccount, describeAdjustmentTypes),
		"DescribeAutoScalingGroups":           do(onAccount, describeAutoScalingGroups),
		"DescribeAutoScalingInstances":        do(onAccount, describeAutoScalingInstances),
		"DescribeInstanceRefreshes":           do(onAccount, describeInstanceRefreshes),
		"DescribeLaunchConfigurations":        do(onAccount, describeLaunchConfigurations),
		"DescribeLifecycleHookTypes":          do(onAccount, describeLifecycleHookTypes),
		"DescribeLifecycleHooks":              do(onAccount, describeLifecycleHooks),
		"DescribeLoadBalancerTargetGroups":    do(onAccount, describeLoadBalancerTargetGroups),
		"DescribeLoadBalancers":               do(onAccount, describeLoadBalancers),
		"DescribeMetricCollectionTypes":       do(onAccount, describeMetricCollectionTypes),
		"DescribePolicies":                    do(onAccount, describePolicies),
		"DescribeScalingActivities":           do(onAccount, describeScalingActivities),
		"DescribeScalingProcessTypes":         do(onAccount, describeScalingProcessTypes),
		"DescribeScheduledActions":            do(onAccount, describeScheduledActions),
		"DescribeTags":                        do(onAccount, describeTags),
		"DescribeTerminationPolicyTypes":      do(onAccount, describeTerminationPolicyTypes),
		"DescribeTrafficSources":              do(onAccount, describeTrafficSources),
		"DescribeWarmPool":                    do(onAccount, describeWarmPool),
		"DetachInstances":                     do(onGroup, detachInstances),
		"DetachLoadBalancerTargetGroups":      do(onGroup, detachLoadBalancerTargetGroups),
		"DetachLoadBalancers":                 do(onGroup, detachLoadBalancers),
		"DetachTrafficSources":                do(onGroup, detachTrafficSources),
		"DisableMetricsCollection":            do(onGroup, disableMetricsCollection),
		"EnableMetricsCollection":             do(onGroup, enableMetricsCollection),
		"EnterStandby":                        do(onGroup, enterStandby),
		"ExecutePolicy":                       do(onGroup, executePolicy),
		"ExitStandby":                         do(onGroup, exitStandby),
		"GetPredictiveScalingForecast":        do(onAccount, getPredictiveScalingForecast),
		"PutLifecycleHook":                    do(onGroup, putLifecycleHook),
		"PutScalingPolicy":                    do(onGroup, putScalingPolicy),
		"PutScheduledUpdateGroupAction":       do(onGroup, putScheduledUpdateGroupAction),
		"PutWarmPool":                         do(onGroup, putWarmPool),
		"RecordLifecycleActionHeartbeat":      do(onGroup, recordLifecycleActionHeartbeat),
		"ResumeProcesses":                     do(onGroup, resumeProcesses),
		"RollbackInstanceRefresh":             do(onGroup, rollbackInstanceRefresh),
		"SetDesiredCapacity":                  do(onGroup, setDesiredCapacity),
		"SetInstanceHealth":                   do(onGroup, setInstanceHealth),
		"SetInstanceProtection":               do(onGroup, setInstanceProtection),
		"StartInstanceRefresh":                do(onGroup, startInstanceRefresh),
		"SuspendProcesses":                    do(onGroup, suspendProcesses),
		"TerminateInstanceInAutoScalingGroup": do(onGroup, terminateInstanceInAutoScalingGroup),
		"UpdateAutoScalingGroup":              do(onGroup, updateAutoScalingGroup),
	}
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// assign sets a field if the request has a value for it.
func assign[T any](field, given *T) { *field = *cmp.Or(given, field) }

// matchesFilter reports whether a filter list is empty or contains one of the values.
func matchesFilter(list []string, values ...string) bool {
	return len(list) == 0 || slices.ContainsFunc(values, func(v string) bool { return slices.Contains(list, v) })
}
