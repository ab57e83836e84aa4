package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Terraform is a directory with a configuration for OpenTofu and Terraform's AWS provider. "make test-long
// WHAT=terraform" installs both.
type Terraform struct {
	Vars map[string]any // variables of the configuration; "endpoint" is set

	t    testing.TB
	s    *Server
	dir  string
	tool string
}

// NewTerraform creates a directory with copies of the configuration's files.
func NewTerraform(t testing.TB, s *Server, files ...string) *Terraform {
	t.Helper()
	tf := &Terraform{Vars: map[string]any{"endpoint": s.Endpoint}, t: t, s: s, tool: Tool(t, "tofu"), dir: t.TempDir()}
	plugins := filepath.Dir(Tool(t, "terraform-provider-aws"))
	tf.file("tofu.rc",
		fmt.Sprintf("provider_installation {\n  dev_overrides { \"hashicorp/aws\" = %q }\n  direct {}\n}\n", plugins))
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		tf.file(filepath.Base(name), string(text))
	}
	return tf
}

// TerraformEnv returns the variables with which "tofu init" takes the provider from the test cache.
func TerraformEnv(t testing.TB) []string {
	t.Helper()
	provider := testutil.MustGet(filepath.EvalSymlinks(Tool(t, "terraform-provider-aws")))(t)
	mirror, _, _ := strings.Cut(provider, "/registry.opentofu.org/")
	settings := filepath.Join(t.TempDir(), "tofu.rc")
	testutil.Must(t, os.WriteFile(settings,
		fmt.Appendf(nil, "provider_installation {\n  filesystem_mirror { path = %q }\n}\n", mirror), 0o600))
	return []string{"TF_CLI_CONFIG_FILE=" + settings, "TF_CLI_ARGS=-no-color"}
}

func (tf *Terraform) file(name, text string) {
	tf.t.Helper()
	if err := os.WriteFile(filepath.Join(tf.dir, name), []byte(text), 0o600); err != nil {
		tf.t.Fatal(err)
	}
}

// try runs the tool. It also returns an error if a plan is not empty.
func (tf *Terraform) try(args ...string) (string, error) {
	tf.t.Helper()
	vars, err := json.Marshal(tf.Vars)
	if err != nil {
		tf.t.Fatal(err)
	}
	tf.file("terraform.tfvars.json", string(vars))
	env := append(tf.s.AWSEnv(), "TF_CLI_CONFIG_FILE="+filepath.Join(tf.dir, "tofu.rc"), "TF_IN_AUTOMATION=1",
		"CHECKPOINT_DISABLE=1", "HTTP_PROXY="+tf.s.Endpoint) // as in the block of "aureole env --terraform"
	if args[0] != "state" {
		args = append(args, "-no-color")
	}
	stdout, stderr, err := Try(tf.t, Command{
		Path: tf.tool, Args: args, Dir: tf.dir, Env: env, Timeout: 10 * time.Minute,
	})
	return stdout + stderr, err
}

// Run runs a command of the tool, which must succeed, and returns its output.
func (tf *Terraform) Run(args ...string) string {
	tf.t.Helper()
	out, err := tf.try(args...)
	if err != nil {
		tf.t.Fatalf("tofu %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// Apply applies the configuration. The summary of changes must contain want, and the next plan must be empty.
func (tf *Terraform) Apply(want string) {
	tf.t.Helper()
	if out := tf.Run("apply", "-auto-approve", "-input=false", "-compact-warnings"); !strings.Contains(out, want) {
		tf.t.Errorf("apply: not %q:\n%s", want, out)
	}
	if out, err := tf.try("plan", "-input=false", "-detailed-exitcode", "-compact-warnings"); err != nil {
		tf.t.Errorf("a plan is not empty: %v\n%s", err, out)
	}
}

// Output returns an output of the configuration.
func (tf *Terraform) Output(name string) string {
	tf.t.Helper()
	return strings.TrimSpace(tf.Run("output", "-raw", name))
}

// Import removes all resources from the state and imports them again, except for the given types, which the provider
// cannot import. Then it applies the configuration, because the provider cannot read all attributes. rest is the
// expected summary of changes, like want of Apply.
func (tf *Terraform) Import(rest string, except ...string) {
	tf.t.Helper()
	var state struct {
		Resources []struct {
			Mode, Type, Name string
			Instances        []struct {
				Index      any `json:"index_key"`
				Attributes struct {
					ID, Bucket, Key, User, Group, Role string
					Policy                             string `json:"policy_arn"`
				}
			}
		}
	}
	text, err := os.ReadFile(filepath.Join(tf.dir, "terraform.tfstate"))
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err != nil {
		tf.t.Fatal(err)
	}
	forget := []string{"state", "rm"}
	var imports strings.Builder
	for _, r := range state.Resources {
		if r.Mode != "managed" || slices.Contains(except, r.Type) {
			continue
		}
		for _, i := range r.Instances {
			at, id := r.Type+"."+r.Name, i.Attributes.ID
			if i.Index != nil {
				at += fmt.Sprintf("[%q]", i.Index)
			}
			if r.Type == "aws_s3_object" { // before version 6, its ID is only the key
				id = i.Attributes.Bucket + "/" + i.Attributes.Key
			}
			a := i.Attributes
			if strings.HasSuffix(r.Type, "_policy_attachment") {
				// Only one of User, Group and Role is set.
				id = a.User + a.Group + a.Role + "/" + a.Policy
			}
			forget = append(forget, at)
			fmt.Fprintf(&imports, "import {\n  to = %s\n  id = %q\n}\n", at, id)
		}
	}
	tf.Run(forget...)
	tf.file("imports.tf", imports.String())
	// The first two elements of forget are the subcommand.
	tf.Apply(fmt.Sprintf("Apply complete! Resources: %d imported, %s.", len(forget)-2, rest))
}

// Destroy destroys all resources.
func (tf *Terraform) Destroy() {
	tf.t.Helper()
	tf.Run("destroy", "-auto-approve", "-input=false", "-compact-warnings")
}
