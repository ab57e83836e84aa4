package cloudwatch

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestCustomMetricsSurviveAKill(t *testing.T) {
	c, ctx, began := start(t), t.Context(), time.Now().Truncate(time.Minute).Add(-time.Hour)
	a, b := dimension("A", "1"), dimension("B", "2")
	put := &cloudwatch.PutMetricDataInput{Namespace: new("App")}
	for n := range 1000 { // each of ten minutes has the samples 1 to 100, multiplied by its number
		put.MetricData = append(put.MetricData, types.MetricDatum{
			MetricName: new("Latency"), Dimensions: slices.Concat(b, a), Unit: "Seconds",
			Value:     new(float64((n%100 + 1) * (n/100 + 1))),
			Timestamp: new(began.Add(time.Duration(n) * time.Minute / 100)),
		})
	}
	testutil.MustGet(c.PutMetricData(ctx, put))(t)
	c.server.Kill()
	testutil.Must(t, c.server.Start())
	for message, bad := range map[string]types.MetricDatum{
		"NaN": {Value: new(math.NaN())}, "2^360": {Value: new(1e200)},
		"member.2.Timestamp": {Value: new(1.0), Timestamp: new(began.AddDate(0, 0, -15))},
		"same size":          {Values: []float64{1}, Counts: []float64{1, 2}},
		"twice":              {Value: new(1.0), Dimensions: slices.Concat(a, a)},
	} {
		bad.MetricName = new("Bad")
		put.MetricData = append(put.MetricData[:1], bad)
		_, err := c.PutMetricData(ctx, put)
		wantError(t, err, "InvalidParameterValue", message)
		if _, typed := errors.AsType[*types.InvalidParameterValueException](err); !typed {
			t.Errorf("got %v, want the SDK's type of the error", err)
		}
	}

	p := testutil.MustGet(c.GetMetricStatistics(ctx, &cloudwatch.GetMetricStatisticsInput{
		Namespace: new("App"), MetricName: new("Latency"), Dimensions: slices.Concat(a, b), Period: aws.Int32(60),
		StartTime: &began, EndTime: new(time.Now()), Statistics: types.StatisticSum.Values(),
		ExtendedStatistics: []string{"p90"},
	}))(t).Datapoints[0]
	got := fmt.Sprintln(p.Timestamp.Sub(began), *p.SampleCount, *p.Sum, *p.Average, *p.Minimum, *p.Maximum,
		p.ExtendedStatistics, p.Unit)
	if want := "0s 100 5050 50.5 1 100 map[p90:90] Seconds\n"; got != want {
		t.Errorf("the first minute has %q, want %q", got, want)
	}
	listed := testutil.MustGet(c.ListMetrics(ctx, &cloudwatch.ListMetricsInput{Namespace: new("App")}))(t).Metrics
	stat := &types.MetricStat{Metric: &listed[0], Period: aws.Int32(120), Stat: new("Maximum")}
	pages := cloudwatch.NewGetMetricDataPaginator(c, &cloudwatch.GetMetricDataInput{
		StartTime: &began, EndTime: new(time.Now()), MaxDatapoints: aws.Int32(3),
		MetricDataQueries: []types.MetricDataQuery{
			{Id: new("m"), MetricStat: stat},
			{Id: new("e"), Expression: new("RUNNING_SUM(m) / 100")},
		},
	})
	values, count := map[string][]float64{}, 0
	for ; pages.HasMorePages(); count++ {
		for _, r := range testutil.MustGet(pages.NextPage(ctx))(t).MetricDataResults {
			values[*r.Label] = append(values[*r.Label], r.Values...)
		}
	}
	if got, want := fmt.Sprint(len(listed), count, values),
		"1 4 map[Latency:[1000 800 600 400 200] e:[30 20 12 6 2]]"; got != want {
		t.Errorf("metrics, pages and values: got %s, want %s", got, want)
	}
}

