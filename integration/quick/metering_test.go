package quick

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// wantUsage waits until today's usage of a type is exactly the given quantity.
func (c *client) wantUsage(usageType string, quantity int) {
	c.t.Helper()
	today := time.Now().UTC()
	c.await(api("ce:GetCostAndUsage", `{"TimePeriod":{"Start":%q,"End":%q},"Granularity":"DAILY",
		"Metrics":["UsageQuantity"],"Filter":{"Dimensions":{"Key":"USAGE_TYPE","Values":[%q]}}}`,
		today.Format(time.DateOnly), today.AddDate(0, 0, 1).Format(time.DateOnly), usageType),
		"Amount", fmt.Sprint(quantity))
}

func TestBackgroundWritesAreMetered(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		node := cloud.NewNode()
		node.Env = []string{"AUREOLE_LIFECYCLE_DAY=1m"}
		testutil.Must(t, node.Start())
		c, requests := newClient(t, node), 0
		put := func(path, body string) {
			c.must(s3("PUT", path, body))
			requests++
		}
		for _, bucket := range []string{"/source", "/destination"} {
			put(bucket, "")
			put(bucket+"?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		}

		put("/source?replication", fmt.Sprintf(`<ReplicationConfiguration><Role>%s</Role><Rule><Status>Enabled</Status>
			<Prefix/><Destination><Bucket>arn:aws:s3:::destination</Bucket></Destination></Rule>
			</ReplicationConfiguration>`, c.createRole("Service", "s3.amazonaws.com", "s3:*")))
		put("/source/key", strings.Repeat("x", 128<<10))
		requests++ // the replica
		c.wantUsage("Requests-Tier1", requests)

		put("/source?lifecycle", `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>
			<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition></Rule></LifecycleConfiguration>`)
		requests++ // the transition
		c.wantUsage("Requests-Tier1", requests)

		put("/destination?policy", `{"Statement":{"Effect":"Allow","Principal":{"Service":"s3.amazonaws.com"},
			"Action":"s3:PutObject","Resource":"arn:aws:s3:::destination/*"}}`)
		put("/source?inventory&id=all", `<InventoryConfiguration><Id>all</Id><IsEnabled>true</IsEnabled><Destination>
			<S3BucketDestination><Bucket>arn:aws:s3:::destination</Bucket><Format>CSV</Format></S3BucketDestination>
			</Destination><IncludedObjectVersions>All</IncludedObjectVersions>
			<Schedule><Frequency>Weekly</Frequency></Schedule></InventoryConfiguration>`)
		requests += 4 // the data file, the Hive symlink, the manifest and its checksum
		c.wantUsage("Requests-Tier1", requests)
	})
}

func TestEmptyBucketsHaveNoStorageMetrics(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c := newClient(t, cloud.Start())
		c.must(s3("PUT", "/empty", ""))
		c.must(s3("PUT", "/used", ""))
		c.must(s3("PUT", "/used/key", "data"))
		time.Sleep(2 * time.Minute)
		c.await(api("monitoring:ListMetrics", `{"Namespace":"AWS/S3","MetricName":"NumberOfObjects"}`),
			"Value", "used", "AllStorageTypes")
	})
}
