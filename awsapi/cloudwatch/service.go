// Package cloudwatch implements CloudWatch's actions, over the Query, JSON and CBOR protocols. It authorizes requests
// and translates types. The logic is in the packages metric, alarm and dashboard of core/services.
package cloudwatch

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/dashboard"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

type service struct {
	metrics *metric.Store
	alarms  *alarm.Service
	region  string
}

type (
	request = awsjson.Request
	none    = awsjson.None
)

// The codes of errors that only the front end reports.
const (
	missingParameter errs.Reason = "MissingParameter"
	noSuchResource   errs.Reason = "ResourceNotFoundException" // error code of the actions for tags
)

// Service returns CloudWatch metrics, alarms and dashboards.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: table.Join(alarm.Declaration(), dashboard.Declaration()), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s, m := &service{env.Metrics, env.Alarms, env.Region}, model.Service()
	readers := controller.NewFairSemaphore(4, controller.SpareSlots)
	m.Status = map[errs.Reason]int{alarm.NotFound: 404, noSuchResource: 404}
	return awsjson.New(env.Config, awsjson.API{
		Model: m, Invalid: string(metric.ValidationError),
		Compatible: &awsjson.Compatible{
			// for compatibility with Eucalyptus
			Name: "cloudwatch", Version: "2010-08-01", Paths: []string{"/services/CloudWatch"},
			Shapes: map[errs.Reason]string{
				metric.InvalidValue:       "InvalidParameterValueException",
				metric.InvalidCombination: "InvalidParameterCombinationException",
				metric.ValidationError:    "ValidationException",
				dashboard.InvalidBody:     "DashboardInvalidInputError",
				missingParameter:          "MissingRequiredParameterException",
				"InvalidFormat":           "InvalidFormatFault",
				"LimitExceeded":           "LimitExceededFault",
			},
		},
		Tagging: awshttp.Tagging{Service: "cloudwatch", Action: tagAction},
		Actions: map[string]awsjson.Action{
			"GetMetricData":       reading(readers, s.getMetricData),
			"GetMetricStatistics": reading(readers, s.getMetricStatistics),
			"ListMetrics":         reading(readers, s.listMetrics),
			"PutMetricData":       awsjson.Do(findNamespace, s.putMetricData),

			"DeleteDashboards": onTables(s, findDeletedDashboards, deleteDashboards),
			"GetDashboard":     onTables(s, findDashboard, getDashboard),
			"ListDashboards":   onTables(s, awsjson.OnAccount, listDashboards),
			"PutDashboard":     onTables(s, findPutDashboard, putDashboard),

			"DeleteAlarms":            onTables(s, s.findDeleted, deleteAlarms),
			"DescribeAlarmHistory":    onTables(s, s.findHistory, s.describeAlarmHistory),
			"DescribeAlarms":          onTables(s, s.findDescribed, s.describeAlarms),
			"DescribeAlarmsForMetric": onTables(s, awsjson.OnAccount, s.describeAlarmsForMetric),
			"DisableAlarmActions":     onTables(s, s.findDisabled, disableAlarmActions),
			"EnableAlarmActions":      onTables(s, s.findEnabled, enableAlarmActions),
			"ListTagsForResource":     onTables(s, s.findListed, listTagsForResource),
			"PutCompositeAlarm":       onTables(s, s.findComposite, s.putCompositeAlarm),
			"PutMetricAlarm":          onTables(s, s.findPut, s.putMetricAlarm),
			"SetAlarmState":           onTables(s, s.findState, setAlarmState),
			"TagResource":             onTables(s, s.findTagged, tagResource),
			"UntagResource":           onTables(s, s.findUntagged, untagResource),
		},
	})
}

// readTimeout is how long a call may read metrics.
const readTimeout = 30 * time.Second

// reading builds an action that reads metrics, without resource-level permissions. Calls are queued fairly between
// accounts, because a small request can take a CPU core and tens of megabytes.
func reading[In, Out any](
	readers *controller.FairSemaphore, read func(ctx context.Context, account string, in *In) (*Out, error),
) awsjson.Action {
	return awsjson.Do(awsjson.OnAccount, func(ctx context.Context, r *request, in *In) (out *Out, err error) {
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		// The callback returns nil, so an error means that the call got no concurrency slot.
		if readers.Do(controller.ForAccount(ctx, r.Who.AccountID), func() error {
			out, err = read(ctx, r.Who.AccountID, in)
			return nil
		}) != nil {
			return nil, errs.New(errs.Limit, "Throttling", "Rate exceeded")
		}
		return out, err
	})
}

func invalid(code errs.Reason, message string, args ...any) error {
	return errs.New(errs.Invalid, code, message, args...)
}

func decodeDimensions(list []model.Dimension) []metric.Dimension {
	return opt.Map(list, func(d model.Dimension) metric.Dimension { return metric.Dimension(d) })
}

func encodeDimensions(list []metric.Dimension) []model.Dimension {
	return opt.Map(list, func(d metric.Dimension) model.Dimension { return model.Dimension(d) })
}

func timeOf(seconds int64) awsjson.Time { return awsjson.Time{Time: time.Unix(seconds, 0).UTC()} }
