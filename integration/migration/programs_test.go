//go:build migration

package migration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// program returns the path of a program that "setup.sh migration" has installed.
func program(t *testing.T, name string) string {
	return filepath.Join(testutil.MustGet(testutil.Cache())(t), "migration/bin", name)
}

func freeAddress(t *testing.T) string {
	return fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
}

// daemon starts a program, and waits until ready succeeds. The end of the test also calls stop.
func daemon(t *testing.T, ready func() error, env []string, name string, args ...string) (stop func()) {
	dir := t.TempDir()
	log := testutil.MustGet(os.Create(filepath.Join(dir, "log")))(t)
	defer log.Close()
	cmd := exec.Command(program(t, name), args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append([]string{"HOME=" + dir}, env...), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testutil.Must(t, cmd.Start())
	stop = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	t.Cleanup(stop)
	if err := testutil.Poll(2*time.Minute, ready); err != nil {
		t.Fatalf("%s has not started: %v\n%.4000s", name, err, testutil.MustGet(os.ReadFile(log.Name()))(t))
	}
	return stop
}

func (s *store) responds(t *testing.T) func() error {
	return func() error { _, err := s.ListBuckets(t.Context(), nil); return err }
}

// runHowTo runs the sh blocks of a page of docs/how-to, such as "migrate-s3.md", and returns their output.
func runHowTo(t *testing.T, server *harness.Server, page string, env ...string) string {
	text := testutil.MustGet(os.ReadFile(filepath.Join("../../docs/how-to", page)))(t)
	script, dir := "", t.TempDir()
	for _, block := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```").FindAllSubmatch(text, -1) {
		script += string(block[1])
	}
	if script == "" {
		t.Fatalf("%s has no commands", page)
	}
	testutil.Must(t, os.Symlink(testutil.MustGet(harness.Build())(t), filepath.Join(dir, "aureole")))
	path := "PATH=" + dir + ":" + program(t, "") + ":" + os.Getenv("PATH")
	return harness.Run(t, harness.Command{
		Path: "bash", Args: []string{"-exc", script}, Dir: dir, Timeout: 10 * time.Minute,
		Env: slices.Concat([]string{path, "AUREOLE_DATA=" + server.Data[0]}, env),
	})
}
