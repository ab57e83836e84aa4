// Command responses compares what the S3 tests claim to cover with the responses that servers sent while the tests ran.
//
// It reads the claims from integration/clients/coverage.json, and the responses from the directory that
// AUREOLE_TEST_RESPONSES named during the tests. Each operation must have succeeded, been denied and returned each of
// its documented errors, each in the test that the claim names. "make test-long" runs the command. It does not know
// what the tests do with the responses: TestCoverage checks that they mention them.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: responses COVERAGE.JSON DIRECTORY")
		os.Exit(2)
	}
	missing, held, err := check(os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "responses:", err)
		os.Exit(1)
	}
	for _, m := range missing {
		fmt.Println(m)
	}
	fmt.Printf("responses: %d claims hold, %d do not\n", held, len(missing))
	if len(missing) > 0 {
		os.Exit(1)
	}
}

// defaultTest is the default test for a claim that names none.
const defaultTest = "TestFeatures"

// check returns the claims in file that the responses in dir do not confirm, and the number that they do confirm.
func check(file, dir string) (missing []string, held int, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, 0, err
	}
	var claims map[string]struct {
		Success, Response string // Response is the error that replaces success, for an operation that cannot succeed
		Denied, Denial    string // Denial is the error of denials; AccessDenied if it is empty
		Errors            map[string]string
	}
	if err := json.Unmarshal(data, &claims); err != nil {
		return nil, 0, fmt.Errorf("%s: %w", file, err)
	}
	recorded, err := read(dir)
	if err != nil {
		return nil, 0, err
	}
	for _, operation := range slices.Sorted(maps.Keys(claims)) {
		// claim checks that the test by, or one in or, got code from the operation. An empty code means success.
		claim := func(by, code string, or ...string) {
			// "never: REASON" marks a response that no test is expected to produce.
			if strings.HasPrefix(by, "never: ") {
				return
			}
			tests := append([]string{by}, or...)
			if by == "" {
				tests = append(or, defaultTest)
			}
			if slices.ContainsFunc(tests, func(test string) bool {
				return recorded[test][harness.Response{Operation: operation, Code: code}]
			}) {
				held++
				return
			}
			what := cmp.Or(code, "success")
			missing = append(missing,
				fmt.Sprintf("%s: no %s while %s ran", operation, what, strings.Join(tests, " or ")))
		}
		c := claims[operation]
		claim(c.Success, c.Response)
		claim(c.Denied, cmp.Or(c.Denial, "AccessDenied"), "TestOperationsRefused")
		for _, code := range slices.Sorted(maps.Keys(c.Errors)) {
			claim(c.Errors[code], code)
		}
	}
	return missing, held, nil
}

// read collects the responses by test.
func read(dir string) (map[string]map[harness.Response]bool, error) {
	recorded := map[string]map[harness.Response]bool{}
	lines := 0
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(data)) {
			f := strings.Split(strings.TrimSuffix(line, "\n"), " ")
			if len(f) != 3 {
				return fmt.Errorf("%s: %q is not a recorded response", path, line)
			}
			if recorded[f[0]] == nil {
				recorded[f[0]] = map[harness.Response]bool{}
			}
			recorded[f[0]][harness.Response{Operation: f[1], Code: f[2]}] = true
			lines++
		}
		return nil
	})
	if err == nil && lines == 0 {
		err = errors.New("no responses: were the tests run with AUREOLE_TEST_RESPONSES?")
	}
	return recorded, err
}
