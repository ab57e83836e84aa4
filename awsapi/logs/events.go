package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/awsapi/logs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
	"github.com/aureole-cloud/aureole/core/services/loggroup/pattern"
)

func createLogStream(ctx context.Context, c call, in *model.CreateLogStreamRequest) (none, error) {
	return none{}, c.CreateStream(ctx, c.g, in.LogStreamName)
}

func deleteLogStream(ctx context.Context, c call, in *model.DeleteLogStreamRequest) (none, error) {
	return none{}, c.DeleteStream(ctx, c.g, in.LogStreamName)
}

// sequenceToken returns a token for older clients. As in AWS, no request needs it.
func sequenceToken(n int64) *string { return new(fmt.Sprintf("%056d", n)) }

func describeLogStreams(
	ctx context.Context, c call, in *model.DescribeLogStreamsRequest,
) (*model.DescribeLogStreamsResponse, error) {
	l := logstore.Listing{
		Prefix: in.LogStreamNamePrefix, ByTime: in.OrderBy == "LastEventTime", Backward: opt.Value(in.Descending),
		Limit: opt.Or(in.Limit, 50),
	}
	if l.ByTime && l.Prefix != "" {
		return nil, loggroup.Invalid("Cannot order by LastEventTime with a logStreamNamePrefix.")
	}
	p, err := awshttp.NewPager[model.LogStream](fmt.Sprint(l.ByTime), in.NextToken, l.Limit, errToken)
	if err != nil {
		return nil, err
	}
	l.After = p.After
	page, next, err := c.Events.Streams(ctx, c.g.GroupID, l)
	if err != nil {
		return nil, err
	}
	out := &model.DescribeLogStreamsResponse{LogStreams: p.Items}
	if next != "" {
		out.NextToken = p.Token(next)
	}
	for _, s := range page {
		item := model.LogStream{
			LogStreamName: &s.Name, Arn: new(c.ARN(c.g.Account, c.g.Name) + ":log-stream:" + s.Name),
			CreationTime: &s.Created, StoredBytes: new(int64), // always 0 at AWS
		}
		if s.Events > 0 {
			item.FirstEventTimestamp, item.LastEventTimestamp, item.LastIngestionTime = &s.First, &s.Last, &s.Ingested
			item.UploadSequenceToken = sequenceToken(s.Events)
		}
		out.LogStreams = append(out.LogStreams, item)
	}
	return out, nil
}

func putLogEvents(ctx context.Context, c call, in *model.PutLogEventsRequest) (*model.PutLogEventsResponse, error) {
	r, err := c.Put(ctx, c.tx, c.g, in.LogStreamName, opt.Map(in.LogEvents, func(e model.InputLogEvent) logstore.Event {
		return logstore.Event{Position: logstore.Position{Time: *e.Timestamp}, Message: e.Message}
	}))
	rejected := model.RejectedLogEventsInfo{
		TooOldLogEventEndIndex: opt.NonZero(r.TooOld), ExpiredLogEventEndIndex: opt.NonZero(r.Expired),
	}
	// TooNew is the index of the first event that is too new, or the batch length if none is.
	if r.TooNew < len(in.LogEvents) {
		rejected.TooNewLogEventStartIndex = &r.TooNew
	}
	return &model.PutLogEventsResponse{
		NextSequenceToken: sequenceToken(r.Sequence), RejectedLogEventsInfo: opt.NonZero(rejected),
	}, err
}

// An event's ID is its position. A token is a direction and a position.
const forward, backward = "f/", "b/"

func format(direction string, p logstore.Position) *string {
	return new(fmt.Sprintf("%s%016d%020d%020d", direction, p.Time, p.Stream, p.Number))
}

const maxLimit = 10_000

// checkLimit validates the limit parameter. It replaces the model's generic check, because AWS's error message includes
// the value.
func checkLimit(in any) error {
	var limit int
	switch in := in.(type) {
	case *model.GetLogEventsRequest:
		limit = opt.Value(in.Limit)
	case *model.FilterLogEventsRequest:
		limit = opt.Value(in.Limit)
	}
	if limit > maxLimit {
		return loggroup.Invalid("1 validation error detected: Value '%d' at 'limit' failed to satisfy constraint: "+
			"Member must have value less than or equal to %d", limit, maxLimit)
	}
	return nil
}

