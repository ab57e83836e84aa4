//go:build long

package ec2

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMetricsShowWhatAGuestDoes(t *testing.T) {
	c, began := guests(t), time.Now().Add(-10*time.Minute)
	key, group := c.keyAndGroup(t, "metrics")
	id := *c.run(t, func(in *ec2.RunInstancesInput) {
		in.KeyName, in.SecurityGroupIds = new("metrics"), []string{group}
	})[0].InstanceId
	instance := c.await(t, id, "running", boot)
	testutil.MustGet(c.MonitorInstances(t.Context(), &ec2.MonitorInstancesInput{InstanceIds: []string{id}}))(t)
	sh := c.ssh(t, *instance.PublicIpAddress, key, boot)
	sh.do(t, "dd if=/dev/zero of=/root/file bs=1M count=8; sync")
	sh.do(t, "yes | head -c 1000000")

	client := cloudwatch.New(cloudwatch.Options{Region: c.Region, BaseEndpoint: &c.Endpoint,
		Credentials: c.Options().Credentials})
	ofInstance := types.Dimension{Name: new("InstanceId"), Value: &id}
	ofVolume := types.Dimension{Name: new("VolumeId"), Value: instance.BlockDeviceMappings[0].Ebs.VolumeId}
	await := func(namespace string, d types.Dimension, name string, least, most float64) {
		testutil.Must(t, testutil.Poll(3*time.Minute, func() error {
			time.Sleep(time.Second)
			points := testutil.MustGet(client.GetMetricStatistics(t.Context(), &cloudwatch.GetMetricStatisticsInput{
				Namespace: &namespace, MetricName: &name, Dimensions: []types.Dimension{d}, Period: new(int32(3600)),
				StartTime: &began, EndTime: new(time.Now()), Statistics: []types.Statistic{"Sum"},
			}))(t).Datapoints
			if len(points) == 0 {
				return fmt.Errorf("%s has no data", name)
			} else if sum := *points[0].Sum; sum < least || sum > most {
				return fmt.Errorf("the sum of %s is %v, want %v to %v", name, sum, least, most)
			}
			t.Logf("%s: %v", name, *points[0].Sum)
			return nil
		}))
	}
	await("AWS/EC2", ofInstance, "NetworkOut", 1e6, 1.5e6)
	await("AWS/EC2", ofInstance, "NetworkIn", 1e3, 0.5e6)
	await("AWS/EC2", ofInstance, "EBSWriteBytes", 8<<20, 32<<20)
	await("AWS/EBS", ofVolume, "VolumeWriteBytes", 8<<20, 32<<20)
	await("AWS/EBS", ofVolume, "VolumeTotalWriteTime", 1e-4, 600)
	await("AWS/EC2", ofInstance, "CPUUtilization", 0.01, 300)
	await("AWS/EC2", ofInstance, "StatusCheckFailed", 0, 0)
}
