//go:build long

package cloudwatch

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// samples returns the times of an instance's datapoints in the last hour, once for each sample.
func (c *cloud) samples(id, metric string) (times []int64, _ error) {
	out, err := c.GetMetricStatistics(c.t.Context(), &cloudwatch.GetMetricStatisticsInput{
		Namespace: new("AWS/EC2"), MetricName: &metric, Dimensions: dimension("InstanceId", id),
		StartTime: new(time.Now().Add(-time.Hour)), EndTime: new(time.Now()), Period: aws.Int32(60),
		Statistics: []types.Statistic{"SampleCount"},
	})
	for i := 0; err == nil && i < len(out.Datapoints); i++ {
		p := out.Datapoints[i]
		times = append(times, slices.Repeat([]int64{p.Timestamp.Unix()}, int(*p.SampleCount))...)
	}
	return times, err
}

// Three nodes have the store, and the instance runs on one compute-only host and then on another.
func TestMetricsAndAlarmsOutliveHostsAndTheCoordinator(t *testing.T) {
	nodes := map[string]*cloud{}
	join := func(name string, args ...string) {
		args = append(args, "--node-name", name, "--cluster-address", "127.0.0.1:0", "--election-timeout", "3s")
		if len(nodes) > 0 {
			args = append(args, "--join", testutil.MustGet(nodes["a"].server.Token())(t))
		}
		nodes[name] = start(t, args...)
	}
	join("a") // its hypervisor brings the image
	join("b", "--hypervisor", "off")
	join("c", "--hypervisor", "off")
	join("first", "--compute-only")
	a := nodes["a"]
	testutil.MustGet(a.server.ClusterWhen(3*time.Minute, harness.Cluster.Settled))(t)
	testutil.MustGet(a.server.CLI("cluster", "cordon", "a"))(t)
	id := a.launch(1, nil)[0]
	awaitSample := func(c *cloud, metric string, after int64) (times []int64) {
		testutil.Must(t, testutil.Poll(4*time.Minute, func() (err error) {
			time.Sleep(time.Second)
			if times, err = c.samples(id, metric); len(times) == 0 || slices.Max(times) <= after {
				return errors.Join(err, fmt.Errorf("the samples are of %v, want one after %d", times, after))
			}
			return nil
		}))
		return times
	}
	before := awaitSample(a, "CPUUtilization", 0)
	join("second", "--compute-only")
	testutil.MustGet(a.server.CLI("cluster", "drain", "first"))(t)
	testutil.MustGet(a.server.ClusterWhen(3*time.Minute, func(c harness.Cluster) (moved bool) {
		for _, h := range c.Hosts {
			moved = moved || h.Name == "first" && len(h.Instances)+h.Volumes == 0
		}
		return moved
	}))(t)
	a.awaitInstance(id, "running")

	in := cpuAlarm("load", id)
	in.Namespace, in.Period, in.EvaluationPeriods = new("App"), aws.Int32(10), aws.Int32(1)
	testutil.MustGet(a.PutMetricAlarm(t.Context(), in))(t)
	var coordinator *cloud
	for _, n := range testutil.MustGet(a.server.ClusterWhen(3*time.Minute, harness.Cluster.Settled))(t).Nodes {
		if n.Coordinator {
			coordinator = nodes[n.Name]
		}
	}
	testutil.MustGet(coordinator.PutMetricData(t.Context(), &cloudwatch.PutMetricDataInput{
		Namespace: in.Namespace, MetricData: []types.MetricDatum{{
			MetricName: in.MetricName, Dimensions: in.Dimensions, Value: new(99.0), StorageResolution: aws.Int32(1),
			Timestamp: new(time.Now().Add(time.Minute)),
		}},
	}))(t)
	coordinator.server.Kill()
	nodes["first"].server.Kill()
	killed := time.Now().Unix()
	var want []int64
	for name, n := range nodes {
		if !n.server.Running() {
			continue
		}
		c := connect(t, n.server, a.server.AccessKey, a.server.SecretKey)
		got := awaitSample(c, "CPUUtilization", killed)
		if want == nil {
			want = slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, got))))
		}
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			t.Errorf("%s has samples of %v, want %v", name, got, want)
		}
		c.awaitHistory("load", "to ALARM")
	}

	nodes["second"].server.Kill() // no host is left for the instance
	testutil.Must(t, coordinator.server.Start())
	in = cpuAlarm("lost", id)
	in.MetricName, in.Threshold, in.EvaluationPeriods = new("StatusCheckFailed_System"), new(0.0), aws.Int32(1)
	testutil.MustGet(a.PutMetricAlarm(t.Context(), in))(t)
	awaitSample(a, "StatusCheckFailed_System", time.Now().Truncate(time.Minute).Unix())
	a.awaitHistory("lost", "to ALARM")
	testutil.Must(t, errors.Join(nodes["first"].server.Start(), nodes["second"].server.Start()))
}
