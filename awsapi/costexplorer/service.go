// Package costexplorer serves the queries of Cost Explorer
// (https://docs.aws.amazon.com/aws-cost-management/latest/APIReference/). A caller sees only its own account.
package costexplorer

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/costexplorer/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
)

type service struct{ usage *usage.Service }

// Service returns Cost Explorer.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: usage.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env.Usage}
	env.StrictRegion = false // the service is global at AWS, so clients may sign for us-east-1
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Message: "Message",
		Actions: map[string]awsjson.Action{
			"GetCostAndUsage":              awsjson.Do(awsjson.OnAccount, s.getCostAndUsage),
			"GetCostAndUsageWithResources": awsjson.Do(awsjson.OnAccount, s.getCostAndUsageWithResources),
			"GetDimensionValues":           awsjson.Do(awsjson.OnAccount, s.getDimensionValues),
			"GetTags":                      awsjson.Do(awsjson.OnAccount, s.getTags),
		},
	})
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, "ValidationException", format, args...)
}

const (
	hourLayout = "2006-01-02T15:04:05Z"
	// queryTimeout includes the wait for a concurrency slot.
	queryTimeout = time.Minute
)

// query holds the parameters common to all actions.
type query struct {
	account string
	usage.Period
	step    int64
	matches predicate
	book    *usage.Book
}

func layoutOf(step int64) string {
	if step == ledger.Hour {
		return hourLayout
	}
	return time.DateOnly
}

func (s *service) newQuery(
	ctx context.Context, r *awsjson.Request, period *model.DateInterval, step int64, filter *model.Expression,
) (q *query, err error) {
	q = &query{account: r.Who.AccountID, step: step}
	if q.Start, err = parseTime("Start", *period.Start, step); err != nil {
		return nil, err
	}
	if q.End, err = parseTime("End", *period.End, step); err != nil {
		return nil, err
	}
	if q.Start >= q.End {
		return nil, invalid("Start date (and hour) should be before end date (and hour)")
	}
	if step == ledger.Hour && q.Start < ledger.DayOf(s.usage.Now().Unix())-ledger.HourlyFor {
		return nil, invalid("start date is too old for hourly, the max supported days for hourly is 14 days")
	}
	if q.matches, err = compile(filter, new(int)); err != nil {
		return nil, err
	}
	s.usage.Refresh(ctx)
	q.book, err = s.usage.Open(ctx)
	return q, err
}

func parseTime(name, text string, step int64) (int64, error) {
	at, err := time.Parse(layoutOf(step), text)
	if err == nil && at.Unix() >= 0 {
		return at.Truncate(time.Hour).Unix(), nil
	} else if step == ledger.Hour {
		return 0, invalid("%s time is invalid. Valid format is: yyyy-MM-ddThh:mm:ssZ.", name)
	}
	return 0, invalid("%s time is invalid. Valid format is: yyyy-MM-dd.", name)
}

// each calls found with the charges that the query's filter matches.
func (s *service) each(ctx context.Context, q *query, found func(*item) error) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	current := item{region: s.usage.Region}
	return q.book.ChargesOf(ctx, q.account, q.Period, q.step, func(c *usage.Charge) error {
		current.Charge = c
		if !q.matches(&current) {
			return nil
		}
		return found(&current)
	})
}

// newPager returns a pager whose tokens are valid only for the same request. The caller must clear the request's own
// token field.
func newPager[T any](request any, token *string, limit int) (*awshttp.Pager[T], error) {
	text, _ := json.Marshal(request) // cannot fail: it was decoded from JSON
	return awshttp.NewPager[T](strconv.FormatUint(xxhash.Sum64(text), 36), opt.Value(token), limit,
		errs.New(errs.Invalid, "InvalidNextTokenException", "The pagination token does not belong to this request."))
}
