//go:build server

package server

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	stepTimeout = flag.Duration("server.wait", 20*time.Minute, "how long a step may take")
	hold        = flag.Duration("server.hold", 0, "how long the servers of a failed scenario stay, for a look at them")
)

// lanAddress is the address of the tests in the LAN of the servers. They are its router, which forwards nothing.
const lanAddress = "192.0.2.1"

func TestMain(m *testing.M) {
	if nics, err := net.Interfaces(); err != nil || len(nics) != 1 {
		fmt.Fprintln(os.Stderr, `these tests need an empty network namespace; run "make test-server"`)
		os.Exit(1)
	}
	out, err := exec.Command("sh", "-ec", `ip link set lo up; ip link add lan address 52:54:00:00:00:01 type bridge
		ip address add `+lanAddress+`/24 dev lan; ip link set lan up
		for tap in tap0 tap1; do ip tuntap add $tap mode tap; ip link set $tap master lan up; done`).CombinedOutput()
	if err != nil {
		fmt.Fprintf(os.Stderr, "make the LAN: %v: %s\n", err, out)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// repository returns the absolute path of a file of the repository.
func repository(t *testing.T, name string) string {
	return testutil.MustGet(filepath.Abs(filepath.Join("../..", name)))(t)
}

// cached returns the path of a file that integration/setup.sh has made.
func cached(t *testing.T, name string) string {
	return filepath.Join(testutil.MustGet(testutil.Cache())(t), name)
}

// local runs a script on this machine, and returns its output without the space around it.
func local(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...).
		CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// documented returns the commands under a heading of a page, with those that need Docker.
func documented(t *testing.T, page, title string) string {
	t.Helper()
	commands := testutil.MustGet(testutil.ShellCommands(repository(t, page), "docker"))(t)[title]
	if commands == "" {
		t.Fatalf("%s has no commands under %q", page, title)
	}
	return commands
}

// step logs what a scenario does, with the time.
func step(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Logf("%s %s", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

func equal(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n%s\nwant:\n%s", what, got, want)
	}
}
