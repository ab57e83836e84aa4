package cloudwatch

import (
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// BenchmarkIdleRegion reports the cores that a server with 10,000 simulated instances takes: with detailed monitoring
// and 2,000 alarms, and in minutes in which nothing is recorded or evaluated. It takes about ten minutes.
func BenchmarkIdleRegion(b *testing.B) {
	c := start(b)
	block := new("10.0.0.0/16")
	vpc := testutil.MustGet(c.compute.CreateVpc(b.Context(), &ec2.CreateVpcInput{CidrBlock: block}))(b).Vpc
	subnet := testutil.MustGet(c.compute.CreateSubnet(b.Context(),
		&ec2.CreateSubnetInput{VpcId: vpc.VpcId, CidrBlock: block}))(b).Subnet
	var ids []string
	for range 20 {
		ids = append(ids, c.launch(500, subnet.SubnetId)...)
	}
	for _, id := range ids[:2000] {
		testutil.MustGet(c.PutMetricAlarm(b.Context(), cpuAlarm(id, id)))(b)
	}
	const measured = 2 * time.Minute
	cores := func() float64 {
		before := testutil.MustGet(c.server.Usage())(b).CPU
		time.Sleep(measured)
		return float64(testutil.MustGet(c.server.Usage())(b).CPU-before) / float64(measured)
	}
	time.Sleep(3 * time.Minute)
	in := &cloudwatch.DescribeAlarmsInput{StateValue: "INSUFFICIENT_DATA"}
	if left := testutil.MustGet(c.DescribeAlarms(b.Context(), in))(b).MetricAlarms; len(left) > 0 {
		b.Fatalf("the alarm %s has no data after three minutes", *left[0].AlarmName)
	}
	b.ReportMetric(cores(), "cores-with")
	for part := range slices.Chunk(ids, 100) {
		testutil.MustGet(c.DeleteAlarms(b.Context(), &cloudwatch.DeleteAlarmsInput{AlarmNames: part}))(b)
		testutil.MustGet(c.compute.UnmonitorInstances(b.Context(), &ec2.UnmonitorInstancesInput{InstanceIds: part}))(b)
	}
	time.Sleep(10 * time.Second)
	if next := time.Until(time.Now().Truncate(5 * time.Minute).Add(5 * time.Minute)); next < measured {
		time.Sleep(next + 10*time.Second) // basic monitoring records then
	}
	b.ReportMetric(cores(), "cores-without")
}
