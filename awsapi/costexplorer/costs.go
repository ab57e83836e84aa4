package costexplorer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/shopspring/decimal"

	"github.com/aureole-cloud/aureole/awsapi/costexplorer/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
)

const (
	pageGroups, maxPeriods = 5000, 1200
	quantityMetric         = "UsageQuantity"
	noUnit                 = "N/A"
)

// groupTotal is the total of one group's charges in one period.
type groupTotal struct {
	period         int
	keys           []string
	cost, quantity decimal.Decimal
	unit           string
}

// parseMetrics accepts metric names as spelled in the API reference or in the model's enum. Without discounts and
// reservations, all cost metrics are equal.
func parseMetrics(names []string) (metrics []string, _ error) {
	all := []string{
		"AmortizedCost", "BlendedCost", "NetAmortizedCost", "NetUnblendedCost", "UnblendedCost", quantityMetric,
	}
	for _, name := range names {
		at := slices.IndexFunc(all, func(m string) bool {
			return strings.EqualFold(m, strings.ReplaceAll(name, "_", ""))
		})
		if at < 0 {
			return nil, invalid("The metric %q is not supported. Valid values are %s.", errs.Clip(name),
				strings.Join(all, ", "))
		}
		if !slices.Contains(metrics, all[at]) {
			metrics = append(metrics, all[at])
		}
	}
	if metrics == nil {
		return nil, invalid("Selected metrics cannot be null")
	}
	return metrics, nil
}

func parseGroups(definitions []model.GroupDefinition) (all []attribute, _ error) {
	if len(definitions) > 2 {
		return nil, invalid("Only two values for GroupBy are allowed")
	}
	for _, d := range definitions {
		switch key := opt.Value(d.Key); {
		case d.Type == "DIMENSION":
			a, err := dimension(key)
			if err != nil {
				return nil, err
			}
			all = append(all, a)
		case d.Type == "TAG" && key != "" && utf8.RuneCountInString(key) <= 128:
			all = append(all, func(i *item) string { return key + "$" + i.tags()[key] })
		default:
			return nil, invalid("A group definition needs the Type DIMENSION or TAG, and a Key of 1 to 128 characters.")
		}
	}
	return all, nil
}

func (s *service) getCostAndUsageWithResources(
	ctx context.Context, r *awsjson.Request, in *model.GetCostAndUsageWithResourcesRequest,
) (*model.GetCostAndUsageWithResourcesResponse, error) {
	out, err := s.getCostAndUsage(ctx, r, (*model.GetCostAndUsageRequest)(in))
	return (*model.GetCostAndUsageWithResourcesResponse)(out), err
}

// getCostAndUsage returns costs by period and group. Pages are counted in groups, so a period can span pages. A page
// token holds the last position returned: a four-digit period index followed by the group's keys.
func (s *service) getCostAndUsage(
	ctx context.Context, r *awsjson.Request, in *model.GetCostAndUsageRequest,
) (*model.GetCostAndUsageResponse, error) {
	metrics, badMetric := parseMetrics(in.Metrics)
	groups, badGroup := parseGroups(in.GroupBy)
	request := *in
	request.NextPageToken = nil
	pager, badToken := newPager[*groupTotal](request, in.NextPageToken, pageGroups)
	if err := cmp.Or(badMetric, badGroup, badToken); err != nil {
		return nil, err
	}
	step := map[string]int64{"HOURLY": ledger.Hour, "DAILY": ledger.Day, "MONTHLY": usage.Month}[in.Granularity]
	q, err := s.newQuery(ctx, r, in.TimePeriod, step, in.Filter)
	if err != nil {
		return nil, err
	}
	// step is in seconds, or 0 for calendar months.
	if (q.End-q.Start)/cmp.Or(step, 31*ledger.Day) > maxPeriods {
		return nil, invalid("A time period can have at most %d hours, days or months.", maxPeriods)
	}
	// Period i runs from cuts[i] to cuts[i+1].
	cuts := q.Cuts(step)
	previous, _ := strconv.Atoi(pager.After[:min(len(pager.After), 4)]) // the period in which the last page has ended
	first := max(0, min(previous, len(cuts)-1))
	q.Start = cuts[first]
	if err := s.aggregatePage(ctx, q, cuts, groups, pager); err != nil {
		return nil, err
	}
	sums, last := pager.Items, len(cuts)-2
	if pager.Next != nil {
		last = sums[len(sums)-1].period
	}
	// Do not repeat a period that the previous page completed.
	if pager.After != "" && (len(sums) == 0 || sums[0].period > first) {
		first++
	}
	out := &model.GetCostAndUsageResponse{
		NextPageToken: pager.Next, GroupDefinitions: in.GroupBy, ResultsByTime: []model.ResultByTime{},
		DimensionValueAttributes: []model.DimensionValuesWithAttributes{},
	}
	for period := first; period <= last; period++ {
		n, _ := slices.BinarySearchFunc(sums, period+1, func(s *groupTotal, next int) int { return s.period - next })
		out.ResultsByTime = append(out.ResultsByTime, q.result(cuts[period], cuts[period+1], sums[:n], metrics))
		sums = sums[n:]
	}
	return out, nil
}

