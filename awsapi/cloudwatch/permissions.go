package cloudwatch

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/alarm"
)

// onAlarms makes an action that runs in a transaction. So policies see the tags that the alarms have at the commit.
func onAlarms[In, Found, Out any](
	s *service, find func(context.Context, *request, In) (Found, error),
	perform func(context.Context, Found, In) (Out, error),
) awsjson.Action {
	return awsjson.InTransaction(s.alarms.Tables(), awsjson.Do(find, perform))
}

// call is a request with those of its alarms that exist, sorted by name.
type call struct {
	*request
	alarms []*alarm.Alarm
}

// find requires the request's action, and further ones, on some alarms.
func (s *service) find(r *request, names []string, keys tags.Conditions, further ...string) (call, error) {
	c := call{request: r}
	if len(names) == 0 {
		r.Require(iam.Request{Resource: s.alarms.ARN(r.Who.AccountID, "*")})
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		a, err := alarm.Load(r.Tx, name)
		if err != nil {
			return c, err
		}
		q := iam.Request{Resource: s.alarms.ARN(r.Who.AccountID, name), Context: maps.Collect(maps.All(keys))}
		if a != nil {
			c.alarms = append(c.alarms, a)
			tags.AddResource(q.Context, tags.FromMap(a.Tags))
		}
		for _, q.Action = range append([]string{r.Action}, further...) {
			r.Require(q)
		}
	}
	return c, nil
}

func findNamespace(_ context.Context, r *request, in *model.PutMetricDataInput) (*request, error) {
	r.Require(iam.Request{Context: map[string][]string{"cloudwatch:namespace": {in.Namespace}}})
	return r, nil
}

func (s *service) findPut(_ context.Context, r *request, in *model.PutMetricAlarmInput) (call, error) {
	keys := tags.OfRequest(decodeTags(in.Tags))
	if actions := slices.Concat(in.AlarmActions, in.OKActions, in.InsufficientDataActions); len(actions) > 0 {
		keys["cloudwatch:alarmactions"] = actions
	}
	if len(in.Tags) > 0 {
		return s.find(r, []string{in.AlarmName}, keys, "cloudwatch:TagResource")
	}
	return s.find(r, []string{in.AlarmName}, keys)
}

func (s *service) findDeleted(_ context.Context, r *request, in *model.DeleteAlarmsInput) (call, error) {
	return s.find(r, in.AlarmNames, nil)
}

func (s *service) findDescribed(_ context.Context, r *request, in *model.DescribeAlarmsInput) (call, error) {
	return s.find(r, in.AlarmNames, nil)
}

func (s *service) findDisabled(_ context.Context, r *request, in *model.DisableAlarmActionsInput) (call, error) {
	return s.find(r, in.AlarmNames, nil)
}

func (s *service) findEnabled(_ context.Context, r *request, in *model.EnableAlarmActionsInput) (call, error) {
	return s.find(r, in.AlarmNames, nil)
}

func (s *service) findHistory(_ context.Context, r *request, in *model.DescribeAlarmHistoryInput) (*request, error) {
	var names []string
	if in.AlarmName != "" {
		names = []string{in.AlarmName}
	}
	_, err := s.find(r, names, nil)
	return r, err
}

func (s *service) findState(_ context.Context, r *request, in *model.SetAlarmStateInput) (call, error) {
	c, err := s.find(r, []string{in.AlarmName}, nil)
	if err == nil && len(c.alarms) == 0 {
		err = errs.New(errs.NotFound, alarm.NotFound, "The alarm %s does not exist.", errs.Clip(in.AlarmName))
	}
	return c, err
}

// findByARN is like find for one alarm, which must exist.
func (s *service) findByARN(r *request, arn string, keys tags.Conditions) (call, error) {
	name, own := strings.CutPrefix(arn, s.alarms.ARN(r.Who.AccountID, ""))
	c, err := s.find(r, []string{name}, keys)
	if err == nil && (len(c.alarms) == 0 || !own) {
		err = errs.New(errs.NotFound, noSuchResource, "The resource %s does not exist.", errs.Clip(arn))
	}
	return c, err
}

func (s *service) findListed(_ context.Context, r *request, in *model.ListTagsForResourceInput) (call, error) {
	return s.findByARN(r, in.ResourceARN, nil)
}

func (s *service) findTagged(_ context.Context, r *request, in *model.TagResourceInput) (call, error) {
	return s.findByARN(r, in.ResourceARN, tags.OfRequest(decodeTags(in.Tags)))
}

func (s *service) findUntagged(_ context.Context, r *request, in *model.UntagResourceInput) (call, error) {
	return s.findByARN(r, in.ResourceARN, tags.Conditions{"aws:tagkeys": in.TagKeys})
}
