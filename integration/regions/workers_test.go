//go:build terraform

package regions

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestTerraformWorkersFailOver deploys examples/workers in both regions, destroys the primary with its guests, and runs
// the commands of the how-to.
func TestTerraformWorkersFailOver(t *testing.T) {
	hosts := map[string]guestHost{"site-a": newGuestHost(t, 0), "site-b": newGuestHost(t, 1)}
	names := map[string]string{"site-a": "us-east-1", "site-b": "us-west-2"} // the provider accepts only AWS's names
	p := startUnpaired(t, func(site string) []string { return append(hosts[site].flags(), "--region", names[site]) })
	for _, s := range []*harness.Server{p.a, p.b} {
		p.addresses[names[s.Region]] = p.addresses[s.Region]
		s.Region = names[s.Region]
	}
	p.join(p.a, p.b)
	asTenant := func(s *harness.Server) *harness.Server {
		return &harness.Server{
			Endpoint: s.Endpoint, Region: s.Region, AccessKey: p.root.AccessKey, SecretKey: p.root.SecretKey,
		}
	}
	deploy := func(s *harness.Server, vars map[string]any) string {
		const example = "../../examples/workers/"
		tf := harness.NewTerraform(t, asTenant(s), example+"main.tf", example+"service.tf", example+"worker.sh")
		tf.Vars = vars
		tf.Vars["image"] = p.cli(s, "image", "tiny", "--force",
			"--dir", filepath.Join(testutil.MustGet(testutil.Cache())(t), "tiny"), "--cmdline", harness.QuickBoot)
		tf.Apply("0 changed, 0 destroyed")
		return tf.Output("bucket")
	}
	p.cli(p.a, "region", "replicate", p.account)
	p.cli(p.b, "region", "replicate", p.account)
	bucket := deploy(p.a, map[string]any{"password": "sesame", "replica_region": p.b.Region})
	run := func(s *harness.Server, line string) string {
		if args, ok := strings.CutPrefix(line, "aureole "); ok {
			return p.cli(s, strings.Fields(strings.ReplaceAll(args, "$account", p.account))...)
		}
		line = `aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }; ` + line // older versions need the flag
		path := "PATH=" + filepath.Dir(harness.Tool(t, "aws")) + ":" + os.Getenv("PATH")
		return harness.Run(t, harness.Command{
			Path: "/bin/sh", Args: []string{"-ec", line}, Env: append(asTenant(s).AWSEnv(), path, "bucket="+bucket),
		})
	}
	run(p.a, "echo coffee | aws s3 cp - s3://$bucket/order-1")
	deploy(p.b, map[string]any{"standby_for_bucket": bucket})
	t.Log(p.cli(p.b, "region", "status"))
	p.destroy(p.a)
	hosts["site-a"].destroy()

	page := string(testutil.MustGet(os.ReadFile("../../docs/how-to/service-failover.md"))(t))
	block := regexp.MustCompile("(?s)## Fail over\n.*?```\\w+\n(.*?)\n```").FindStringSubmatch(page)
	commands, started := strings.Split(block[1], "\n"), time.Now()
	if len(commands) > 5 {
		t.Errorf("the failover takes %d commands, want at most 5", len(commands))
	}
	for _, line := range commands {
		run(p.b, line)
	}
	testutil.Must(t, testutil.Poll(10*time.Minute, func() error {
		time.Sleep(10 * time.Second)
		if log := run(p.b, commands[len(commands)-1]); !strings.Contains(log, "order-2 costs 42") {
			return fmt.Errorf("no worker has priced the new order: %s", log)
		}
		return nil
	}))
	t.Logf("the secondary has processed an order %v after the failure", time.Since(started).Round(time.Second))
	if got := run(p.b, "aws s3 cp s3://$bucket/order-1 -"); strings.TrimSpace(got) != "coffee" {
		t.Errorf("the order from before the failure has %q, want coffee", got)
	}
}
