package ec2api

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOperatorSeesInstancesAndSnapshots(t *testing.T) {
	s := harness.Start(t, harness.Options{Standalone: true, Args: []string{"--hypervisor", "test"}})
	f := &fixture{t: t, s: s, names: map[string]string{}}
	f.image()
	c, ctx := root(s), t.Context()
	logged := func(message, id string) {
		t.Helper()
		kind, _, _ := strings.Cut(message, " ")
		line := `msg="` + message + `" ` + kind + "=" + id
		testutil.Eventually(t, "the log line "+line, func() bool { return strings.Contains(s.LogTail(1<<20), line) })
	}
	id := *ok[ec2.RunInstancesOutput](t)(c.RunInstances(ctx, &ec2.RunInstancesInput{
		ImageId: aws.String(f.names["image"]), InstanceType: types.InstanceTypeT3Nano, MinCount: aws.Int32(1),
		MaxCount: aws.Int32(1)})).Instances[0].InstanceId
	logged("instance launched", id)
	logged("instance running", id)
	status := testutil.MustGet(s.CLI("status"))(t)
	for _, want := range []string{s.Endpoint, "SIMULATED", "1 running", id} {
		if !strings.Contains(status, want) {
			t.Errorf("aureole status does not have %q:\n%s", want, status)
		}
	}
	if status := testutil.MustGet(s.CLI("status", "--json"))(t); !strings.Contains(status, `"simulated": true`) {
		t.Errorf("aureole status --json does not say that instances are simulated:\n%s", status)
	}

	// A restart is no news.
	testutil.Must(t, s.Stop(ctx))
	testutil.Must(t, s.Start())
	ok[ec2.StopInstancesOutput](t)(c.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: []string{id}}))
	logged("instance stopped", id)
	if n := strings.Count(s.LogTail(1<<20), `msg="instance running"`); n != 1 {
		t.Errorf("the log says %d times that the instance runs, want once", n)
	}

	volumes := ok[ec2.DescribeVolumesOutput](t)(c.DescribeVolumes(ctx, &ec2.DescribeVolumesInput{})).Volumes
	snapshot := ok[ec2.CreateSnapshotOutput](t)(c.CreateSnapshot(ctx,
		&ec2.CreateSnapshotInput{VolumeId: volumes[0].VolumeId})).SnapshotId
	logged("snapshot completed", *snapshot)
	ok[ec2.DeleteSnapshotOutput](t)(c.DeleteSnapshot(ctx, &ec2.DeleteSnapshotInput{SnapshotId: snapshot}))
	logged("snapshot deleted", *snapshot)
	ok[ec2.TerminateInstancesOutput](t)(c.TerminateInstances(ctx,
		&ec2.TerminateInstancesInput{InstanceIds: []string{id}}))
	logged("instance terminated", id)
}

// "None" is what the AWS CLI prints for an image that it has not found.
func TestLaunchWithoutAHypervisorNamesTheCause(t *testing.T) {
	c := root(harness.Start(t, harness.Options{Standalone: true}))
	for _, image := range []string{"None", "ami-0123456789abcdef0"} {
		_, err := c.RunInstances(t.Context(), &ec2.RunInstancesInput{
			ImageId: &image, InstanceType: types.InstanceTypeT3Nano, MinCount: aws.Int32(1), MaxCount: aws.Int32(1),
		})
		refused(t, err, "UnsupportedOperation")
		if err == nil || !strings.Contains(err.Error(), "StatusCode: 400") || strings.Contains(err.Error(), "--") ||
			!strings.Contains(err.Error(), "aureole doctor") {
			t.Errorf("a launch of %s: %v; want status 400, advice, and no flag", image, err)
		}
	}
}

func TestOnlyBrowsersGetAPage(t *testing.T) {
	s := harness.Start(t, harness.Options{
		Standalone: true, Args: []string{"--domain", "s3.test", "--website-domain", "web.test"},
	})
	withoutConsole := harness.Start(t, harness.Options{Standalone: true, Args: []string{"--console-listen", "off"}})
	for _, tc := range []struct{ url, header, value, want string }{
		{s.Endpoint, "", "", `<meta name="viewport"`}, // only the console's pages have it, with or without a build
		{withoutConsole.Endpoint, "", "", "aureole env"},
		{s.Admin, "", "", `href="readyz"`},
		{s.Admin, "Accept", "*/*", "not found"},
		{s.Endpoint, "Accept", "*/*", "<Code>AccessDenied"},
		{s.Endpoint, "User-Agent", "Java/17", "<Code>AccessDenied"},
		{s.Endpoint, "Authorization", "AWS key:signature", "<Code>"},
		{s.Endpoint + "/?X-Amz-Signature=0", "", "", "<Code>"},
		{s.Endpoint + "/bucket", "", "", "<Code>NoSuchBucket"},
		{s.Endpoint, "Host", "bucket.s3.test", "<Code>NoSuchBucket"},
		{s.Endpoint, "Host", "bucket.web.test", "NoSuchBucket"},
	} {
		r := testutil.MustGet(http.NewRequestWithContext(t.Context(), http.MethodGet, tc.url, nil))(t)
		r.Header.Set("Accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8")
		r.Close = true
		if tc.header == "Host" {
			r.Host = tc.value
		} else if tc.header != "" {
			r.Header.Set(tc.header, tc.value)
		}
		resp := testutil.MustGet(http.DefaultClient.Do(r))(t)
		body := string(testutil.MustGet(io.ReadAll(resp.Body))(t))
		resp.Body.Close()
		if !strings.Contains(body, tc.want) {
			t.Errorf("GET %s with %s %q: %s, want %q", tc.url, tc.header, tc.value, body, tc.want)
		}
	}
}
