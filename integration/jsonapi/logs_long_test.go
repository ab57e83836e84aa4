//go:build long

package jsonapi

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLogsTailFollows(t *testing.T) {
	s := start(t)
	api := tenant.Client{Target: s.Target()}
	defer api.Close()
	call := func(action, members string, args ...any) {
		testutil.MustGet(api.Do(tenant.JSON("logs", "Logs_20140328."+action,
			`{"logGroupName":"g"`+members+`}`, args...)))(t)
	}
	call("CreateLogGroup", "")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	tail := exec.CommandContext(ctx, harness.Tool(t, "aws2"), "logs", "tail", "g", "--follow",
		"--endpoint-url", s.Endpoint)
	tail.Env, tail.Stderr = append(s.AWSEnv(), "PYTHONUNBUFFERED=1"), t.Output()
	lines := bufio.NewScanner(testutil.MustGet(tail.StdoutPipe())(t))
	testutil.Must(t, tail.Start())
	defer func() { cancel(); _ = tail.Wait() }()
	for _, stream := range []string{"a", "b", "c"} {
		call("CreateLogStream", `,"logStreamName":%q`, stream)
		call("PutLogEvents", `,"logStreamName":%q,"logEvents":[{"timestamp":%d,"message":"hello"}]`,
			stream, time.Now().UnixMilli())
		if !lines.Scan() || !strings.HasSuffix(lines.Text(), stream+" hello") {
			t.Fatalf("the next line is %q, want the event of the stream %s", lines.Text(), stream)
		}
	}
}
