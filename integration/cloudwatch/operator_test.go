//go:build long

package cloudwatch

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
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// admin reads a path of the admin API at the endpoint.
func (c *cloud) admin(path string, out any) error {
	const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	s := c.server
	r := testutil.MustGet(http.NewRequest(http.MethodGet, s.Endpoint+"/admin/v1/"+path, nil))(c.t)
	keys := aws.Credentials{AccessKeyID: s.AccessKey, SecretAccessKey: s.SecretKey}
	testutil.Must(c.t, v4.NewSigner().SignHTTP(c.t.Context(), keys, r, emptyHash, "aureole", s.Region, time.Now()))
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(out)
}

func TestOperatorTracesAndChartsAllNodes(t *testing.T) {
	nodes := map[string]*cloud{}
	for _, name := range []string{"a", "b", "c", "host"} {
		args := []string{"--node-name", name, "--cluster-address", "127.0.0.1:0", "--election-timeout", "3s"}
		if name != "a" {
			args = append(args, "--join", testutil.MustGet(nodes["a"].server.Token())(t))
		}
		nodes[name] = start(t, append(args, fmt.Sprint("--compute-only=", name == "host"))...)
	}
	a := nodes["a"]
	testutil.MustGet(a.server.ClusterWhen(3*time.Minute, harness.Cluster.Settled))(t)
	output := testutil.MustGet(os.Create(t.TempDir() + "/trace"))(t)
	defer output.Close()
	trace := a.server.Elsewhere(t, a.server.AWSEnv(), "trace")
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
		url := n.server.Endpoint + "/bkt/via-" + name + "?X-Amz-Signature=SECRET&X-Amz-Security-Token=SECRET"
		testutil.Must(t, testutil.MustGet(http.Get(url))(t).Body.Close())
		shows("bucket=bkt key=via-" + name)
	}
	shows("node=c")
	testutil.MustGet(nodes["b"].compute.DescribeVpcs(t.Context(), nil))(t)
	shows("ec2:DescribeVpcs")

	await := func(c *cloud, node, series string) {
		testutil.Must(t, testutil.Poll(4*time.Minute, func() error {
			var h struct {
				Series map[string][]struct{ Value float64 }
			}
			err := c.admin("history?node="+node, &h)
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
	testutil.Must(t, a.admin("cluster", &cluster))
	for i := range len(nodes) {
		await(a, cluster.Members[i].ID, "memory")
	}
	await(a, "", "freeBytes")
	await(a, "", "apiLatencyP99")
	own := testutil.MustGet(a.ListMetrics(t.Context(), &cloudwatch.ListMetricsInput{Namespace: new("AWS/Aureole")}))(t)
	if len(own.Metrics) > 0 {
		t.Errorf("CloudWatch shows the operator's metrics: %v", own.Metrics)
	}
	nodes["b"].server.Kill()
	shows("Nodes that do not respond, and whose requests are missing: 1")
	testutil.Must(t, nodes["b"].server.Start())
	shows("b has restarted")
	await(nodes["b"], "", "apiLatencyP99")
}
