//go:build long

package messaging

import (
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func start(t testing.TB) *harness.Server {
	return harness.Start(t, harness.Options{Standalone: true, Args: []string{"--hypervisor", "off"}})
}

// cached returns the path of what integration/setup.sh has installed.
func cached(t testing.TB, name string) string {
	return filepath.Join(testutil.MustGet(testutil.Cache())(t), name)
}

func run(t *testing.T, program string, args ...string) {
	harness.Run(t, harness.Command{Path: program, Args: args, Env: start(t).AWSEnv()})
}

func TestCeleryRunsTasks(t *testing.T) {
	run(t, cached(t, "celery/bin/python"), "-B", "testdata/tasks.py")
}

func TestBoto2(t *testing.T) { run(t, "/usr/bin/python3", "-B", "testdata/old_sdk.py") }

func TestJavaSDKAcceptsTheDigests(t *testing.T) {
	run(t, harness.Tool(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", cached(t, "jars-java/*"),
		"testdata/java/Digests.java")
}
