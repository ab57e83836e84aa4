package mysqltest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const vitessBridge, vitessNet = "aureole-vitess", "198.19.249"

// Vitess is a cluster run by cmd/aureole/vitess.sh, which describes its machines: two shards of three tablets, and two
// vtgates. It needs root and 3 GB of memory. A machine can run one such cluster at a time.
type Vitess struct {
	// URLs are for --index-store. Each prefers another vtgate, machine 2 or 3, and falls back to the other.
	URLs [2]string

	script, dir string
}

// StartVitess starts a cluster that ends with the test. If the test fails, the logs stay.
func StartVitess(t testing.TB) *Vitess {
	t.Helper()
	module := testutil.MustGet(output("go", "env", "GOMOD"))(t)
	v := &Vitess{
		script: filepath.Join(filepath.Dir(module), "cmd/aureole/vitess.sh"),
		dir:    testutil.MustGet(os.MkdirTemp("", "vitess"))(t),
	}
	if _, err := output("ip", "link", "add", vitessBridge, "up", "type", "bridge"); err != nil {
		t.Fatalf("%v\nAfter an interrupted test, run \"sh %s DIRECTORY down\" and \"ip link delete %s\".", err,
			v.script, vitessBridge)
	}
	t.Cleanup(func() {
		v.Run(t, "down")
		testutil.MustGet(output("ip", "link", "delete", vitessBridge))(t)
		if t.Failed() {
			t.Logf("the logs and data of Vitess are in %s", v.dir)
		} else {
			testutil.Must(t, os.RemoveAll(v.dir))
		}
	})
	testutil.MustGet(output("ip", "address", "add", vitessNet+".1/24", "dev", vitessBridge))(t)
	v.Run(t, "up", vitessBridge, vitessNet)
	url := strings.TrimSpace(string(testutil.MustGet(os.ReadFile(v.dir + "/url"))(t)))
	first, second := vitessNet+".102", vitessNet+".103"
	v.URLs = [2]string{url, strings.NewReplacer(first, second, second, first).Replace(url)}
	return v
}

// Try runs a command of vitess.sh, such as "off", 11. It returns the standard output without surrounding space.
func (v *Vitess) Try(command ...any) (string, error) {
	args := []string{v.script, v.dir}
	for _, word := range command {
		args = append(args, fmt.Sprint(word))
	}
	return output("sh", args...)
}

// Run is Try for a command that must succeed.
func (v *Vitess) Run(t testing.TB, command ...any) string {
	t.Helper()
	return testutil.MustGet(v.Try(command...))(t)
}

// Primary returns the machine that the topology names as the primary of a shard, such as "-80".
func (v *Vitess) Primary(t testing.TB, shard string) (machine int) {
	t.Helper()
	_, alias, _ := strings.Cut(v.Run(t, "ctl", "GetShard", "aureole/"+shard), `"uid":`)
	testutil.MustGet(fmt.Sscanf(alias, "%d", &machine))(t)
	return machine
}

func output(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr, cmd.WaitDelay = &stderr, 5*time.Second
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w: %s%s", program, args, err, out, &stderr)
	}
	return string(bytes.TrimSpace(out)), err
}
