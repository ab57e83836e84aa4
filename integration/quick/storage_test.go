package quick

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func checksum(data string) string {
	sum := sha256.Sum256([]byte(data))
	return base64.StdEncoding.EncodeToString(sum[:])
}

func objectLockProtectsVersionUntilItExpires(c *client) {
	data := strings.Repeat("0123456789", 100_000)
	c.must(s3("PUT", "/vault", "").With("X-Amz-Bucket-Object-Lock-Enabled", "true"))
	c.must(s3("PUT", "/vault/key", data).With("X-Amz-Checksum-Sha256", checksum(data),
		"X-Amz-Object-Lock-Mode", "COMPLIANCE", "X-Amz-Object-Lock-Retain-Until-Date", timestamp(time.Minute)))
	locked := "/vault/key?versionId=" + c.must(s3("GET", "/vault?versions", "")).Text("VersionId")
	c.must(s3("PUT", "/vault/key", "newer"))

	testutil.Must(c.t, c.node.Restart())
	c.Close()
	c.wantError(s3("DELETE", locked, ""), "AccessDenied")
	c.wantBody(s3("GET", locked, ""), data)

	time.Sleep(time.Minute)
	c.must(s3("DELETE", locked, ""))
	c.wantError(s3("GET", locked, ""), "NoSuchVersion")
	c.wantBody(s3("GET", "/vault/key", ""), "newer")
}

func block() string { return strings.Repeat("disk", 128<<10) }

// createSnapshot returns a snapshot with one block.
func (c *client) createSnapshot() string {
	id := c.must(post("ebs", "/snapshots", `{"VolumeSize":1}`)).Text("SnapshotId")
	c.must(tenant.REST("ebs", "PUT", "/snapshots/"+id+"/blocks/0", []byte(block())).With(
		"X-Amz-Data-Length", fmt.Sprint(len(block())),
		"X-Amz-Checksum-Algorithm", "SHA256", "X-Amz-Checksum", checksum(block())))
	c.must(post("ebs", "/snapshots/completion/"+id, "").With("X-Amz-ChangedBlocksCount", "1"))
	return id
}

func (c *client) wantBlock(snapshot string) {
	c.t.Helper()
	path := "/snapshots/" + snapshot + "/blocks"
	token := c.must(tenant.REST("ebs", "GET", path, nil)).Text("BlockToken")
	c.wantBody(tenant.REST("ebs", "GET", path+"/0?blockToken="+url.QueryEscape(token), nil), block())
}

func snapshotKeepsBlocksOfDeletedParent(c *client) {
	parent := c.createSnapshot()
	child := c.must(post("ebs", "/snapshots", `{"VolumeSize":1,"ParentSnapshotId":%q}`, parent)).Text("SnapshotId")
	c.must(post("ebs", "/snapshots/completion/"+child, "").With("X-Amz-ChangedBlocksCount", "0"))
	c.must(api("ec2:DeleteSnapshot", "SnapshotId=%s", parent))
	time.Sleep(time.Minute) // the deletion continues in the background
	c.wantBlock(child)
}

func deletedSnapshotIsRestored(c *client) {
	c.must(post("rbin", "/rules",
		`{"ResourceType":"EBS_SNAPSHOT","RetentionPeriod":{"RetentionPeriodValue":1,"RetentionPeriodUnit":"DAYS"}}`))
	id := c.createSnapshot()
	c.must(api("ec2:DeleteSnapshot", "SnapshotId=%s", id))
	c.wantError(api("ec2:DescribeSnapshots", "SnapshotId.1=%s", id), "InvalidSnapshot.NotFound")
	time.Sleep(time.Minute)
	c.must(api("ec2:RestoreSnapshotFromRecycleBin", "SnapshotId=%s", id))
	c.wantBlock(id)
}

func policyTakesScheduledSnapshot(c *client) {
	volume := c.must(api("ec2:CreateVolume", "Size=1&AvailabilityZone=us-east-1a")).Text("volumeId")
	c.must(api("ec2:CreateTags", "ResourceId.1=%s&Tag.1.Key=backup&Tag.1.Value=daily", volume))
	c.must(post("dlm", "/policies", `{"Description":"daily","State":"ENABLED","ExecutionRoleArn":%q,"PolicyDetails":{
		"ResourceTypes":["VOLUME"],"TargetTags":[{"Key":"backup","Value":"daily"}],"Schedules":[{"Name":"daily",
		"CreateRule":{"Interval":24,"IntervalUnit":"HOURS","Times":[%q]},"RetainRule":{"Count":1}}]}}`,
		c.createRole("Service", "dlm.amazonaws.com", "ec2:*"), time.Now().UTC().Add(2*time.Minute).Format("15:04")))
	snapshots := api("ec2:DescribeSnapshots", "Filter.1.Name=volume-id&Filter.1.Value=%s", volume)
	time.Sleep(time.Minute)
	c.want(snapshots, "status")
	time.Sleep(time.Minute)
	c.await(snapshots, "status", "completed")
}
