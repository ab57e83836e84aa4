// Package cloudtrail makes CloudTrail's records of the events of all front ends, without their secrets, and has the
// action LookupEvents. An account finds only the calls of its own principals.
package cloudtrail

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/awsapi/cloudtrail/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/audit"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
)

// maxScan is how many records one call looks at. Its page may be short or empty then, with a token for the rest.
const maxScan = 20000

type service struct {
	log  *audit.Log
	busy sync.Mutex // one look-up at a time bounds their memory
}

// New returns the front end of CloudTrail for the log of management events.
func New(c awshttp.Config, log *audit.Log) (awshttp.Service, error) {
	s := &service{log: log}
	return awsjson.New(c, awsjson.API{Model: model.Service(), Actions: map[string]awsjson.Action{
		"LookupEvents": awsjson.Do(s.lookupEvents),
	}})
}

func (s *service) lookupEvents(
	ctx context.Context, r *awsjson.Request, in *model.LookupEventsRequest,
) (*model.LookupEventsResponse, error) {
	const token = "%x-%x"
	if err := r.Authorize(ctx, iam.Request{}); err != nil {
		return nil, err
	}
	var from audit.Position
	limit := awsjson.Or(in.MaxResults, 50)
	switch _, err := fmt.Sscanf(cmp.Or(awsjson.Value(in.NextToken), "0-0"), token, &from.File, &from.Offset); {
	case err != nil:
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
	s.busy.Lock()
	defer s.busy.Unlock()
	out, seen := &model.LookupEventsResponse{Events: []model.Event{}}, 0
	return out, s.log.Backward(r.Who.AccountID, from, func(rec *audit.Record, text []byte, after audit.Position) bool {
		wanted := matches(in, rec)
		if seen++; seen > maxScan || wanted && len(out.Events) == limit {
			out.NextToken = new(fmt.Sprintf(token, after.File, after.Offset))
			return false
		}
		if wanted {
			out.Events = append(out.Events, eventOf(rec, text))
		}
		return true
	})
}

func matches(in *model.LookupEventsRequest, r *audit.Record) bool {
	if in.StartTime != nil && r.Time.Unix() < in.StartTime.Unix() ||
		in.EndTime != nil && r.Time.After(in.EndTime.Time) {
		return false
	}
	if len(in.LookupAttributes) == 0 {
		return true
	}
	key, want := in.LookupAttributes[0].AttributeKey, in.LookupAttributes[0].AttributeValue
	for _, res := range r.Resources {
		if key == "ResourceType" && want == res.Type ||
			key == "ResourceName" && (want == res.ARN || want == lastName(res.ARN)) {
			return true
		}
	}
	return want == map[string]string{
		"EventId": r.ID, "EventName": r.Name, "ReadOnly": strconv.FormatBool(r.ReadOnly),
		"Username": lastName(r.Identity.ARN), "EventSource": r.Source, "AccessKeyId": r.Identity.AccessKeyID,
	}[key]
}

func eventOf(r *audit.Record, text []byte) model.Event {
	e := model.Event{
		EventId: new(r.ID), EventName: new(r.Name), EventSource: new(r.Source), EventTime: awsjson.Seconds(r.Time),
		ReadOnly: new(strconv.FormatBool(r.ReadOnly)), AccessKeyId: awsjson.Optional(r.Identity.AccessKeyID),
		Username: new(lastName(r.Identity.ARN)), Resources: []model.Resource{}, CloudTrailEvent: new(string(text)),
	}
	for _, res := range r.Resources {
		e.Resources = append(e.Resources, model.Resource{ResourceType: &res.Type, ResourceName: new(lastName(res.ARN))})
	}
	return e
}

// lastName returns the name or id that an ARN ends with.
func lastName(arn string) string { return arn[strings.LastIndexAny(arn, ":/")+1:] }
