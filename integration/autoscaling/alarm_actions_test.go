package autoscaling

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestAlarmActsWithTheRightsOfItsAuthor(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, testAlarmActsWithTheRightsOfItsAuthor)
}

func testAlarmActsWithTheRightsOfItsAuthor(t *testing.T, c *cloudtest.Cloud) {
	const (
		put = putAlarm + "busy Namespace=AWS/EC2 MetricName=CPUUtilization Tags#1.Key=kept Tags#1.Value=yes " +
			"Dimensions#1.Name=InstanceId Dimensions#1.Value={i} " +
			"AlarmActions#1=arn:aws:automate:us-east-1:ec2:stop AlarmActions#2=arn:aureole:webhook:::pager"
		actions = "monitoring:DescribeAlarmHistory AlarmName=busy"
		inState = "ec2:DescribeInstances Filter.1.Name=instance-state-name Filter.1.Value="
	)
	f := newFixture(t, c.Start())
	var message atomic.Pointer[[]byte]
	hook := c.Serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // checked below
		message.Store(&body)
	}))
	testutil.MustGet(f.s.CLI("admin", "target", "put", "pager", "--kind", "webhook", "--url", hook))(t)
	f.keep("i", "ec2:RunInstances LaunchTemplate.LaunchTemplateName=web MinCount=1 MaxCount=1", "instanceId")
	f.await(inState+"running", "instanceId", "{i}")
	policy := func(action string) string {
		return strings.Join([]string{
			statement("Allow", "cloudwatch:* "+action, "*", `"IpAddress":{"aws:SourceIp":"`+c.Client.IP.String()+`"}`),
			statement("Deny", "*", "*", `"StringEquals":{"aws:ResourceTag/kept":"yes"}`),
			statement("Deny", "*", "*", `"StringEquals":{"cloudwatch:namespace":"No"}`),
		}, ",")
	}
	author := f.user("author", policy("ec2:RebootInstances"))
	author.refuses(put, "AccessDenied", "ec2:StopInstances")
	f.setPolicy("author", policy("ec2:StopInstances"))
	author.do(put)
	author.refuses("monitoring:DeleteAlarms AlarmNames#1=absent AlarmNames#2=busy", "AccessDenied", "alarm:busy")
	author.refuses("monitoring:PutMetricData Namespace=No", "AccessDenied", "PutMetricData")

	f.setPolicy("author", policy("ec2:RebootInstances"))
	f.do(raise + "busy")
	f.await(actions, "HistorySummary", ".*not authorized to perform: ec2:StopInstances.*")
	f.await(actions, "HistorySummary", ".*Successfully executed action arn:aureole:webhook.*")
	f.has(inState+"running", "instanceId", "{i}")
	got := string(*message.Load())
	if !strings.Contains(got, `"NewStateValue":"ALARM"`) || !strings.Contains(got, f.names["i"]) {
		t.Errorf("the webhook got %s, want the state and the instance", got)
	}
	f.setPolicy("author", policy("ec2:StopInstances"))
	f.do(raise+"busy StateValue=OK", raise+"busy")
	f.await(inState+"stopped", "instanceId", "{i}")
}
