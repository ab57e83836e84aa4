package server_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func logsCall(action, body string, args ...any) tenant.Call {
	return tenant.JSON("logs", "Logs_20140328."+action, body, args...)
}

func (r *resident) useLogGroups() {
	inGroup := func(action, members string, args ...any) {
		r.must(logsCall(action, `{"logGroupName":"g",`+members+`}`, args...))
	}
	inGroup("CreateLogGroup", `"tags":{"team":"blue"}`)
	inGroup("PutRetentionPolicy", `"retentionInDays":7`)
	inGroup("CreateLogStream", `"logStreamName":"s"`)
	inGroup("PutLogEvents", `"logStreamName":"s","logEvents":[{"timestamp":%d,"message":"m"}]`, time.Now().UnixMilli())
	inGroup("PutMetricFilter", `"filterName":"f","filterPattern":"",`+
		`"metricTransformations":[{"metricName":"m","metricNamespace":"n","metricValue":"1"}]`)
	r.must(logsCall("PutResourcePolicy", `{"policyName":"p","policyDocument":%q}`,
		fmt.Sprintf(`{"Statement":`+logsForAccount+`}`, "logs:*", "*", r.Account)))
	r.must(logsCall("CreateLogGroup", `{"logGroupName":"deleted"}`))
	r.must(logsCall("DeleteLogGroup", `{"logGroupName":"deleted"}`))
}

func TestComputeOnlyHostDeliversToLogGroupsAsTheRoleMay(t *testing.T) {
	h := newHostile(t, "127.0.7.3", "127.0.7.4")
	owner := h.bob
	role := owner.must(tenant.Query("iam", "CreateRole", "RoleName=flows&AssumeRolePolicyDocument=%s", url.QueryEscape(
		`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"Service":"`+flowlog.RoleService+`"}}}`,
	))).Text("Arn")
	id := owner.must(tenant.Query("ec2", "CreateFlowLogs", "ResourceType=VPC&TrafficType=ALL&LogGroupName=flows&"+
		"ResourceId.1=%s&DeliverLogsPermissionArn=%s", owner.newVPC(), role)).Text("item")
	for _, c := range []struct{ allowed, stream, status string }{
		{"Put*", "eni-1-all", "FAILED"}, {"Create*", "eni-1-all", "FAILED"}, {"*", "payments", "FAILED"},
		{"*", "eni-1-all", "SUCCESS"},
	} {
		owner.must(tenant.Query("iam", "PutRolePolicy", "RoleName=flows&PolicyName=p&PolicyDocument=%s",
			strings.Replace(tenant.Policy, "s3:GetObject", "logs:"+c.allowed, 1)))
		var body bytes.Buffer
		z := gzip.NewWriter(&body)
		fmt.Fprintf(z, "action\n%s %d ACCEPT\n", c.stream, time.Now().Unix())
		testutil.Must(t, z.Close())
		stored := testutil.MustGet(h.host.FlowLogDelivery()(t.Context(),
			&flowlog.File{FlowLog: id, Account: owner.Account, Group: "flows", Role: role, Body: body.Bytes()}))(t)
		found := tenant.Body(owner.send(logsCall("FilterLogEvents", `{"logGroupName":"flows"}`)).Body)
		status := owner.must(tenant.Query("ec2", "DescribeFlowLogs", "")).Text("deliverLogsStatus")
		if status != c.status || stored != (status == "SUCCESS") || stored != (found.Text("message") == "ACCEPT") {
			t.Errorf("%+v: stored is %t with the status %s and the events %s", c, stored, status, found)
		}
	}
}