// newQuery returns the query for the events in [start, end). A page token's direction overrides fromHead.
func newQuery(start, end int64, fromHead bool, token string, limit *int) (logstore.Query, error) {
	q := logstore.Query{Backward: !fromHead, Limit: opt.Or(limit, maxLimit)}
	q.From.Time, q.To.Time = min(start, logstore.EndOfTime), min(end, logstore.EndOfTime)
	if token == "" {
		return q, nil
	}
	// The token's position replaces the start of the range, or its end when reading backward.
	rest := q.Range
	direction, at := forward, &rest.From
	if q.Backward = strings.HasPrefix(token, backward); q.Backward {
		direction, at = backward, &rest.To
	}
	_, err := fmt.Sscanf(token, direction+"%16d%20d%20d", &at.Time, &at.Stream, &at.Number)
	if err != nil || at.Time < 0 || at.Time > logstore.EndOfTime || *format(direction, *at) != token {
		return q, errToken
	}
	q.Range = q.Intersect(rest)
	return q, nil
}

// getLogEvents returns a page of events. At the end of the stream it echoes the request's token. Clients can poll with
// that token for new events.
func getLogEvents(ctx context.Context, c call, in *model.GetLogEventsRequest) (*model.GetLogEventsResponse, error) {
	end := cmp.Or(opt.Value(in.EndTime), logstore.EndOfTime)
	q, err := newQuery(opt.Value(in.StartTime), end, opt.Value(in.StartFromHead), in.NextToken, in.Limit)
	if err != nil {
		return nil, err
	}
	q.Streams = []string{in.LogStreamName}
	page, err := c.Read(ctx, c.g, q)
	// These positions become the backward and forward tokens. page.Rest, if set, is where an unfinished read resumes.
	before, after := q.From, opt.Or(page.Rest, q.From)
	if q.Backward {
		slices.Reverse(page.Events)
		before = opt.Or(page.Rest, q.To)
	}
	if n := len(page.Events); n > 0 {
		before, after = page.Events[0].Position, page.Events[n-1].Next()
	}
	out := &model.GetLogEventsResponse{
		Events:            []model.OutputLogEvent{},
		NextBackwardToken: format(backward, before), NextForwardToken: format(forward, after),
	}
	for _, e := range page.Events {
		out.Events = append(out.Events,
			model.OutputLogEvent{Timestamp: &e.Time, Message: &e.Message, IngestionTime: &e.Ingested})
	}
	return out, err
}

func filterLogEvents(
	ctx context.Context, c call, in *model.FilterLogEventsRequest,
) (*model.FilterLogEventsResponse, error) {
	if in.LogStreamNames != nil && in.LogStreamNamePrefix != "" {
		return nil, loggroup.Invalid("logStreamNames and logStreamNamePrefix are mutually exclusive parameters.")
	}
	if slices.ContainsFunc(in.LogStreamNames, func(name string) bool { return utf8.RuneCountInString(name) > 512 }) {
		return nil, loggroup.Invalid("The name of a log stream can have at most 512 characters.")
	}
	last := min(cmp.Or(opt.Value(in.EndTime), logstore.EndOfTime), logstore.EndOfTime)
	// Unlike in GetLogEvents, EndTime is inclusive.
	q, err := newQuery(opt.Value(in.StartTime), last+1, opt.Or(in.StartFromHead, true), in.NextToken, in.Limit)
	if err != nil {
		return nil, err
	}
	p, err := loggroup.ParsePattern(opt.Value(in.FilterPattern))
	if err != nil {
		return nil, err
	}
	q.Streams, q.Prefix = in.LogStreamNames, in.LogStreamNamePrefix
	q.Match = func(text string) bool { return p.Match(&pattern.Message{Text: text}) }
	page, err := c.Read(ctx, c.g, q)
	out := &model.FilterLogEventsResponse{
		Events: []model.FilteredLogEvent{}, SearchedLogStreams: []model.SearchedLogStream{},
	}
	if page.Rest != nil && q.Backward {
		out.NextToken = format(backward, *page.Rest)
	} else if page.Rest != nil {
		out.NextToken = format(forward, *page.Rest)
	}
	for _, e := range page.Events {
		out.Events = append(out.Events, model.FilteredLogEvent{
			LogStreamName: &e.StreamName, Timestamp: &e.Time, Message: &e.Message, IngestionTime: &e.Ingested,
			EventId: format("", e.Position),
		})
	}
	return out, err
}
