//go:build long

package elbapi

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestHowToWorksWithTheAWSCLI(t *testing.T) {
	page := string(testutil.MustGet(os.ReadFile("../../docs/how-to/load-balancer.md"))(t))
	script := `aws() { "$CLI" --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }
		aureole() { aws ec2 describe-images --query 'Images[0].ImageId'; } # a simulated image in place of the tiny one
		`
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1) {
		if strings.Contains(block[1], "trust-store") { // the page says that Debian's CLI is too old
			block[1] = "if [ $NAME != aws2 ]; then\n" + block[1] + "fi\n"
		}
		script += block[1]
	}
	for _, cli := range harness.AWSCLIs() {
		c := start(t)
		out := harness.Run(t, harness.Command{
			Path: "/bin/bash", Args: []string{"-euc", script}, Dir: t.TempDir(),
			Env: append(c.AWSEnv(), "NAME="+cli, "CLI="+harness.Tool(t, cli)),
		})
		if !strings.Contains(out, "198.51.100.") {
			t.Errorf("with %s the how-to printed %s, want the balancer's address", cli, out)
		}
		c.run("ec2 DescribeNetworkInterfaces => ^ELB")
	}
}
