//go:build system

package jsonapi

import (
	"os"
	"strconv"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestSecretsManager(t *testing.T) { python(t, start(t), "boto3_secrets.py") }

// startDNS starts a server with a name server, and leaves its port in a file for the scripts.
func startDNS(t *testing.T) *harness.Server {
	port := strconv.Itoa(testutil.MustGet(testutil.FreePort())(t))
	s := start(t, "--dns-listen", "127.0.0.1:"+port, "--egress-addresses", "127.0.0.2/32",
		"--website-address", "192.0.2.80")
	testutil.Must(t, os.WriteFile(s.Data[0]+".dns", []byte(port), 0o600))
	return s
}

func TestRoute53(t *testing.T) { python(t, startDNS(t), "boto3_route53.py") }
