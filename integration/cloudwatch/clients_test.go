//go:build system

package cloudwatch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestBoto3(t *testing.T) {
	harness.Run(t, harness.Command{Path: harness.Tool(t, "python"), Args: []string{"-B", "testdata/client.py"},
		Env: start(t).server.AWSEnv()})
}

func TestAWSCLI(t *testing.T) {
	for _, cli := range harness.AWSCLIs() {
		s := start(t).server
		run := func(line string) string {
			args := append(strings.Fields(line), "--endpoint-url", s.Endpoint) // old versions ignore the variable
			return harness.Run(t, harness.Command{Path: harness.Tool(t, cli), Args: args, Env: s.AWSEnv()})
		}
		run("cloudwatch put-metric-data --namespace App --metric-name m --dimensions A=1 --value 2.5")
		got := run(fmt.Sprintf("cloudwatch get-metric-statistics --namespace App --metric-name m --period 60 "+
			"--dimensions Name=A,Value=1 --statistics Sum --start-time %d --end-time %d", time.Now().Unix()-600, time.Now().Unix()+60))
		if !strings.Contains(got, `"Sum": 2.5`) {
			t.Errorf("%s printed %s, want the sum 2.5", cli, got)
		}
	}
}
