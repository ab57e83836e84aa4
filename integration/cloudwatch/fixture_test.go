package cloudwatch

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/smithy-go"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// cloud is a server with the clients of one caller.
type cloud struct {
	*cloudwatch.Client
	t       testing.TB
	server  *harness.Server
	compute *ec2.Client
}

func start(t testing.TB, args ...string) *cloud {
	s := harness.Start(t, harness.Options{Standalone: len(args) > 0,
		Args: append([]string{"--hypervisor", "test"}, args...)})
	return connect(t, s, s.AccessKey, s.SecretKey)
}

func connect(t testing.TB, s *harness.Server, access, secret string) *cloud {
	c := aws.Config{
		Region: s.Region, BaseEndpoint: &s.Endpoint,
		Credentials: credentials.NewStaticCredentialsProvider(access, secret, ""),
	}
	return &cloud{cloudwatch.NewFromConfig(c), t, s, ec2.NewFromConfig(c)}
}

// launch returns the IDs of new instances with detailed monitoring, once the last of them runs.
func (c *cloud) launch(n int32, subnet *string) (ids []string) {
	image := testutil.MustGet(c.compute.DescribeImages(c.t.Context(), nil))(c.t).Images[0].ImageId
	in := &ec2.RunInstancesInput{ImageId: image, MinCount: &n, MaxCount: &n, InstanceType: "t3.nano", SubnetId: subnet}
	for _, i := range testutil.MustGet(c.compute.RunInstances(c.t.Context(), in))(c.t).Instances {
		ids = append(ids, *i.InstanceId)
	}
	c.awaitInstance(ids[n-1], "running")
	testutil.MustGet(c.compute.MonitorInstances(c.t.Context(), &ec2.MonitorInstancesInput{InstanceIds: ids}))(c.t)
	return ids
}

func (c *cloud) awaitInstance(id, state string) {
	c.t.Helper()
	testutil.Eventually(c.t, id+" is "+state, func() bool {
		out, err := c.compute.DescribeInstances(c.t.Context(), &ec2.DescribeInstancesInput{InstanceIds: []string{id}})
		return err == nil && string(out.Reservations[0].Instances[0].State.Name) == state
	})
}

func dimension(name, value string) []types.Dimension {
	return []types.Dimension{{Name: &name, Value: &value}}
}

// cpuAlarm defines an alarm that a simulated instance never raises.
func cpuAlarm(name, instance string, actions ...string) *cloudwatch.PutMetricAlarmInput {
	return &cloudwatch.PutMetricAlarmInput{
		AlarmName: &name, Namespace: new("AWS/EC2"), MetricName: new("CPUUtilization"), Statistic: "Average",
		Dimensions: dimension("InstanceId", instance), Period: aws.Int32(60), EvaluationPeriods: aws.Int32(3),
		ComparisonOperator: "GreaterThanThreshold", Threshold: new(80.0), AlarmActions: actions,
	}
}

// raise makes an alarm enter the state ALARM.
func (c *cloud) raise(name string) {
	for _, state := range []types.StateValue{"OK", "ALARM"} {
		in := &cloudwatch.SetAlarmStateInput{AlarmName: &name, StateValue: state, StateReason: new("test")}
		testutil.MustGet(c.SetAlarmState(c.t.Context(), in))(c.t)
	}
}

func (c *cloud) awaitHistory(name, text string) {
	c.t.Helper()
	testutil.Eventually(c.t, "the history of "+name+" has "+text, func() bool {
		out, err := c.DescribeAlarmHistory(c.t.Context(), &cloudwatch.DescribeAlarmHistoryInput{AlarmName: &name})
		return err == nil && slices.ContainsFunc(out.AlarmHistoryItems, func(item types.AlarmHistoryItem) bool {
			return strings.Contains(*item.HistorySummary, text)
		})
	})
}

// wantError checks the code of an error, and a part of its message.
func wantError(t testing.TB, err error, code, message string) {
	t.Helper()
	if e, ok := errors.AsType[smithy.APIError](err); !ok || e.ErrorCode() != code ||
		!strings.Contains(e.ErrorMessage(), message) {
		t.Errorf("got %v, want %s with %q", err, code, message)
	}
}
