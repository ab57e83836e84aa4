//go:build system

package harness

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// sandbox is a copy of the module in which the server is testdata/server, a program that only reports ready. The
// copy has the real harness, and one test that starts the server.
type sandbox struct {
	t    *testing.T
	root string
}

func newSandbox(t *testing.T) sandbox {
	s := sandbox{t, t.TempDir()}
	CopyTree(t, s.root+"/integration/probe", "testdata/probe")
	CopyTree(t, s.root+"/cmd/aureole", "testdata/server")
	root := testutil.MustGet(Root())(t)
	list := exec.Command("go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", ".")
	for dir := range strings.Lines(string(testutil.MustGet(list.Output())(t))) {
		for _, name := range testutil.MustGet(filepath.Glob(strings.TrimSpace(dir) + "/*.[gs]*"))(t) {
			s.write(strings.TrimPrefix(name, root), string(testutil.MustGet(os.ReadFile(name))(t)))
		}
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		s.write(name, string(testutil.MustGet(os.ReadFile("../../"+name))(t)))
	}
	s.write("bin/test/aureole.lock", "")
	return s
}

func (s sandbox) write(name, text string) {
	name = filepath.Join(s.root, name)
	testutil.Must(s.t, os.MkdirAll(filepath.Dir(name), 0o755))
	testutil.Must(s.t, os.WriteFile(name, []byte(text), 0o644))
}

// age sets the times of all files. Go caches no result of a test that has read a file which is only seconds old.
func (s sandbox) age() {
	old := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	testutil.Must(s.t, filepath.WalkDir(s.root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chtimes(path, old, old)
	}))
}

// goTest runs the test of the sandbox and checks that the output contains want.
func (s sandbox) goTest(when, want string, env ...string) {
	s.t.Helper()
	cmd := exec.Command("go", "test", "-trimpath", "-vet=off", "./integration/probe")
	cmd.Dir = s.root
	// The compiler's flags stay, or all packages would be compiled again. -count would turn the cache of results off.
	flags := regexp.MustCompile(`-count=\d+`).ReplaceAllString(os.Getenv("GOFLAGS"), "")
	cmd.Env = append(os.Environ(), "GOFLAGS="+flags, "CGO_ENABLED=0", "AUREOLE_TEST_BINARY=", "AUREOLE_TEST_RACE=",
		"AUREOLE_TEST_CLUSTER=", "AUREOLE_TEST_RESPONSES=")
	cmd.Env = append(cmd.Env, env...)
	if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
		s.t.Fatalf("go test %s printed\n%s\nwant %q", when, out, want)
	}
}

func TestBrokenServerIsNotReportedFromTheCache(t *testing.T) {
	s := newSandbox(t)
	s.age()
	s.goTest("with a working server", "ok  \t")
	s.goTest("without a change", "(cached)")
	s.write("cmd/aureole/main.go", "package main\n\nfunc main() {}\n")
	s.goTest("with a server that exits at once", "server exited before it was ready")
}
