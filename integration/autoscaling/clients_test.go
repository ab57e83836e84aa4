//go:build long

package autoscaling

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestCLIManagesAGroup(t *testing.T) {
	for _, tool := range harness.AWSCLIs() {
		f := newProcessFixture(t)
		aws := func(line string) string {
			t.Helper()
			args := strings.Fields("autoscaling " + f.expand(line) + " --auto-scaling-group-name web --output text")
			args = append(args, "--endpoint-url", f.process.Endpoint) // older versions ignore AWS_ENDPOINT_URL
			command := harness.Command{Path: harness.Tool(t, tool), Env: f.process.AWSEnv(), Args: args}
			return strings.TrimSpace(harness.Run(t, command))
		}
		aws("create-auto-scaling-group --launch-template LaunchTemplateName=web --min-size 0 --max-size 3 " +
			"--desired-capacity 3 --vpc-zone-identifier {a},{b} --tags Key=team,Value=blue")
		f.settles(3)
		aws("execute-policy --policy-name " + aws("put-scaling-policy --policy-name less --scaling-adjustment -1 "+
			"--adjustment-type ChangeInCapacity --query PolicyARN"))
		f.settles(2)
		got := aws("describe-scaling-activities --page-size 3 --query Activities[].StatusCode")
		if strings.Count(got, "Successful") != 4 {
			t.Errorf("%s shows the activities %q, want 4 successful ones", tool, got)
		}
		aws("delete-auto-scaling-group --force-delete")
		f.settles(0)
	}
}

func TestBoto3ManagesAGroup(t *testing.T) {
	f := newProcessFixture(t)
	harness.Run(t, harness.Command{
		Path: harness.Tool(t, "python"), Env: f.process.AWSEnv(),
		Args: []string{testutil.MustGet(filepath.Abs("testdata/groups.py"))(t), f.names["image"]},
	})
}

func TestLargeGroupKeepsItsNewestActivities(t *testing.T) {
	f := newProcessFixture(t)
	f.do(create + " MaxSize=600 DesiredCapacity=600")
	f.settles(600)
	f.do(resize + "1")
	f.settles(1)
	page, count := f.do(history), 0
	for ; page.Text("NextToken") != ""; page = f.do(history + " NextToken=" + page.Text("NextToken")) {
		count += len(values(page, "EndTime"))
	}
	if count += len(values(page, "EndTime")); count != 500 {
		t.Errorf("%d finished activities are listed, want 500", count)
	}
}
