package hosts_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
)

// consoleOutput returns what GetConsoleOutput answers.
func (g *guest) consoleOutput(t testing.TB) string {
	out, err := g.region.ec2.GetConsoleOutput(t.Context(), &ec2.GetConsoleOutputInput{InstanceId: &g.id, Latest: new(true)})
	if must(t, err); out.Output == nil {
		return ""
	}
	text, err := base64.StdEncoding.DecodeString(*out.Output)
	must(t, err)
	return string(text)
}

func TestPowerCut(t *testing.T) {
	r := shared(t)
	g := r.launchOn(t, 1, nil)
	g.sh(t, "echo kept >/root/file; sync")
	awaitText(t, "ready "+g.id, g.consoleOutput)
	r.hosts[1].powerCut(t)
	r.hosts[1].revive(t)
	if got := g.sh(t, "cat /root/file"); !strings.Contains(got, "kept") {
		t.Errorf("the file has %q", got)
	}
}
