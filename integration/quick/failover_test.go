package quick

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestClusterFailsOverAndCatchesUp(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		nodes := cloud.StartCluster(3)
		coordinator := -1
		for _, member := range testutil.MustGet(nodes[0].ClusterStatus())(t).Nodes {
			if member.Coordinator {
				coordinator = slices.IndexFunc(nodes, func(n *cloudtest.Node) bool { return n.Name == member.Name })
			}
		}
		if coordinator < 0 {
			t.Fatal("the cluster has no coordinator")
		}
		lost, survivor := newClient(t, nodes[coordinator]), newClient(t, nodes[(coordinator+1)%3])
		before, after := strings.Repeat("before", 100_000), strings.Repeat("after", 100_000)
		lost.must(s3("PUT", "/files", ""))
		lost.must(s3("PUT", "/files/key", before))

		cloud.Isolate(lost.node)
		time.Sleep(10 * time.Second)
		survivor.wantBody(s3("GET", "/files/key", ""), before)
		survivor.must(s3("PUT", "/files/key", after))
		lost.wantError(s3("GET", "/files/key", ""), "ServiceUnavailable")
		// Only the coordinator creates a stack's resources.
		survivor.must(api("cloudformation:CreateStack",
			`StackName=app&TemplateBody={"Resources":{"Queue":{"Type":"AWS::SQS::Queue"}}}`))
		survivor.await(api("cloudformation:DescribeStacks", ""), "StackStatus", "CREATE_COMPLETE")

		cloud.Heal()
		testutil.Must(t, lost.node.AwaitCluster(harness.Cluster.Settled))
		lost.wantBody(s3("GET", "/files/key", ""), after)
	})
}

// replicatingPair starts two regions. A shared account replicates the bucket "source" to the bucket "replica".
func replicatingPair(t *testing.T, cloud *cloudtest.Cloud) (_, _ *client, _ cloudtest.Account) {
	east := cloud.Start(cloudtest.RegionFlags("us-east-1")...)
	west := cloud.Start(cloudtest.RegionFlags("us-west-2")...)
	account := east.CreateAccount("shared")
	cloud.Pair([]*cloudtest.Node{east}, []*cloudtest.Node{west}, account.ID)
	primary, secondary := &client{east.ClientOf(account), t, east}, &client{west.ClientOf(account), t, west}
	role := primary.createRole("Service", "s3.amazonaws.com", "s3:*")
	secondary.await(api("iam:ListRolePolicies", "RoleName=worker"), "member", "p")

	const versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	secondary.must(s3("PUT", "/replica",
		"<CreateBucketConfiguration><LocationConstraint>us-west-2</LocationConstraint></CreateBucketConfiguration>"))
	secondary.must(s3("PUT", "/replica?versioning", versioning))
	primary.must(s3("PUT", "/source", ""))
	primary.must(s3("PUT", "/source?versioning", versioning))
	primary.must(s3("PUT", "/source?replication", `<ReplicationConfiguration><Role>`+role+`</Role>
			<Rule><Status>Enabled</Status><Prefix/><Destination><Bucket>arn:aws:s3:::replica</Bucket></Destination></Rule>
			</ReplicationConfiguration>`))
	return primary, secondary, account
}

func TestSecondaryRegionCatchesUpAndOutlivesThePrimary(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		primary, secondary, _ := replicatingPair(t, cloud)
		east, west := primary.node, secondary.node

		cloud.Isolate(west)
		primary.must(s3("PUT", "/source/key", "data"))
		time.Sleep(time.Minute)
		secondary.want(s3("GET", "/replica", ""), "Key")
		cloud.Heal()
		secondary.await(s3("GET", "/replica", ""), "Key", "key")

		testutil.Must(t, east.Stop())
		secondary.wantBody(s3("GET", "/replica/key", ""), "data")
	})
}
