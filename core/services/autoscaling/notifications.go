package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	launchEvent    = "autoscaling:EC2_INSTANCE_LAUNCH"
	terminateEvent = "autoscaling:EC2_INSTANCE_TERMINATE"
	testEvent      = "autoscaling:TEST_NOTIFICATION"

	maxTopics = 10
	// noticeRetryPeriod is how long a message is retried.
	noticeRetryPeriod = 2 * time.Hour
	timeLayout        = "2006-01-02T15:04:05.000Z"
)

// NotificationTypes returns the event types that an Auto Scaling group can publish to an SNS topic.
func NotificationTypes() []string {
	return []string{launchEvent, launchEvent + "_ERROR", terminateEvent, terminateEvent + "_ERROR", testEvent}
}

// Notification describes which events of a group go to a topic.
type Notification struct {
	Topic string
	Types []string
}

func (n Notification) name() string { return n.Topic }

// noticeTable is an outbox of unsent messages, keyed by random names. Each message is written in the same commit as its
// event.
var noticeTable = table.Table[notice]{Prefix: "scale.n", NoAuthority: true}

type notice struct {
	Group            Ref
	Target, Subject  string
	Role, RoleSuffix string // without a Role, the service-linked role with that suffix sends the message
	Message          map[string]any
	At               time.Time
}

func (g *Group) newNotice(target, role, what string, message map[string]any) *notice {
	now := time.Now().UTC()
	maps.Copy(message, map[string]any{
		"Service": "AWS Auto Scaling", "AccountId": g.Account, "AutoScalingGroupName": g.Name,
		"Time": now.Format(timeLayout), "RequestId": uuid.NewString(),
	})
	subject := fmt.Sprintf("Auto Scaling: %s for group %q", what, g.Name)
	return &notice{g.Ref, target, subject, role, g.RoleSuffix, message, now}
}

func (e *edit) post(n *notice) {
	value, _ := noticeTable.Encode(n) // cannot fail: only strings and numbers
	e.tx.Batch.Put(noticeTable.Key(e.Account, uuid.NewString()), value)
}

func (s *Service) send(ctx context.Context, n *notice) error {
	group := s.ARN(n.Group.Account, "autoScalingGroup", n.Group.ID, "autoScalingGroupName/"+n.Group.Name)
	who, err := s.senderOf(ctx, n, group)
	if err != nil {
		return err
	}
	who.ContextKeys = iam.RequestKeys{"aws:requestedregion": {s.cfg.Region}, "aws:securetransport": {"true"}}
	// Lifecycle action messages have no Event, and carry no group ARN.
	if n.Message["Event"] != nil {
		n.Message["AutoScalingGroupARN"] = group
	}
	body, _ := json.Marshal(n.Message) // cannot fail: only strings and numbers
	return s.cfg.Notify(ctx, who, n.Target, n.Subject, string(body))
}

func (s *Service) senderOf(ctx context.Context, n *notice, group string) (iam.Principal, error) {
	if n.Role == "" {
		return s.cfg.IAM.LinkedRoles.Assume(ctx, n.Group.Account, ServiceName, n.RoleSuffix)
	}
	session, err := s.cfg.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: ServiceName, Account: n.Group.Account, Role: n.Role, Session: "AutoScaling",
		Context: map[string][]string{"aws:sourcearn": {group}},
	})
	return session.Principal, err
}

// sendTest sends a test notification to verify a new target, as AWS does.
func (s *Service) sendTest(ctx context.Context, g *Group, target, role string) error {
	err := s.send(ctx, g.newNotice(target, role, "test notification", map[string]any{"Event": testEvent}))
	if err == nil || errs.OfServer(err) {
		return err
	}
	return Invalid("Unable to publish test message to notification target %s using IAM role %s. Please check your "+
		"target and role configuration and try again.", errs.Clip(target),
		errs.Clip(cmp.Or(role, RoleARN(g.Account, g.RoleSuffix))))
}

