package cloudwatch

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

func (s *service) decodeComposite(r *request, in *model.PutCompositeAlarmInput) (*alarm.Composite, error) {
	wait, extension := in.ActionsSuppressorWaitPeriod, in.ActionsSuppressorExtensionPeriod
	if in.ActionsSuppressor != "" && (wait == nil || extension == nil) {
		return nil, invalid(metric.ValidationError,
			"ActionsSuppressor needs ActionsSuppressorWaitPeriod and ActionsSuppressorExtensionPeriod.")
	}
	c := &alarm.Composite{
		Rule: in.AlarmRule, Suppressor: in.ActionsSuppressor, Wait: opt.Value(wait), Extension: opt.Value(extension),
	}
	return c, s.alarms.Resolve(r.Who.AccountID, c)
}

func (s *service) putCompositeAlarm(ctx context.Context, c call, in *model.PutCompositeAlarmInput) (none, error) {
	composite, err := s.decodeComposite(c.request, in)
	if err != nil {
		return none{}, err
	}
	return none{}, s.alarms.Put(ctx, c.Tx, c.Who.Author(), alarm.Definition{
		Name: in.AlarmName, Description: opt.Value(in.AlarmDescription), Composite: composite,
		ActionsDisabled: !opt.Or(in.ActionsEnabled, true),
		AlarmActions:    in.AlarmActions, OKActions: in.OKActions, InsufficientActions: in.InsufficientDataActions,
	}, decodeTags(in.Tags))
}

func (s *service) encodeComposite(a *alarm.Alarm) model.CompositeAlarm {
	m, c := s.encodeAlarm(a), a.Composite
	out := model.CompositeAlarm{
		AlarmName: m.AlarmName, AlarmArn: m.AlarmArn, AlarmDescription: m.AlarmDescription, AlarmRule: &c.Rule,
		AlarmActions: m.AlarmActions, OKActions: m.OKActions, InsufficientDataActions: m.InsufficientDataActions,
		StateValue: m.StateValue, StateReason: m.StateReason, StateReasonData: m.StateReasonData,
		StateUpdatedTimestamp: m.StateUpdatedTimestamp, StateTransitionedTimestamp: m.StateTransitionedTimestamp,
		ActionsEnabled: m.ActionsEnabled, ActionsSuppressedBy: opt.NonZero(a.Suppression.By),
		AlarmConfigurationUpdatedTimestamp: m.AlarmConfigurationUpdatedTimestamp,
	}
	if c.Suppressor != "" {
		out.ActionsSuppressor = &c.Suppressor
		out.ActionsSuppressorWaitPeriod, out.ActionsSuppressorExtensionPeriod = &c.Wait, &c.Extension
	}
	return out
}

// relatives returns the alarms that ChildrenOfAlarmName or ParentsOfAlarmName selects.
func relatives(tx table.Tx, in *model.DescribeAlarmsInput) (all []*alarm.Alarm, _ error) {
	if len(in.AlarmNames)+len(in.AlarmTypes) > 0 || in.AlarmNamePrefix+in.ActionPrefix+in.StateValue != "" ||
		in.ChildrenOfAlarmName != "" && in.ParentsOfAlarmName != "" {
		return nil, invalid(metric.ValidationError,
			"ChildrenOfAlarmName and ParentsOfAlarmName cannot be used with any other filter.")
	}
	// Exactly one of the two names is set.
	a, err := alarm.Load(tx, in.ChildrenOfAlarmName+in.ParentsOfAlarmName)
	if a == nil {
		return nil, err
	}
	names := opt.Value(a.Composite).Children
	if in.ParentsOfAlarmName != "" {
		names, err = alarm.Parents(tx.View, tx.Account, a.Name)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		if a, err = alarm.Load(tx, names[i]); a != nil {
			all = append(all, a)
		}
	}
	return all, err
}
