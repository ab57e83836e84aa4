package ec2api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func TestRetentionRuleWithEmptyTagKeyIsRefused(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("b"))
	r := &wire.Request{Method: "POST", Host: s.Host, Path: "/rules", NoHash: true, Body: []byte(`{
		"ResourceType": "EBS_SNAPSHOT", "ResourceTags": [{"ResourceTagKey": ""}],
		"RetentionPeriod": {"RetentionPeriodValue": 1, "RetentionPeriodUnit": "DAYS"}}`)}
	r.Set("Content-Type", "application/json")
	signer := wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region, Service: "rbin"}
	signer.SignV4(r, time.Now())
	reply := testutil.MustGet(wire.Target{Endpoint: s.Endpoint}.Send(r))(t)
	if reply.Status != 400 || !strings.Contains(string(reply.Body), "resourceTagKey") {
		t.Errorf("CreateRule with an empty tag key: got %d %s, want 400 about resourceTagKey", reply.Status, reply.Body)
	}
}

// recycleBin leaves a volume, a snapshot and an image in the owner's Recycle Bin, and no rule.
func (f *fixture) recycleBin() {
	f.t.Helper()
	var rules []string
	for _, kind := range []string{"EBS_SNAPSHOT", "EBS_VOLUME", "EC2_IMAGE"} {
		var rule struct{ Identifier string }
		testutil.Must(f.t, json.Unmarshal(f.rbin("POST", "/rules", fmt.Sprintf(`{"ResourceType": %q,
			"RetentionPeriod": {"RetentionPeriodValue": 1, "RetentionPeriodUnit": "DAYS"}}`, kind)), &rule))
		rules = append(rules, rule.Identifier)
	}
	f.volume(f.owner, "recycledvolume", inZone+"&Size=1")
	f.snapshot(f.owner, "recycledsnapshot", "recycledvolume")
	f.snapshot(f.owner, "recycledroot", "recycledvolume")
	f.names["recycledimage"] = f.made(f.owner, "RegisterImage&Name=recycled&"+rootFrom+"{recycledroot}", "imageId")
	f.made(f.owner, "DeleteSnapshot&SnapshotId={recycledsnapshot}", "")
	f.made(f.owner, "DeleteVolume&VolumeId={recycledvolume}", "")
	f.made(f.owner, "DeregisterImage&ImageId={recycledimage}", "")
	for _, id := range rules {
		f.rbin("DELETE", "/rules/"+id, "")
	}
}

// rbin sends a request of the owner to the Recycle Bin, and returns the body of the response.
func (f *fixture) rbin(method, path, body string) []byte {
	f.t.Helper()
	r := &wire.Request{Method: method, Host: f.s.Host, Path: path, Body: []byte(body), NoHash: true}
	r.Set("Content-Type", "application/json")
	signer := wire.Signer{Access: f.owner.Access, Secret: f.owner.Secret, Region: f.s.Region, Service: "rbin"}
	signer.SignV4(r, time.Now())
	reply := testutil.MustGet(wire.Target{Endpoint: f.s.Endpoint}.Send(r))(f.t)
	if reply.Status/100 != 2 {
		f.t.Fatalf("%s %s: got %d %s, want success", method, path, reply.Status, reply.Body)
	}
	return reply.Body
}
