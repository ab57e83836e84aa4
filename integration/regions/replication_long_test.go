//go:build long

package regions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	cwtypes "github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestPeerThatIsDownShowsInStatusAndMetrics(t *testing.T) {
	inVirtualTime(t, testPeerThatIsDownShowsInStatusAndMetrics)
}

func testPeerThatIsDownShowsInStatusAndMetrics(t *testing.T, p *virtualPair) {
	a, _ := p.mirroredBuckets()
	p.destroy(p.b)
	a.put("k", "12345", s3.PutObjectInput{})
	c := cloudwatch.NewFromConfig(p.config(p.a))
	for name, want := range map[string]float64{
		"BytesPendingReplication": 5, "OperationsPendingReplication": 1, "OperationsFailedReplication": 0,
	} {
		testutil.Must(t, testutil.Poll(5*time.Minute, func() error {
			time.Sleep(time.Second)
			points := testutil.MustGet(c.GetMetricStatistics(t.Context(), &cloudwatch.GetMetricStatisticsInput{
				Namespace: new("AWS/S3"), MetricName: &name, Statistics: []cwtypes.Statistic{"Maximum"},
				StartTime: new(inHours(-1)), EndTime: new(inHours(1)), Period: new(int32(60)),
				Dimensions: []cwtypes.Dimension{
					{Name: new("SourceBucket"), Value: a.name}, {Name: new("DestinationBucket"), Value: a.name},
					{Name: new("RuleId"), Value: new("all")},
				},
			}))(t).Datapoints
			if !slices.ContainsFunc(points, func(d cwtypes.Datapoint) bool { return *d.Maximum == want }) {
				return fmt.Errorf("none of the %d points of %s is %v", len(points), name, want)
			}
			if got := p.cli(p.a, "status"); !strings.Contains(got, "the job replication keeps failing") {
				return fmt.Errorf("the status is %q", got)
			}
			return nil
		}))
	}
	if got := testutil.MustGet(p.a.Metrics())(t)["aureole_replication_pending"]; got != 1 {
		t.Errorf("aureole_replication_pending = %v, want 1", got)
	}
}

func TestBacklogOfAClusterOutlivesEachOfItsNodes(t *testing.T) {
	flags := []string{"--cluster-address", "127.0.0.1:0", "--election-timeout", "2s"}
	p := startPair(t, flags...)
	nodes := []*harness.Server{p.a}
	for range 2 {
		s := harness.Start(t, harness.Options{
			Standalone: true, MayDie: true, SecretKey: p.a.SecretKey,
			Args: append([]string{"--region", "site-a"}, flags...),
			Env:  []string{"AUREOLE_JOIN=" + testutil.MustGet(p.a.Token())(t)},
		})
		nodes = append(nodes, s)
	}
	a, b := p.mirroredBuckets()
	for i, node := range nodes {
		testutil.MustGet(p.a.ClusterWhen(3*time.Minute,
			func(c harness.Cluster) bool { return len(c.Nodes) == 3 && c.Settled() && c.Healthy() }))(t)
		p.link.Cut()
		for n := range 30 {
			a.put(fmt.Sprint(n%5), strings.Repeat("a", 1000*n), s3.PutObjectInput{})
			b.put(fmt.Sprint(n%5), "b", s3.PutObjectInput{})
		}
		last := a.put(fmt.Sprint("last", i), "", s3.PutObjectInput{})
		p.awaitBacklog(node, "31 waiting")
		node.Kill()
		p.link.Restore()
		testutil.Must(t, testutil.Poll(3*time.Minute, func() error {
			_, err := b.HeadObject(t.Context(),
				&s3.HeadObjectInput{Bucket: b.name, Key: new(fmt.Sprint("last", i)), VersionId: last})
			return err
		}))
		testutil.Must(t, node.Start())
		p.awaitReplicas()
	}
	if n := len(a.wantSame(b, true)); n != 183 {
		t.Errorf("the regions have %d versions, want 183", n)
	}
}
