package autoscaling

import (
	"testing"
	"time"
)

func TestGroupScalesByTheDepthOfAQueue(t *testing.T) {
	inVirtualTime(t, testGroupScalesByTheDepthOfAQueue)
}

func testGroupScalesByTheDepthOfAQueue(t *testing.T, f *fixture) {
	f.addQueue()
	f.do(create, "sqs:SendMessage QueueUrl={url} MessageBody=job")
	f.keep("policy", "PutScalingPolicy"+web+" PolicyName=p AdjustmentType=ExactCapacity ScalingAdjustment=2",
		"PolicyARN")
	f.do(putAlarm + "deep Namespace=AWS/SQS MetricName=ApproximateNumberOfMessagesVisible Threshold=0 " +
		"Dimensions#1.Name=QueueName Dimensions#1.Value=work AlarmActions#1={policy}")
	time.Sleep(2 * time.Minute) // a sample, and the end of its period
	f.settles(2)
}
