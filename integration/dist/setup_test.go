//go:build dist

package dist

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// repository returns the absolute path of a file of the repository.
func repository(t *testing.T, name string) string {
	return testutil.MustGet(filepath.Abs(filepath.Join("../..", name)))(t)
}

// built returns the one file in dist that matches a pattern.
func built(t *testing.T, pattern string) string {
	t.Helper()
	found := testutil.MustGet(filepath.Glob(repository(t, "dist/"+pattern)))(t)
	if len(found) != 1 {
		t.Fatalf(`dist has %q for %s, want one file; run "make dist"`, found, pattern)
	}
	return found[0]
}

func cached(t *testing.T, name string) string {
	return filepath.Join(testutil.MustGet(testutil.Cache())(t), name)
}

func tool(t *testing.T, name string) string { return cached(t, "dist-tools/bin/"+name) }

func read(t *testing.T, name string) string {
	t.Helper()
	return string(testutil.MustGet(os.ReadFile(name))(t))
}

func write(t *testing.T, name, content string) {
	t.Helper()
	testutil.Must(t, os.WriteFile(name, []byte(content), 0o644))
}

// sh runs a script on this machine, and returns its output without the space around it.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	return strings.TrimSpace(harness.Run(t, harness.Command{
		Path: "bash", Args: append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...),
	}))
}

// daemon is a program that runs until it is stopped or the test ends.
type daemon struct {
	cmd   *exec.Cmd
	log   string
	ended context.Context
	err   error // how it has ended
}

// start starts a daemon. If the test fails, it shows the end of the daemon's output.
func start(t *testing.T, args ...string) *daemon {
	t.Helper()
	log := testutil.MustGet(os.CreateTemp(t.TempDir(), "log"))(t)
	defer log.Close()
	ended, end := context.WithCancel(context.Background())
	d := &daemon{cmd: exec.Command(args[0], args[1:]...), log: log.Name(), ended: ended}
	d.cmd.Stdout, d.cmd.Stderr = log, log
	testutil.Must(t, d.cmd.Start())
	go func() { d.err = d.cmd.Wait(); end() }()
	t.Cleanup(func() {
		_ = d.stop()
		if text := read(t, d.log); t.Failed() && len(text) > 10 {
			t.Logf("output of ... %q:\n%s", args[max(0, len(args)-2):], text[max(0, len(text)-1500):])
		}
	})
	return d
}

// stop sends SIGTERM, and returns how the daemon has ended.
func (d *daemon) stop() error {
	_ = d.cmd.Process.Signal(syscall.SIGTERM)
	<-d.ended.Done()
	return d.err
}

// eventually is like testutil.EventuallySucceeds, for attempts that are too expensive to repeat at once.
func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	testutil.EventuallySucceeds(t, what, func() error {
		err := try()
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

func equal(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n%s\nwant:\n%s", what, got, want)
	}
}

// namespace is a network namespace that has nothing but loopback at first.
type namespace struct{ pid string }

func newNamespace(t *testing.T) namespace {
	d := start(t, "unshare", "--net", "sh", "-c", "ip link set lo up && echo $$ && exec sleep infinity")
	testutil.Eventually(t, "a network namespace exists", func() bool { return strings.HasSuffix(read(t, d.log), "\n") })
	return namespace{strings.TrimSpace(read(t, d.log))}
}

// command returns a command line that runs args in the namespace.
func (n namespace) command(args ...string) []string {
	return append([]string{"nsenter", "--net", "--target", n.pid}, args...)
}

func (n namespace) sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	shell := n.command("bash", "-euo", "pipefail", "-c", script, "bash")
	return sh(t, `exec "$@"`, append(shell, args...)...)
}

// try runs a command line that may fail. The error includes the standard error.
func try(t *testing.T, args ...string) (string, error) {
	out, stderr, err := harness.Try(t, harness.Command{Path: args[0], Args: args[1:]})
	if err != nil {
		err = fmt.Errorf("%w: %s%s", err, out, stderr)
	}
	return strings.TrimSpace(out), err
}
