package server_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

func TestEndpointStatusAndMetricsAgreeOnReadiness(t *testing.T) {
	c := settings(t.TempDir())
	c.Data, c.Domains, c.Hypervisor = append(c.Data, t.TempDir()), []string{"s3.example"}, "off"
	r := start(t, c)
	admin := adminapi.NewClient(func(ctx context.Context) (net.Conn, error) {
		return datadir.DialAdmin(ctx, c.Data[0])
	})
	defer admin.Close()
	ask := func(url, host string) (int, string) {
		req := testutil.MustGet(http.NewRequest(http.MethodGet, url, nil))(t)
		req.Host, req.Close = host, true
		resp := testutil.MustGet(http.DefaultClient.Do(req))(t)
		defer resp.Body.Close()
		return resp.StatusCode, string(testutil.MustGet(io.ReadAll(resp.Body))(t))
	}
	endpoint := r.Info().Endpoint + awshttp.ReadinessPath
	for _, step := range []struct {
		verb, metric string
		status       int
	}{{"activate", "1", http.StatusOK}, {"fail", "0", http.StatusServiceUnavailable}} {
		testutil.MustGet(admin.ChangeDevice(t.Context(), adminapi.Change{Verb: step.verb, ID: 2}))(t)
		testutil.Eventually(t, "the endpoint's readiness follows "+step.verb, func() bool {
			status, _ := ask(endpoint, "")
			return status == step.status
		})
		for path, want := range map[string]int{"live": http.StatusOK, "ready": step.status, "cluster": step.status} {
			if got, _ := ask(r.Info().Endpoint+"/minio/health/"+path, ""); got != want {
				t.Errorf("after %s /minio/health/%s says %d, want %d", step.verb, path, got, want)
			}
		}
		readyz, _ := ask(r.Info().Admin+"/readyz", "")
		_, metrics := ask(r.Info().Admin+"/metrics", "")
		shown, problem := strings.Contains(metrics, "aureole_health_ready "+step.metric),
			testutil.MustGet(admin.Cluster(t.Context()))(t).Problem
		if readyz != step.status || !shown || (problem == "") != (step.status == http.StatusOK) {
			t.Errorf("after %s /readyz says %d, the metric is %s: %t, and the status has the problem %q; want %d",
				step.verb, readyz, step.metric, shown, problem, step.status)
		}
	}
	if _, body := ask(endpoint, "bucket.s3.example"); !strings.Contains(body, "NoSuchBucket") {
		t.Errorf("the path on the host of a bucket returned %q, want S3's response for an object", body)
	}
	r.stop()
	testutil.Must(t, r.wait(t))
}
