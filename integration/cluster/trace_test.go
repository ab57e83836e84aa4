//go:build long

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// readAdmin reads a path of the admin API at the endpoint.
func readAdmin(t *testing.T, s *harness.Server, path string, out any) error {
	const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	r := testutil.MustGet(http.NewRequest(http.MethodGet, s.Endpoint+"/admin/v1/"+path, nil))(t)
	keys := aws.Credentials{AccessKeyID: s.AccessKey, SecretAccessKey: s.SecretKey}
	testutil.Must(t, v4.NewSigner().SignHTTP(t.Context(), keys, r, emptyHash, "aureole", s.Region, time.Now()))
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(out)
}

func TestOperatorTracesAndChartsAllNodes(t *testing.T) {
	nodes := map[string]*harness.Server{}
	for _, name := range []string{"a", "b", "c", "host"} {
		args := []string{"--node-name", name, "--cluster-address", "127.0.0.1:0", "--election-timeout", "3s"}
		if name != "a" {
			args = append(args, "--join", testutil.MustGet(nodes["a"].Token())(t))
		}
		args = append(args, "--hypervisor", "test", fmt.Sprint("--compute-only=", name == "host"))
		nodes[name] = harness.Start(t, harness.Options{Standalone: true, Args: args})
	}
	a := nodes["a"]
	testutil.MustGet(a.ClusterWhen(3*time.Minute, harness.Cluster.Settled))(t)
	output := testutil.MustGet(os.Create(t.TempDir() + "/trace"))(t)
	defer output.Close()
	trace := a.RemoteCommand(t, a.AWSEnv(), "trace")
	trace.Stdout, trace.Stderr = output, output
	testutil.Must(t, trace.Start())
	t.Cleanup(func() { _ = trace.Wait() }) // the end of the test kills it
	shows := func(want string) {
		testutil.EventuallySucceeds(t, "the trace shows "+want, func() error {
			text := string(testutil.MustGet(os.ReadFile(output.Name()))(t))
			if !strings.Contains(text, want) || strings.Contains(text, "SECRET") {
				return fmt.Errorf("got %s", text)
			}
			return nil
		})
	}
	shows("Tracing")
	for name, n := range nodes {
		url := n.Endpoint + "/bkt/via-" + name + "?X-Amz-Signature=SECRET&X-Amz-Security-Token=SECRET"
		testutil.Must(t, testutil.MustGet(http.Get(url))(t).Body.Close())
		shows("bucket=bkt key=via-" + name)
	}
	shows("node=c")
	testutil.MustGet(nodes["b"].IAM("ListUsers"))(t)
	shows("iam:ListUsers")

	await := func(c *harness.Server, node, series string) {
		testutil.Must(t, testutil.Poll(4*time.Minute, func() error {
			var h struct {
				Series map[string][]struct{ Value float64 }
			}
			err := readAdmin(t, c, "history?node="+node, &h)
			for _, p := range h.Series[series] {
				if p.Value > 0 {
					return nil
				}
			}
			time.Sleep(time.Second)
			return fmt.Errorf("the history of %q lacks %s: %v, %w", node, series, h, err)
		}))
	}
	var cluster struct{ Members []struct{ ID string } }
	testutil.Must(t, readAdmin(t, a, "cluster", &cluster))
	for i := range len(nodes) {
		await(a, cluster.Members[i].ID, "memory")
	}
	await(a, "", "freeBytes")
	await(a, "", "apiLatencyP99")
	own := harness.Run(t, harness.Command{
		Path: harness.Tool(t, "aws1"), Env: a.AWSEnv(), Args: []string{"cloudwatch", "list-metrics"},
	})
	if strings.Contains(own, "AWS/Aureole") {
		t.Errorf("CloudWatch shows the operator's metrics: %v", own)
	}
	nodes["b"].Kill()
	shows("Nodes that do not respond, and whose requests are missing: 1")
	testutil.Must(t, nodes["b"].Start())
	shows("b has restarted")
	await(nodes["b"], "", "apiLatencyP99")
}
