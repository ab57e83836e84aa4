// Command runtests runs a tier of tests for the Makefile, which has built the server and installed what the tier needs.
//
//	runtests TARGET [FLAGS OF go test]
//	runtests -tags
//
// The command prints the line of each package and the full output of each failure. It ends with the slowest packages
// and tests, the tiers that it left out, the CPU time, and the counts. With -tags it prints the build tags of all
// tiers. It must run in the root directory of the repository. integration/tier has the list of the tiers.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		if !errors.Is(err, errFailed) {
			fmt.Fprintln(os.Stderr, "runtests:", err)
		}
		os.Exit(1)
	}
}

var errFailed = errors.New("tests failed")

func run(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: runtests TARGET [FLAGS OF go test], or runtests -tags")
	}
	if args[0] == "-tags" {
		fmt.Println(tier.Tags())
		return nil
	}
	tiers := tier.All()
	i := slices.IndexFunc(tiers, func(t tier.Tier) bool { return t.Target == args[0] && t.Steps != nil })
	if i < 0 {
		return fmt.Errorf("no tier is named %q", args[0])
	}
	tests, err := tier.Find(os.DirFS("."))
	if err != nil {
		return err
	}
	start, r := time.Now(), newReport(os.Stdout, slices.Contains(args, "-v"))
	for _, step := range tiers[i].Steps {
		cmd, err := command(step, tests, args[1:])
		if err != nil {
			return err
		}
		if step.Command != nil {
			r.run(cmd)
		} else if err := r.runGoTest(cmd); err != nil {
			fmt.Fprintln(os.Stderr, "runtests: the CPU times are incomplete:", err)
		}
	}
	r.summarize(tiers[i], time.Since(start))
	if len(r.failed) > 0 {
		return errFailed
	}
	return nil
}

// command returns the command of a step.
func command(step tier.Step, tests []tier.Test, flags []string) (*exec.Cmd, error) {
	if step.Command != nil {
		return exec.Command(step.Command[0], step.Command[1:]...), nil
	}
	// "make lint" runs vet. -trimpath and CGO_ENABLED=0 share the compiled packages with "make build".
	args := []string{"test", "-json", "-trimpath", "-vet=off", "-timeout=" + step.Timeout,
		fmt.Sprint("-p=", cmp.Or(step.PerCore, 1)*runtime.GOMAXPROCS(0))}
	cgo, server := "0", "bin/aureole"
	if step.Race {
		cgo, args = "1", append(args, "-race")
	}
	if step.RaceServer {
		server = "bin/aureole-race"
	}
	if step.Tags != "" {
		args = append(args, "-tags="+step.Tags)
	}
	selection, err := selectTests(step, tests)
	if err != nil {
		return nil, err
	}
	server, err = filepath.Abs(server)
	if err != nil {
		return nil, err
	}
	// go test starts packages in the order of its arguments.
	for _, p := range step.First {
		args = append(args, "./"+p)
	}
	cmd := exec.Command("go", slices.Concat(args, selection, flags)...)
	// By default every process with the race detector sleeps for a second before it exits.
	cmd.Env = append(os.Environ(), "CGO_ENABLED="+cgo, "AUREOLE_TEST_BINARY="+server, "GORACE=atexit_sleep_ms=0")
	return cmd, nil
}

// matches reports whether one of the patterns names a package.
func matches(pkg string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		prefix, subtree := strings.CutSuffix(pattern, "...")
		return pkg == pattern || subtree && strings.HasPrefix(pkg+"/", prefix)
	})
}

// selectTests returns the arguments of "go test" that name the tests and packages of a step. All packages share one
// -run pattern, so a test also runs if it has the name of a selected test in another package.
func selectTests(step tier.Step, tests []tier.Test) ([]string, error) {
	all := slices.Contains(step.Packages, "...")
	if all && step.Only == nil && step.Except == nil {
		return []string{"./..."}, nil
	}
	var names, packages []string
	for _, t := range tests {
		if matches(t.Package, step.Packages...) && !matches(t.Package, step.Except...) &&
			(step.Only == nil || step.Only(t)) {
			names, packages = append(names, t.Name), append(packages, "./"+t.Package)
		}
	}
	for _, p := range step.Packages {
		if !slices.ContainsFunc(packages, func(dir string) bool { return matches(dir, "./"+p) }) {
			return nil, fmt.Errorf("integration/tier selects no test in ./%s", p)
		}
	}
	slices.Sort(packages)
	packages = slices.Compact(packages)
	if step.Only == nil {
		return packages, nil
	}
	slices.Sort(names)
	return append([]string{"-run=^(" + strings.Join(slices.Compact(names), "|") + ")$"}, packages...), nil
}
