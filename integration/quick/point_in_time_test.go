package quick

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
)

func TestPointInTimeRestoreObeysPermissionsAndReadsRemoteTiers(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c, tier := newClient(t, cloud.Start("--delete-grace", "5s")), newClient(t, cloud.Start())
		tier.must(s3("PUT", "/tier", ""))
		c.node.MustCLI("admin", "target", "put", "tier", "--kind", "s3", "--url", tier.node.Endpoint,
			"--access-key", tier.node.AccessKey, "--secret", tier.node.SecretKey, "--bucket", "tier")
		c.node.MustCLI("admin", "cold", "map", "STANDARD_IA", "tier")
		body := strings.Repeat("data", 100_000)
		c.must(s3("PUT", "/files", "").With("x-amz-bucket-object-lock-enabled", "true"))
		c.must(s3("PUT", "/files/tiered", body).With("x-amz-storage-class", "STANDARD_IA"))
		c.must(s3("PUT", "/files/unreadable", "old"))
		c.must(s3("PUT", "/files/unwritable", "old"))
		old := c.must(s3("GET", "/files?versions", "")).Text("VersionId")
		time.Sleep(time.Minute)
		before := timestamp(-time.Second)
		for _, key := range []string{"tiered", "undeletable", "unreadable", "unwritable"} {
			c.must(s3("PUT", "/files/"+key, "new"))
		}
		user := c.createUser(url.QueryEscape(`{"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
			{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::files/undeletable"},
			{"Effect":"Deny","Action":"s3:GetObjectVersion","Resource":"arn:aws:s3:::files/unreadable"},
			{"Effect":"Deny","Action":"s3:PutObject","Resource":"arn:aws:s3:::files/unwritable"}]}`))
		user.must(post("aureole", "/admin/v1/buckets/restore-to-time", `{"bucket":"files","time":%q,"apply":true}`,
			before))
		for _, key := range []string{"undeletable", "unreadable", "unwritable"} {
			c.wantBody(s3("GET", "/files/"+key, ""), "new")
		}
		if out := c.node.MustCLI("admin", "restore-to-time", "files", before, "--apply"); !strings.Contains(out,
			"2 restored (6 B), 1 hidden, 1 unchanged") {
			t.Errorf("the operator's restore of the remaining keys printed:\n%s", out)
		}
		c.must(s3("DELETE", "/files/tiered?versionId="+old, ""))
		time.Sleep(3 * time.Minute)
		c.wantBody(s3("GET", "/files/tiered", ""), body)
		c.wantBody(s3("GET", "/files/unwritable", ""), "old")
	})
}
