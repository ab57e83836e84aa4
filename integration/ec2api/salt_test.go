//go:build automation

package ec2api

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// saltFiles is the configuration of docs/reference/clients.md, with all of salt's own files in one directory.
var saltFiles = map[string]string{
	"cloud":  "root_dir: {dir}\nlog_file: {dir}/log\nupdate_cachedir: false\n",
	"master": "root_dir: {dir}\n",
	"cloud.providers": `aureole:
  driver: ec2
  endpoint: {host}
  location: us-east-1
  id: {access}
  key: {secret}
  keyname: salt
  private_key: {dir}/salt.pem
  owner: self
`,
	"cloud.profiles": `small:
  provider: aureole
  image: {image}
  size: t3.nano
  deploy: false
  securitygroup: default
  del_root_vol_on_destroy: true
  tag: {team: dev}
`,
	"salt.pem": "",
}

// salt-cloud lists images, launches an instance and destroys it. The instance is simulated, so no minion is deployed.
func TestSaltCloudLaunchesAndDestroysAnInstance(t *testing.T) {
	s := harness.Start(t, harness.Options{TLS: true, Args: []string{"--hypervisor", "test"}})
	dir, image := t.TempDir(), importEmpty(t, s)
	fill := strings.NewReplacer("{dir}", dir, "{host}", s.Host, "{access}", s.AccessKey, "{secret}", s.SecretKey,
		"{image}", image)
	for name, text := range saltFiles {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(fill.Replace(text)), 0o600))
	}
	// salt-cloud logs most refusals and goes on, so the log must be empty too.
	salt := func(want string, args ...string) {
		t.Helper()
		out, log, err := harness.Try(t, harness.Command{
			Path: harness.Tool(t, "salt-cloud"), Env: []string{"REQUESTS_CA_BUNDLE=" + s.CAFile},
			Args: append([]string{"--config-dir", dir, "--assume-yes", "--out", "json"}, args...),
		})
		if err != nil || !strings.Contains(out, want) || strings.Contains(log, "[ERROR") {
			t.Fatalf("salt-cloud %q: %v, want %s and no error in:\n%s\n%s", args, err, want, out, log)
		}
	}
	salt(image, "--list-images", "aureole")
	salt("CreateKeyPair", "--function", "create_keypair", "aureole", "keyname=salt")
	salt(`"value": "dev"`, "--profile", "small", "web")
	salt(`"running"`, "--query")
	salt(`"shutting-down"`, "--destroy", "web")
	salt(`"terminated"`, "--query")
}
