package cloudwatch

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/dashboard"
)

// onTables builds an action that runs in a transaction. So policies see the tags that resources have at the commit.
func onTables[In, Found, Out any](
	s *service, find func(context.Context, *request, In) (Found, error),
	perform func(context.Context, Found, In) (Out, error),
) awsjson.Action {
	return awsjson.InTransaction(s.alarms.Tables(), awsjson.Do(find, perform))
}

// call is a request with the existing alarms or dashboards that it names, sorted by name.
type call struct {
	*request
	alarms     []*alarm.Alarm
	dashboards []*dashboard.Dashboard
}

// require requires permission for the request's action and any extra actions on a resource with the given tags.
func require(r *request, arn string, own map[string]string, keys tags.Conditions, further []string) {
	q := iam.Request{Resource: arn, Context: maps.Collect(maps.All(keys))}
	tags.AddResource(q.Context, tags.FromMap(own))
	for _, q.Action = range append([]string{r.Action}, further...) {
		r.Require(q)
	}
}

// toTag returns the further actions that a new resource needs for its tags.
func toTag(given []model.Tag) []string {
	if len(given) == 0 {
		return nil
	}
	return []string{"cloudwatch:TagResource"}
}

// find requires permission for the request's action and any extra actions on the given alarms.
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
		require(r, s.alarms.ARN(r.Who.AccountID, name), opt.Value(a).Tags, keys, further)
		if a != nil {
			c.alarms = append(c.alarms, a)
		}
	}
	return c, nil
}

func findNamespace(_ context.Context, r *request, in *model.PutMetricDataInput) (*request, error) {
	r.Require(iam.Request{Context: map[string][]string{"cloudwatch:namespace": {in.Namespace}}})
	return r, nil
}

func keysOfAlarm(given []model.Tag, actions ...[]string) tags.Conditions {
	keys := tags.OfRequest(decodeTags(given))
	if all := slices.Concat(actions...); len(all) > 0 {
		keys["cloudwatch:alarmactions"] = all
	}
	return keys
}

func (s *service) findPut(_ context.Context, r *request, in *model.PutMetricAlarmInput) (call, error) {
	keys := keysOfAlarm(in.Tags, in.AlarmActions, in.OKActions, in.InsufficientDataActions)
	return s.find(r, []string{in.AlarmName}, keys, toTag(in.Tags)...)
}

// findComposite also requires the action on the children, whose states the alarm shows and whose deletion it prevents.
func (s *service) findComposite(_ context.Context, r *request, in *model.PutCompositeAlarmInput) (call, error) {
	keys := keysOfAlarm(in.Tags, in.AlarmActions, in.OKActions, in.InsufficientDataActions)
	c, err := s.find(r, []string{in.AlarmName}, keys, toTag(in.Tags)...)
	if err != nil {
		return c, err
	}
	composite, err := s.decodeComposite(r, in)
	if err == nil && len(composite.Children) > 0 {
		_, err = s.find(r, composite.Children, keys)
	}
	return c, err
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

// findByARN is like find for one alarm or dashboard. As in AWS, only a change needs an alarm that exists.
func (s *service) findByARN(r *request, arn string, keys tags.Conditions) (c call, err error) {
	var found bool
	if name, ok := strings.CutPrefix(arn, dashboard.ARN(r.Who.AccountID, "")); ok {
		c, err = findDashboards(r, []string{name}, keys)
		found = len(c.dashboards) > 0
	} else {
		name, own := strings.CutPrefix(arn, s.alarms.ARN(r.Who.AccountID, ""))
		c, err = s.find(r, []string{name}, keys)
		found = own && (len(c.alarms) > 0 || r.Action == "cloudwatch:ListTagsForResource")
	}
	if err == nil && !found {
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
