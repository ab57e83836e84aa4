package harness

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// RemoteCommand returns a subcommand of the binary as on another machine: it has only the variables in env, and no data
// directory. The command has not been started.
func (s *Server) RemoteCommand(t testing.TB, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), s.bin, args...)
	cmd.Dir = t.TempDir()
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "AWS_EC2_METADATA_DISABLED=true"}, env...)
	return cmd
}

// SSH returns "aureole ssh" for a command, without the settings and the known hosts of the machine's user.
func (s *Server) SSH(t testing.TB, env []string, destination string, command ...string) *exec.Cmd {
	return s.RemoteCommand(t, env, append([]string{
		"ssh", destination, "--", "-F", "/dev/null", "-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR",
	}, command...)...)
}

// Interactive is a running command that a test types into.
type Interactive struct {
	cmd    *exec.Cmd
	input  io.Writer
	output string // a file with standard output and standard error
}

// Interact starts a command that ends with the test at the latest.
func Interact(t testing.TB, cmd *exec.Cmd) *Interactive {
	i := &Interactive{cmd, testutil.MustGet(cmd.StdinPipe())(t), filepath.Join(t.TempDir(), "output")}
	file := testutil.MustGet(os.Create(i.output))(t)
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return i
}

// Type types a line, and waits until the output contains a text.
func (i *Interactive) Type(t testing.TB, line, want string) {
	t.Helper()
	testutil.MustGet(io.WriteString(i.input, line+"\n"))(t)
	i.await(t, want)
}

func (i *Interactive) await(t testing.TB, want string) {
	t.Helper()
	testutil.EventuallySucceeds(t, "the output has "+want, func() error {
		text, err := os.ReadFile(i.output)
		if err == nil && !strings.Contains(string(text), want) {
			err = fmt.Errorf("it is %q", text)
		}
		return err
	})
}

// WantEnd waits until the command has failed with a text in its output.
func (i *Interactive) WantEnd(t testing.TB, want string) {
	t.Helper()
	i.await(t, want)
	if i.cmd.Wait() == nil {
		t.Errorf("%s has succeeded, want a failure", i.cmd)
	}
}