// aggregatePage totals the query's charges by period and group, and fills a page with the totals. cuts holds the period
// boundaries. Totals that sort beyond the page are dropped early to bound memory.
func (s *service) aggregatePage(
	ctx context.Context, q *query, cuts []int64, by []attribute, page *awshttp.Pager[*groupTotal],
) error {
	sums, last := map[string]*groupTotal{}, "" // keyed by page position; positions after last have been dropped
	err := s.each(ctx, q, func(i *item) error {
		next, _ := slices.BinarySearch(cuts, i.Start+1)
		keys := opt.Map(by, func(a attribute) string { return a(i) })
		position := fmt.Sprintf("%04d%q", next-1, keys)
		if position <= page.After || last != "" && position > last {
			return nil
		}
		to := sums[position]
		if to == nil {
			to = &groupTotal{period: next - 1, keys: keys, unit: i.Unit.Name}
			sums[position] = to
		}
		to.cost, to.quantity = to.cost.Add(i.Cost()), to.quantity.Add(i.Quantity)
		if to.unit != i.Unit.Name {
			to.unit = noUnit
		}
		if len(sums) > 2*pageGroups {
			last = slices.Sorted(maps.Keys(sums))[pageGroups]
			maps.DeleteFunc(sums, func(position string, _ *groupTotal) bool { return position > last })
		}
		return nil
	})
	for _, position := range slices.Sorted(maps.Keys(sums)) {
		page.Add(sums[position], position)
	}
	return err
}

// result builds the result for one period. As in AWS, Total is set only if there are no groups.
func (q *query) result(start, end int64, sums []*groupTotal, metrics []string) model.ResultByTime {
	format := func(at int64) *string { return new(time.Unix(at, 0).UTC().Format(layoutOf(q.step))) }
	out := model.ResultByTime{
		TimePeriod: &model.DateInterval{Start: format(start), End: format(end)}, Estimated: new(end > q.book.Closed),
		Total: map[string]model.MetricValue{}, Groups: []model.Group{},
	}
	if len(sums) == 0 {
		sums = []*groupTotal{{unit: noUnit}}
	}
	currency := cmp.Or(q.book.Currency(start), noUnit)
	for _, s := range sums {
		values := map[string]model.MetricValue{}
		for _, name := range metrics {
			values[name] = model.MetricValue{Amount: new(s.cost.String()), Unit: &currency}
			if name == quantityMetric {
				values[name] = model.MetricValue{Amount: new(s.quantity.String()), Unit: &s.unit}
			}
		}
		if len(s.keys) == 0 {
			out.Total = values
		} else {
			out.Groups = append(out.Groups, model.Group{Keys: s.keys, Metrics: values})
		}
	}
	return out
}