// sendNotice sends a queued message and deletes it from noticeTable. Temporary failures are retried for
// noticeRetryPeriod.
func (s *Service) sendNotice(ctx context.Context, key string) (result controller.Result, err error) {
	account, name := key[:records.AccountIDLength], key[records.AccountIDLength:]
	n, err := noticeTable.Get(s.cfg.Records.Latest(ctx), account, name)
	if n == nil {
		return result, err
	}
	if err := s.send(ctx, n); queue.IsTemporary(err) && !kv.TimeOf(s.cfg.Store).Passed(n.At.Add(noticeRetryPeriod)) {
		return result, err
	}
	return result, s.update(ctx, account, func(tx *records.Tx) error { return noticeTable.Delete(tx.Tables(), name) })
}

// PutNotification sets the events that go to a topic, if the group's role can publish there.
func (s *Service) PutNotification(ctx context.Context, ref Ref, n Notification) error {
	if n.Types = sortedSet(n.Types); !strings.HasPrefix(n.Topic, "arn:aws:sns:") || len(n.Types) == 0 {
		return Invalid("A notification configuration needs the ARN of a topic and at least one type.")
	}
	return s.change(ctx, ref, func(e *edit) error {
		e.Notifications = put(e.Notifications, n)
		err := cmp.Or(checkAmong("NotificationTypes", NotificationTypes(), n.Types...),
			checkCount("topics", len(e.Notifications), maxTopics))
		if err != nil {
			return err
		}
		return s.sendTest(ctx, e.Group, n.Topic, "")
	})
}

// DeleteNotification stops the events that go to a topic.
func (s *Service) DeleteNotification(ctx context.Context, ref Ref, name string) error {
	return s.change(ctx, ref, func(e *edit) error {
		if find(e.Notifications, name) == nil {
			return Invalid("Notification Topic '%s' doesn't exist", errs.Clip(name))
		}
		e.Notifications = without(e.Notifications, name)
		return nil
	})
}

// announceActivities queues SNS notifications for the launches and terminations that have just finished.
func (e *edit) announceActivities() error {
	for number, o := range e.progress {
		// Skip unfinished activities, and those that have dropped out of the stored history.
		if len(e.Notifications) == 0 || !isFinal(o.status) || number <= expired(e.lastStored) {
			continue
		}
		a, err := e.activity(number)
		if err != nil {
			return err
		}
		event, what, from, to := launchEvent, "launch", "EC2", "AutoScalingGroup"
		if strings.HasPrefix(a.Description, terminating) {
			event, what, from, to = terminateEvent, "termination", to, from
		} else if !strings.HasPrefix(a.Description, launching) {
			continue
		}
		if o.status != successful {
			event, what = event+"_ERROR", "failed "+what
		}
		for _, n := range e.Notifications {
			if slices.Contains(n.Types, event) {
				e.post(e.newNotice(n.Topic, "", what, map[string]any{
					"Event": event, "ActivityId": a.ID, "Description": a.Description, "Cause": a.Cause,
					"StartTime": a.Start.Format(timeLayout), "EndTime": e.now.Format(timeLayout), "Progress": 100,
					"StatusCode": o.status, "StatusMessage": o.message, "EC2InstanceId": a.Instance,
					"Details": map[string]string{"Availability Zone": a.Zone}, "Origin": from, "Destination": to,
				}))
			}
		}
	}
	return nil
}

// actionToken returns the token of a member's pending lifecycle action.
func (e *edit) actionToken(m *Member, hook string) string {
	return uuid.NewSHA1(uuid.Nil, fmt.Appendln(nil, e.ID, m.ID, hook, m.Since.UnixMilli())).String()
}

// announceAction notifies a lifecycle hook's target of a new pending action.
func (e *edit) announceAction(m *Member, h Hook) {
	inside, outside := "AutoScalingGroup", "EC2"
	// The member moves between the group and the warm pool, or else, if Warm is set, between the pool and EC2.
	if m.Reused || m.FromPool && h.Transition == OnLaunch {
		outside = "WarmPool"
	} else if m.Warm != "" {
		inside = "WarmPool"
	}
	message := map[string]any{
		"LifecycleHookName": h.Name, "LifecycleTransition": h.Transition, "EC2InstanceId": m.ID,
		"LifecycleActionToken": e.actionToken(m, h.Name), "Origin": outside, "Destination": inside,
	}
	if h.Transition == OnTerminate {
		message["Origin"], message["Destination"] = inside, outside
	}
	if h.Metadata != "" {
		message["NotificationMetadata"] = h.Metadata
	}
	e.post(e.newNotice(*h.Target, h.Role, "lifecycle action", message))
}
