package main

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// helpExamples returns the indented lines that call aureole in the help of a command and its subcommands.
func helpExamples(c *cobra.Command) []string {
	examples := regexp.MustCompile(`(?m)^  .*\baureole .*`).FindAllString(c.Long+"\n"+c.Example, -1)
	for _, sub := range c.Commands() {
		examples = append(examples, helpExamples(sub)...)
	}
	return examples
}

func TestHelpExamplesParse(t *testing.T) {
	// The shell splits each example into arguments, and these functions report them instead of running anything.
	const stubs = `exec 3>&1
		aureole() { printf '%s\n' "$@" >&3; }
		sudo() { "$@"; }
		ProxyCommand() { "$@"; }
		alias source=cat
	`
	examples := helpExamples(cli.Commands())
	if len(examples) < 20 {
		t.Fatalf("found %d examples, want at least 20", len(examples))
	}
	for _, example := range examples {
		t.Run(strings.TrimSpace(example), func(t *testing.T) {
			shell := exec.Command("sh", "-c", stubs+example)
			shell.Dir = t.TempDir()
			out := string(testutil.MustGet(shell.Output())(t))
			c, args, err := cli.Commands().Find(strings.Split(strings.TrimSuffix(out, "\n"), "\n"))
			testutil.Must(t, err)
			testutil.Must(t, c.ParseFlags(args))
			testutil.Must(t, c.ValidateArgs(c.Flags().Args()))
			testutil.Must(t, c.ValidateRequiredFlags())
			if c.Name() == "serve" || c.Name() == "exec" {
				testutil.MustGet(config.Load(c.Flags(), nil))(t)
			}
			for _, url := range regexp.MustCompile(`s3://[^/\s']*`).FindAllString(example, -1) {
				if !regexp.MustCompile(`^s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`).MatchString(url) {
					t.Errorf("%s has an invalid bucket name", url)
				}
			}
		})
	}
}

func TestHelpExamplesRun(t *testing.T) {
	// Every example runs here unless it contains one of these.
	parsedOnly := []string{
		// These need fixed ports, a guest or other tools, so integration/docs runs them.
		"aureole serve", "aureole trace", "aureole ssh", "aureole tunnel", "s3.example", "pytest", "aws s3", "fish",
		"migrate swift", // integration/migration runs the how-to with this command against Swift
		"image pull",    // needs the internet
	}
	var script strings.Builder
	for _, example := range helpExamples(cli.Commands()) {
		if slices.ContainsFunc(parsedOnly, func(s string) bool { return strings.Contains(example, s) }) {
			continue
		}
		// eval would hide the exit status of the command substitution.
		example = regexp.MustCompile(`eval ("[^"]*")`).ReplaceAllString(example, `out=$1; eval "$$out"`)
		example = strings.NewReplacer("/mnt/", "./", "…", "a-long-test-passphrase").Replace(example)
		script.WriteString("(" + example + "\n)\n")
	}
	cmd := exec.Command("aureole", "exec", "--", "sh", "-exc", script.String())
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "TMPDIR=" + os.TempDir()}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("an example failed: %v\n%s", err, out)
	}
}
