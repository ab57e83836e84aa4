//go:build migration

package migration

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// startSwift starts Debian's Swift, and returns its URL for signing in and the variables of its user.
func startSwift(t *testing.T) (url string, env []string) {
	var ports []string
	for range 5 {
		ports = append(ports, fmt.Sprint(testutil.MustGet(testutil.FreePort())(t)))
	}
	script := testutil.MustGet(filepath.Abs("testdata/swift_server.py"))(t)
	cmd := exec.Command("/usr/bin/python3", append([]string{script}, ports...)...)
	cmd.Dir, cmd.Stderr = t.TempDir(), os.Stderr
	input := testutil.MustGet(cmd.StdinPipe())(t)
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() { input.Close(); testutil.Must(t, cmd.Wait()) })
	for _, port := range ports {
		testutil.Must(t, testutil.Poll(2*time.Minute, func() error {
			conn, err := net.Dial("tcp", "127.0.0.1:"+port)
			if err != nil {
				return err
			}
			return conn.Close()
		}))
	}
	url = "http://127.0.0.1:" + ports[0] + "/auth/v1.0"
	return url, []string{"ST_AUTH=" + url, "ST_USER=test:tester", "ST_KEY=testing"}
}

func TestSwift(t *testing.T) {
	url, env := startSwift(t)
	server, _ := startServer(t)
	var r report
	account := func(action string) {
		t.Helper()
		harness.Run(t, harness.Command{
			Path: harness.Tool(t, "python"), Args: []string{"testdata/swift_account.py", action},
			Env: slices.Concat(env, server.AWSEnv()), Stdin: string(testutil.MustGet(json.Marshal(r))(t)),
			Timeout: 10 * time.Minute,
		})
	}
	account("fill")
	r = migrate(t, server, env, "swift", url)
	r.wantSkipped(t, "files/broken", "files/dangling", "files X-Container-Meta-Temp-Url-Key", "shared X-Container-Read",
		"listed/private-link", "listed/private-dynamic")
	if r.Counts["versions verified by size only"] != 1 || strings.Contains(fmt.Sprint(r), "hush") {
		t.Errorf("the report is %v, want all but files/nested verified by checksum, and no secret", r)
	}
	account("compare")

	account("change")
	r = migrate(t, server, env, "swift", url)
	r.wantSkipped(t)
	// Six objects were written and two were posted to. A symlink and a dynamic large object show new content. Three
	// older versions have moved: a null version got an ID, history archived a version, and stack restored a version.
	if r.Work["versions copied"] != 13 {
		t.Errorf("the second run has done %v, want only the changes", r.Work)
	}
	account("compare")
	migrate(t, server, env, "swift", url).wantWork(t, nil)
}

func TestHowToForSwift(t *testing.T) {
	_, env := startSwift(t)
	server, _ := startServer(t)
	aws := "BASH_FUNC_aws%%=() { '" + harness.Tool(t, "aws1") + "' \"$@\"; }"
	runHowTo(t, server, "migrate-swift.md", slices.Concat(env, server.AWSEnv(), []string{aws})...)
}
