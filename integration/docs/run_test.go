//go:build docs

package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// onHost is a script that runs its arguments on a simulated host. Cutting the power of the host ends all that the page
// has started.
const onHost = `
host=$1 dir=$2; shift 2
ip link add docs type bridge && ip address add 198.19.252.254/24 dev docs && ip link set docs up
trap 'sh "$host" off "$dir"' EXIT
AUREOLE_HYPERVISOR=$HYPERVISOR sh "$host" on "$dir" docs docs1 198.19.252.1/24 198.19.252.254
sh "$host" run "$dir" timeout 8m "$@" </dev/null
`

func TestCommandsRunAsWritten(t *testing.T) {
	// The pages cannot download Debian's packages, so they find the tiny image in the cache.
	cache := "XDG_CACHE_HOME=" + filepath.Join(testutil.MustGet(testutil.Cache())(t), "docs")
	program := testutil.MustGet(harness.Build())(t)
	harness.Run(t, harness.Command{
		Path: program, Args: []string{"exec", "--", program, "image", "tiny", "--force"},
		Env: append(os.Environ(), cache), Timeout: 10 * time.Minute,
	})
	for _, p := range append(helpPages(), pages(t)...) {
		if p.kind != "dist" && p.kind != "migration" && p.script != "" {
			t.Run(p.name, func(t *testing.T) { run(t, p, cache) })
		}
	}
}

func run(t *testing.T, p page, cache string) {
	dir := filepath.Join(shortTempDir(t), "host")
	work, bin := filepath.Join(dir, "work"), filepath.Join(dir, "bin")
	harness.CopyTree(t, filepath.Join(work, "examples"), filepath.Join(root, "examples"))
	testutil.Must(t, os.Mkdir(bin, 0o755))
	cli := "aws2"
	// These pages say that Debian's is too old.
	if strings.Contains(p.script, "--default-policy") || strings.Contains(p.script, "trust-store") {
		cli = "aws-current"
	}
	for name, program := range map[string]string{
		"aureole": testutil.MustGet(harness.Build())(t), "aws": harness.Tool(t, cli),
		"tofu": harness.Tool(t, "tofu"), "python3": harness.Tool(t, "python"),
		"mysqld": testutil.Databases() + "/mysql/bin/mysqld", "mysql": testutil.Databases() + "/mysql/bin/mysql",
	} {
		// A wrapper instead of a link, because Python finds its virtual environment by the path that it was called by.
		wrapper := "#!/bin/sh\nexec '" + program + "' \"$@\"\n"
		testutil.Must(t, os.WriteFile(filepath.Join(bin, name), []byte(wrapper), 0o755))
	}

	const connect = "eval \"$(aureole env)\"\n"
	script := filepath.Join(dir, "page.sh")
	hypervisor, command, prelude := "libvirt", []string{"bash", "-e", script}, ""
	switch p.kind {
	case "":
		hypervisor, command, prelude = "off", append([]string{"aureole", "exec", "--"}, command...), connect
	case "guests":
		command, prelude = append([]string{"aureole", "exec", "--hypervisor", "libvirt", "--"}, command...), connect
	}
	const finished = "the page has run to its end"
	text := prelude + "trap 'echo \"failed: $BASH_COMMAND\" >&2' ERR\n" + p.script + "echo " + finished + "\n"
	testutil.Must(t, os.WriteFile(script, []byte(text), 0o644))

	env := []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HYPERVISOR=" + hypervisor, "HOME=" + dir, "TMPDIR=" + dir}
	env = append(append(env, cache), harness.TerraformEnv(t)...)
	host := testutil.MustGet(filepath.Abs(filepath.Join(root, "cmd/aureole/host.sh")))(t)
	out := harness.Run(t, harness.Command{
		Path: "unshare", Args: append([]string{"--net", "sh", "-ec", onHost, "sh", host, dir}, command...),
		Dir: work, Env: env, Timeout: 10 * time.Minute,
	})
	if !strings.Contains(out, finished) {
		t.Errorf("the commands ended early:\n%s", out)
	}
	t.Log(out)
}

// shortTempDir returns a directory whose name leaves room for the paths of Unix sockets below it.
func shortTempDir(t *testing.T) string {
	dir := testutil.MustGet(os.MkdirTemp("", "docs"))(t)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(dir)) })
	return dir
}
