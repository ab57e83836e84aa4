package quick

import (
	"time"
)

const loadAlarm = `"AlarmName":"busy","Namespace":"App","MetricName":"Load","Statistic":"Sum","Period":60,
	"EvaluationPeriods":1,"Threshold":50,"ComparisonOperator":"GreaterThanThreshold"`

func (c *client) putLoad(value int) {
	c.must(api("monitoring:PutMetricData", `{"Namespace":"App","MetricData":[{"MetricName":"Load","Value":%d}]}`, value))
}

func alarmFollowsMetric(c *client) {
	c.must(api("monitoring:PutMetricAlarm", "{%s}", loadAlarm))
	alarms := api("monitoring:DescribeAlarms", "{}")
	c.want(alarms, "StateValue", "INSUFFICIENT_DATA")
	c.putLoad(30)
	c.putLoad(30)
	c.await(alarms, "StateValue", "ALARM")
	c.putLoad(30)
	c.await(alarms, "StateValue", "OK")
}

func metricFilterCountsLogEvents(c *client) {
	c.must(api("logs:CreateLogGroup", `{"logGroupName":"app"}`))
	c.must(api("logs:CreateLogStream", `{"logGroupName":"app","logStreamName":"web"}`))
	c.must(api("logs:PutMetricFilter", `{"logGroupName":"app","filterName":"errors","filterPattern":"ERROR",
		"metricTransformations":[{"metricNamespace":"App","metricName":"Load","metricValue":"90"}]}`))
	c.must(api("monitoring:PutMetricAlarm", "{%s}", loadAlarm))
	c.must(api("logs:PutLogEvents", `{"logGroupName":"app","logStreamName":"web","logEvents":[
		{"timestamp":%d,"message":"INFO started"},{"timestamp":%[1]d,"message":"ERROR full"}]}`, time.Now().UnixMilli()))
	c.want(api("logs:FilterLogEvents", `{"logGroupName":"app","filterPattern":"ERROR"}`), "message", "ERROR full")
	c.await(api("monitoring:DescribeAlarms", "{}"), "StateValue", "ALARM")
}

func auditLogRecordsCallers(c *client) {
	alice := c.createUser(allow("ec2:CreateVpc", ""))
	vpc := alice.must(api("ec2:CreateVpc", "CidrBlock=10.0.0.0/16")).Text("vpcId")
	alice.wantError(api("ec2:DeleteVpc", "VpcId=%s", vpc), "UnauthorizedOperation")
	lookup := api("cloudtrail:LookupEvents", `{"LookupAttributes":[{"AttributeKey":"Username","AttributeValue":"alice"}]}`)
	c.await(lookup, "EventName", "DeleteVpc", "CreateVpc")
	other := c.node.CreateAccount("other")
	c.withKeys(other.AccessKey, other.SecretKey, "").want(lookup, "EventName")
}

func requestsAreMetered(c *client) {
	c.must(s3("PUT", "/shop", ""))
	c.must(s3("PUT", "/shop/key", "data"))
	for range 3 {
		c.must(s3("GET", "/shop/key", ""))
	}
	c.wantUsage("Requests-Tier2", 3)
}

func tagsReachTheOwningService(c *client) {
	q := c.createQueue("work", "")
	c.must(api("tagging:TagResources", `{"ResourceARNList":[%q],"Tags":{"team":"blue"}}`, q.arn))
	c.want(api("sqs:ListQueueTags", `{"QueueUrl":%q}`, q.url), "team", "blue")
	find := api("tagging:GetResources", `{"TagFilters":[{"Key":"team"}]}`)
	c.want(find, "ResourceARN", q.arn)
	c.must(api("sqs:UntagQueue", `{"QueueUrl":%q,"TagKeys":["team"]}`, q.url))
	c.want(find, "ResourceARN")
}
