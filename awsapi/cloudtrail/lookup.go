// Package cloudtrail turns the events of all API front ends into CloudTrail records, with secrets redacted, and
// implements LookupEvents. An account can look up the calls of its own principals, and those that reached its
// resources.
package cloudtrail

import (
	"cmp"
	"context"
	"regexp"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/cloudtrail/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/audit"
)

type service struct{ search *audit.Search }

// Service returns CloudTrail, which searches the management events of all nodes.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env.AuditLog}
	return awsjson.New(env.Config, awsjson.API{Model: model.Service(), Actions: map[string]awsjson.Action{
		"LookupEvents": awsjson.Do(awsjson.OnAccount, s.lookupEvents),
	}})
}

// token matches a NextToken, which records whether an earlier page was missing records, and the key at which the next
// page begins. "0" is the lowest key.
var token = regexp.MustCompile(`^(whole|partial)-([0-9a-f-]{1,64})$`)

// lookupEvents returns the records of all nodes that respond. If a node does not respond, the list ends with an error
// instead of a last page, so that it is not mistaken for complete.
func (s *service) lookupEvents(
	ctx context.Context, r *awsjson.Request, in *model.LookupEventsRequest,
) (*model.LookupEventsResponse, error) {
	limit, from := opt.Or(in.MaxResults, 50), token.FindStringSubmatch(opt.Value(in.NextToken))
	switch {
	case from == nil && opt.Value(in.NextToken) != "":
		return nil, errs.New(errs.Invalid, "InvalidNextTokenException", "The token is not valid.")
	case limit < 1 || limit > 50:
		return nil, errs.New(errs.Invalid, "InvalidMaxResultsException", "MaxResults must be between 1 and 50.")
	case len(in.LookupAttributes) > 1:
		return nil, errs.New(errs.Invalid, "InvalidLookupAttributesException",
			"Only one lookup attribute can be given.")
	case in.EndTime != nil && in.StartTime != nil && in.EndTime.Before(in.StartTime.Time):
		return nil, errs.New(errs.Invalid, "InvalidTimeRangeException",
			"The start time must not be after the end time.")
	}
	q := audit.Query{
		Account: r.Who.AccountID, Start: opt.Value(in.StartTime).Time, End: opt.Value(in.EndTime).Time,
		Limit: limit,
	}
	if from != nil {
		q.Before = from[2]
	}
	for _, a := range in.LookupAttributes {
		q.Key, q.Value = a.AttributeKey, a.AttributeValue
	}
	page, missing, err := s.search.Lookup(ctx, q)
	if err != nil {
		return nil, err
	}
	out := &model.LookupEventsResponse{Events: []model.Event{}}
	for _, e := range page.Entries {
		if record, ok := e.Record(); ok {
			out.Events = append(out.Events, eventOf(record, e.Text))
		}
	}
	switch partial := missing > 0 || from != nil && from[1] == "partial"; {
	case partial && page.Next == "" && len(out.Events) == 0:
		return nil, errs.New(errs.Precondition, "OperationNotPermittedException",
			"There are no further events on the nodes that respond, but the list is not complete: a node of the "+
				"cluster has not responded. Look the events up again when all nodes are up.")
	case partial:
		// On the last page, key "0" leads to one more, empty page, which returns the error above.
		out.NextToken = new("partial-" + cmp.Or(page.Next, "0"))
	case page.Next != "":
		out.NextToken = new("whole-" + page.Next)
	}
	return out, nil
}

func eventOf(r *audit.Record, text []byte) model.Event {
	e := model.Event{
		EventId: new(r.ID), EventName: new(r.Name), EventSource: new(r.Source), EventTime: awsjson.Seconds(r.Time),
		ReadOnly: new(strconv.FormatBool(r.ReadOnly)), AccessKeyId: opt.NonZero(r.Identity.AccessKeyID),
		Username: new(audit.LastName(r.Identity.ARN)), Resources: []model.Resource{},
		CloudTrailEvent: new(string(text)),
	}
	for _, res := range r.Resources {
		e.Resources = append(e.Resources, model.Resource{
			ResourceType: &res.Type, ResourceName: new(audit.LastName(res.ARN)),
		})
	}
	return e
}
