//go:build long

package iamapi

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestAWSLogin(t *testing.T) {
	c, aws := newScript(t), harness.Tool(t, "aws-current")
	for _, args := range [][]string{{"login"}, {"login", "--remote"}} {
		c.run("root signin.access-key => as web")
		home := t.TempDir()
		env := []string{
			"HOME=" + home, "PATH=" + os.Getenv("PATH"), "BROWSER=true", "PYTHONUNBUFFERED=1",
			"AWS_ENDPOINT_URL=" + c.server.Endpoint, "AWS_REGION=" + c.server.Region, "AWS_EC2_METADATA_DISABLED=true",
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		login := exec.CommandContext(ctx, aws, args...)
		var stderr bytes.Buffer
		login.Env, login.Stderr = env, &stderr
		stdin, stdout := testutil.MustGet(login.StdinPipe())(t), testutil.MustGet(login.StdoutPipe())(t)
		testutil.Must(t, login.Start())
		var page url.Values
		for lines := bufio.NewScanner(stdout); page == nil && lines.Scan(); {
			if strings.HasPrefix(lines.Text(), c.server.Endpoint) {
				page = consentPage(t, lines.Text())
			}
		}
		c.consent("web", page, "code <- Code")
		result := url.Values{"code": {c.vars["code"]}, "state": page["state"]}.Encode()
		if len(args) == 1 {
			testutil.MustGet(http.Get(page.Get("redirect_uri") + "?" + result))(t).Body.Close()
		} else {
			fmt.Fprintln(stdin, base64.StdEncoding.EncodeToString([]byte(result)))
		}
		rest, _ := io.ReadAll(stdout)
		if err := login.Wait(); err != nil {
			t.Fatalf("aws %s: %v\n%s\n%s", args, err, rest, &stderr)
		}

		// The keys in the cache are made to look old, so that the CLI refreshes them.
		cache := testutil.MustGet(filepath.Glob(home + "/.aws/login/cache/*.json"))(t)[0]
		expire := func() {
			text := regexp.MustCompile(`"expiresAt": *"\d{4}`).
				ReplaceAll(testutil.MustGet(os.ReadFile(cache))(t), []byte(`"expiresAt":"2000`))
			testutil.Must(t, os.WriteFile(cache, text, 0o600))
		}
		whoami := harness.Command{Path: aws, Args: []string{"iam", "get-user"}, Env: env}
		expire()
		if out := harness.Run(t, whoami); !strings.Contains(out, c.vars["arn"]+":root") {
			t.Errorf("after aws %s the caller is %s, want the root", args, out)
		}
		c.run("web signin.sign-out")
		expire()
		if _, message, err := harness.Try(t, whoami); err == nil || !strings.Contains(message, "aws login") {
			t.Errorf("after signing out: got %v and %q, want the advice to log in again", err, message)
		}
	}
}