func TestBadAlarmsAreRefusedByName(t *testing.T) {
	type input = cloudwatch.PutMetricAlarmInput
	c := start(t)
	cases := map[string]func(*input){
		"ThresholdMetricId":      func(in *input) { in.ThresholdMetricId = new("band") },
		"LessThanLowerThreshold": func(in *input) { in.ComparisonOperator = "LessThanLowerThreshold" },
		"DatapointsToAlarm":      func(in *input) { in.DatapointsToAlarm = aws.Int32(4) },
		"tm999":                  func(in *input) { in.Statistic, in.ExtendedStatistic = "", new("tm999") },
		"AWS/":                   func(in *input) { in.Period = aws.Int32(10) },
		"multiple of 60":         func(in *input) { in.Period = aws.Int32(90) },
		"86400":                  func(in *input) { in.EvaluationPeriods = aws.Int32(1441) },
	}
	for message, action := range map[string]string{
		"no target": "arn:aureole:webhook:::none", "ec2:start": "arn:aws:automate:us-east-1:ec2:start",
		"this account": "arn:aws:autoscaling:us-east-1:111122223333:scalingPolicy:x", "http": "http://127.0.0.1/",
	} {
		cases[message] = func(in *input) { in.OKActions = []string{action} }
	}
	for message, change := range cases {
		in := cpuAlarm("a", "i-1")
		change(in)
		_, err := c.PutMetricAlarm(t.Context(), in)
		wantError(t, err, "ValidationError", message)
	}
	_, err := c.SetAlarmState(t.Context(),
		&cloudwatch.SetAlarmStateInput{AlarmName: new("a"), StateValue: "OK", StateReason: new("r")})
	wantError(t, err, "ResourceNotFound", "does not exist")
	_, err = c.ListMetricStreams(t.Context(), nil)
	wantError(t, err, "InvalidAction", "ListMetricStreams")
}

func TestCompositeAlarmsAndDashboardsSurviveAKill(t *testing.T) {
	c, ctx := start(t), t.Context()
	const recovery, topic = "arn:aws:automate:us-east-1:ec2:recover", "arn:aws:sns:us-east-1:111122223333:none"
	child := cpuAlarm("child", c.launch(1, nil)[0], recovery, topic)
	child.MetricName, child.TreatMissingData = new("None"), new("ignore")
	testutil.MustGet(c.PutMetricAlarm(ctx, child))(t)
	c.raise("child")
	c.awaitHistory("child", "Successfully executed action "+recovery)
	c.awaitHistory("child", "Failed to execute action "+topic)
	put := func(name, rule string) error {
		_, err := c.PutCompositeAlarm(ctx, &cloudwatch.PutCompositeAlarmInput{AlarmName: &name, AlarmRule: &rule})
		return err
	}
	testutil.Must(t, errors.Join(put("parent", "ALARM(child)"), put("top", "ALARM(parent)")))
	wantError(t, put("parent", "OK(top)"), "ValidationError", "itself")
	wantError(t, put("parent", "OK(none)"), "ValidationError", "none does not exist")
	wantError(t, put("child", "TRUE"), "ValidationError", "MetricAlarm")
	board := &cloudwatch.PutDashboardInput{DashboardName: new("ops"), DashboardBody: new("{}")}
	_, err := c.PutDashboard(ctx, board)
	wantError(t, err, "InvalidParameterInput", "widgets")
	board.DashboardBody = new(`{"widgets": []}`)
	testutil.MustGet(c.PutDashboard(ctx, board))(t)
	c.server.Kill()
	testutil.Must(t, c.server.Start())

	var top types.CompositeAlarm
	testutil.Eventually(t, "the top alarm is raised", func() bool {
		in := &cloudwatch.DescribeAlarmsInput{ParentsOfAlarmName: new("parent")}
		top = testutil.MustGet(c.DescribeAlarms(ctx, in))(t).CompositeAlarms[0]
		return top.StateValue == "ALARM"
	})
	_, err = c.DeleteAlarms(ctx, &cloudwatch.DeleteAlarmsInput{AlarmNames: []string{"child"}})
	wantError(t, err, "ValidationError", "depends")
	for _, names := range [][]string{{"top"}, {"parent", "child"}} {
		testutil.MustGet(c.DeleteAlarms(ctx, &cloudwatch.DeleteAlarmsInput{AlarmNames: names}))(t)
	}
	testutil.MustGet(c.ListTagsForResource(ctx, &cloudwatch.ListTagsForResourceInput{ResourceARN: top.AlarmArn}))(t)
	listed := testutil.MustGet(c.ListDashboards(ctx, nil))(t).DashboardEntries[0]
	get := &cloudwatch.GetDashboardInput{DashboardName: listed.DashboardName}
	if got := *testutil.MustGet(c.GetDashboard(ctx, get))(t).DashboardBody; got != *board.DashboardBody {
		t.Errorf("the dashboard is %s, want %s", got, *board.DashboardBody)
	}
	testutil.MustGet(c.DeleteDashboards(ctx, &cloudwatch.DeleteDashboardsInput{DashboardNames: []string{"ops"}}))(t)
	_, err = c.GetDashboard(ctx, get)
	wantError(t, err, "ResourceNotFound", "ops")
}
