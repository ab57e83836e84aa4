//go:build automation

package autoscaling

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Cloud Custodian reads the tags of these three types only by the tagging API.
func TestCloudCustodianListsAndTags(t *testing.T) {
	f, dir := newProcessFixture(t), t.TempDir()
	f.do(putAlarm+"a", "elb:CreateLoadBalancer LoadBalancerName=c Scheme=internal Subnets#1={a} Listeners#1.Protocol=TCP "+
		"Listeners#1.LoadBalancerPort=80 Listeners#1.InstancePort=80")
	testutil.MustGet(f.client.Do(tenant.JSON("kms", "TrentService.CreateKey", "{}")))(t)
	run := func(name, policy string) {
		text := "policies:\n"
		for _, kind := range []string{"kms-key", "alarm", "elb"} {
			text += fmt.Sprintf("- {name: %s, resource: aws.%[1]s, %s}\n", kind, policy)
		}
		file, out := filepath.Join(dir, name+".yml"), filepath.Join(dir, name)
		testutil.Must(t, os.WriteFile(file, []byte(text), 0o600))
		log := harness.Run(t, harness.Command{
			Path: harness.Tool(t, "custodian"), Args: []string{"run", "--cache-period", "0", "-s", out, file},
			Env: f.process.AWSEnv(), Timeout: 5 * time.Minute,
		})
		for _, kind := range []string{"kms-key", "alarm", "elb"} {
			var found []any
			testutil.Must(t,
				json.Unmarshal(testutil.MustGet(os.ReadFile(filepath.Join(out, kind, "resources.json")))(t), &found))
			if len(found) != 1 {
				t.Fatalf("the policy %s has found %d resources of the type %s, want 1:\n%s", name, len(found), kind,
					log)
			}
		}
	}
	run("tag", `filters: [{"tag:owner": absent}], actions: [{type: tag, key: owner, value: ops}]`)
	run("untag", `filters: [{"tag:owner": ops}], actions: [{type: remove-tag, tags: [owner]}]`)
	run("list", `filters: [{"tag:owner": absent}]`)
}
