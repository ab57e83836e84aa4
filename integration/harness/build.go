package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// Root returns the root directory of the repository.
func Root() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	mod := strings.TrimSpace(string(out))
	if mod == "" || mod == os.DevNull {
		return "", errors.New("harness: not inside the module")
	}
	return filepath.Dir(mod), nil
}

// Build returns the path of the server's binary. The make targets build the binary and name it in
// AUREOLE_TEST_BINARY; under a bare "go test", Build builds it with the same flags.
//
// "go test" reuses a passed result until the test binary changes, or a file that the test process has accessed. It does
// not see the files that a child process compiles, so Build stats all sources of the server. (Go ignores files outside
// the repository: use -count=1 if AUREOLE_TEST_BINARY names such a file.)
func Build() (string, error) {
	sources, err := sourcesOnce()
	if err != nil {
		return "", err
	}
	// Stat the files on every call, because the test cache does not track accesses made in TestMain before the tests
	// run.
	for _, path := range sources {
		if _, err := os.Stat(path); err != nil {
			return "", fmt.Errorf("source of the server: %w", err)
		}
	}
	if bin := os.Getenv("AUREOLE_TEST_BINARY"); bin != "" {
		return bin, nil
	}
	return buildOnce()
}

// A process lists and builds once, so that a run tests one state of the code even if files are edited meanwhile.
var (
	sourcesOnce = sync.OnceValues(sources)
	buildOnce   = sync.OnceValues(build)
)

// sources returns the files that the server is built from, and their directories, which change when a file is added.
func sources() ([]string, error) {
	root, err := Root()
	if err != nil {
		return nil, err
	}
	const format = `{{if and .Module .Module.Main}}{{$dir := .Dir}}{{println $dir}}` +
		`{{range .GoFiles}}{{$dir}}/{{println .}}{{end}}` +
		`{{range .SFiles}}{{$dir}}/{{println .}}{{end}}` +
		`{{range .EmbedFiles}}{{$dir}}/{{println .}}{{end}}{{end}}`
	cmd := exec.Command("go", "list", "-buildvcs=false", "-deps", "-f", format, "./cmd/aureole")
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the sources of the server: %w\n%s", err, &stderr)
	}
	paths := strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
	return append(paths, filepath.Join(root, "go.mod"), filepath.Join(root, "go.sum")), nil
}

func build() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	// Without cgo, as in "make build": with cgo, Pebble allocates its caches with C's malloc, which makes a different
	// and slower program. Only the race detector needs cgo.
	name, cgo, race := "aureole", "CGO_ENABLED=0", "-race=false"
	if os.Getenv("AUREOLE_TEST_RACE") != "" {
		name, cgo, race = "aureole-race", "CGO_ENABLED=1", "-race"
	}
	bin := filepath.Join(root, "bin", "test", name)
	if err := os.MkdirAll(filepath.Dir(bin), 0o755); err != nil {
		return "", err
	}
	// The tests of several packages call Build at the same time. The first builds; the others find the file up to date.
	lock, err := os.OpenFile(bin+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	cmd := exec.Command("go", "build", race, "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", bin,
		"./cmd/aureole")
	cmd.Dir, cmd.Env = root, append(os.Environ(), cgo)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build aureole: %w\n%s", err, out)
	}
	return bin, nil
}
