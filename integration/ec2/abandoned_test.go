//go:build long

package ec2

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestGuestsOfAStoppedServerAreMentionedAndCanBeRemoved(t *testing.T) {
	c := guests(t)
	id := *c.run(t, func(*ec2.RunInstancesInput) {})[0].InstanceId
	c.await(t, id, types.InstanceStateNameRunning, time.Minute)
	other := filepath.Join(t.TempDir(), "other")
	in := func(data string, args ...string) string {
		out, _ := exec.Command(c.Command().Path, append(args, "--data", data)...).CombinedOutput()
		return string(out)
	}
	advice := " remove-guests --data " + c.Data[0]
	if out := in(other, "doctor"); strings.Contains(out, advice) {
		t.Errorf("the doctor takes the guest of a running server for abandoned:\n%s", out)
	}
	if out := in(c.Data[0], "remove-guests"); !strings.Contains(out, "stop it first") {
		t.Errorf("remove-guests beside the server: %s; want it refused", out)
	}

	testutil.Must(t, c.Stop(t.Context()))
	if log := c.LogTail(4 << 10); !strings.Contains(log, `guests keep running while the server is stopped" guests=1`) {
		t.Errorf("the server has not said that its guest runs on:\n%s", log)
	}
	if out := in(other, "remove-guests", "--host-prefix", c.prefix); !strings.Contains(out, "guests removed: 0") {
		t.Errorf("remove-guests for another directory: %s; want none removed", out)
	}
	if out := in(other, "doctor"); !strings.Contains(out, advice) {
		t.Errorf("the doctor does not advise %q:\n%s", advice, out)
	}
	if out := in(c.Data[0], "remove-guests"); out != "guests removed: 1\n" {
		t.Errorf("remove-guests: %s; want one removed", out)
	}
	namespaces, _ := filepath.Glob("/run/netns/" + c.prefix + "-*")
	tables := string(testutil.MustGet(exec.Command("nft", "list", "tables").Output())(t))
	if left := c.domains(); len(left) > 0 || len(namespaces) > 0 || strings.Contains(tables, "aureole_"+c.prefix) {
		t.Errorf("remove-guests has left the domains %q, the namespaces %q or a table of\n%s", left, namespaces, tables)
	}

	testutil.Must(t, c.Start())
	c.await(t, id, types.InstanceStateNameStopped, time.Minute)
	testutil.MustGet(c.StartInstances(t.Context(), &ec2.StartInstancesInput{InstanceIds: []string{id}}))(t)
	c.await(t, id, types.InstanceStateNameRunning, time.Minute)
}
