//go:build terraform

package clients

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestTerraform applies a configuration with every S3 resource that Terraform's AWS provider has for general purpose
// buckets. It then changes the configuration, imports the resources into a new state, and destroys them. Every plan in
// between must be empty. The provider is very large, so the test has its own build tag and runs with "make test-long
// WHAT=terraform".
func TestTerraform(t *testing.T) {
	s := harness.Start(t, harness.Options{})
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) // accepts the test event
	t.Cleanup(hook.Close)
	testutil.MustGet(s.CLI("admin", "target", "put", "hook", "--kind", "webhook", "--url", hook.URL))(t)
	tf := harness.NewTerraform(t, s, "testdata/terraform/buckets.tf")
	tf.Vars["queue"] = "arn:aws:sqs:" + s.Region + "::hook"
	tf.Vars["held_until"] = time.Now().Add(48 * time.Hour).UTC().Truncate(time.Second).Format(time.RFC3339)

	tf.Apply("Apply complete! Resources: 29 added, 0 changed, 0 destroyed.")
	if got := tf.Output("body"); got != "<p>red</p>" {
		t.Errorf("the object is %q", got)
	}
	if got := tf.Output("keys"); got != "copy.html index.html" {
		t.Errorf("the keys are %q", got)
	}

	tf.Vars["colour"], tf.Vars["days"], tf.Vars["versioning"] = "blue", 45, "Suspended"
	tf.Apply("Apply complete! Resources: 0 added, 10 changed, 0 destroyed.")
	if got := tf.Output("body"); got != "<p>blue</p>" {
		t.Errorf("the changed object is %q", got)
	}

	tf.Import("0 added, 7 changed, 0 destroyed", "aws_s3_object_copy")

	tf.Destroy()
	left := testutil.MustGet(goClient(t, s).ListBuckets(t.Context(), &s3.ListBucketsInput{}))(t)
	var names []string
	for _, b := range left.Buckets {
		names = append(names, *b.Name)
	}
	if len(names) != 0 {
		t.Errorf("left after destroy: %s", strings.Join(names, " "))
	}
}

// The example uses an ephemeral server with its image, and the provider block of "aureole env --terraform".
func TestTerraformExample(t *testing.T) {
	dir, program := t.TempDir(), testutil.MustGet(harness.Build())(t)
	testutil.Must(t, os.Symlink(program, filepath.Join(dir, "aureole")))
	out := harness.Run(t, harness.Command{
		Path: program, Args: []string{"exec", "--", "./test.sh"}, Dir: "../../examples/terraform",
		Env:     append(harness.TerraformEnv(t), "PATH="+dir+":"+os.Getenv("PATH"), "TF="+harness.Tool(t, "tofu")),
		Timeout: 10 * time.Minute,
	})
	for _, want := range []string{"Resources: 5 added", "No changes.", "Resources: 5 destroyed"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output of the example lacks %q:\n%s", want, out)
		}
	}
}
