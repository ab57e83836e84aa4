package ec2api

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// call sends a request to another service than EC2. target is X-Amz-Target, or "".
func (f *fixture) call(who *wire.Signer, service, target, method, path, body string) *wire.Reply {
	f.t.Helper()
	r := &wire.Request{Method: method, Host: f.s.Host, Body: []byte(body), NoHash: service != "s3"}
	r.Path, r.Query, _ = strings.Cut(f.fill(f.t, path), "?")
	if target != "" {
		r.Set("X-Amz-Target", target)
	}
	signer := wire.Signer{Access: who.Access, Secret: who.Secret, Region: who.Region, Service: service}
	signer.SignV4(r, time.Now())
	return testutil.MustGet(wire.Target{Endpoint: f.s.Endpoint}.Send(r))(f.t)
}

// succeeds is call for a request of the owner that must succeed.
func (f *fixture) succeeds(service, target, method, path, body string) []byte {
	f.t.Helper()
	reply := f.call(f.owner, service, target, method, path, body)
	if reply.Status/100 != 2 {
		f.t.Fatalf("%s %s %s: got %d %s, want success", target, method, path, reply.Status, reply.Body)
	}
	return reply.Body
}

// What the server does in a caller's name must give the caller nothing that the caller could not have directly.
func TestIndirectAccessNeedsTheSameRights(t *testing.T) {
	s := startTest(t)
	f := &fixture{t: t, s: s, names: map[string]string{}}
	f.owner = &wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region, Service: "ec2"}
	f.names["account"] = accountOf(t, f.owner, s)
	f.eve, f.nobody = f.user("eve", ""), f.user("nobody", f.names["account"])
	f.names["eve"] = accountOf(t, f.eve, s)
	f.image()
	f.object()
	for name, test := range map[string]func(*fixture){
		"imports": importsHaveTheKeysOfTheirRequest, "keys": keyPolicyIsAskedAtEveryUse,
		"blocks": blocksNeedTheRightsOfEBS, "fast launch": fastLaunchNeedsTheRightToLaunch,
		"shares": importedDiskIsSharedSeparately, "organization": tenantIsInNoOrganization,
		"providers": providerOfAUserHasNoPrivateAddress, "zones": fastRestoreHasTheKeysOfItsZones,
	} {
		t.Run(name, func(t *testing.T) {
			own := *f
			own.t = t
			test(&own)
		})
	}
}

func importsHaveTheKeysOfTheirRequest(f *fixture) {
	const load = "ImportImage&DiskContainer.1.Url=s3://disks/disk.raw"
	const here = `"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}`
	for _, condition := range []string{here, `"Bool": {"aws:SecureTransport": "false"}`} {
		f.policy(f.t, allow("*", "*"), deny("s3:GetObject", "*", condition))
		for _, form := range []string{
			load, "ImportSnapshot&DiskContainer.Url=s3://disks/disk.raw",
			"RegisterImage&Name=denied&ImageLocation={disk}",
		} {
			if _, a := f.ask(f.t, f.nobody, "Action="+f.fill(f.t, form)); a.Code == "" {
				f.t.Errorf("%s succeeded, although reads are denied if %s", form, condition)
			}
		}
	}
	f.policy(f.t, allow("ec2:*", "*"), allow("s3:GetObject", "*", here)) // the task reads after the request has ended
	f.shows(f.owner, "DescribeImportImageTasks&ImportTaskId.1="+f.made(f.nobody, load, "importTaskId"), "status",
		"completed")
}

func keyPolicyIsAskedAtEveryUse(f *fixture) {
	keyPolicy := func(accounts ...string) string {
		return fmt.Sprintf("%q", `{"Statement":{"Effect":"Allow","Action":"kms:*","Resource":"*","Principal":{"AWS":["`+
			strings.Join(accounts, `","`)+`"]}}}`)
	}
	var key struct{ KeyMetadata struct{ Arn string } }
	testutil.Must(f.t, json.Unmarshal(f.succeeds("kms", "TrentService.CreateKey", "POST", "/",
		`{"Policy":`+keyPolicy(f.names["account"], f.names["eve"])+`}`), &key))
	grant := func(accounts ...string) {
		f.succeeds("kms", "TrentService.PutKeyPolicy", "POST", "/",
			`{"KeyId":"`+key.KeyMetadata.Arn+`","PolicyName":"default","Policy":`+keyPolicy(accounts...)+`}`)
	}
	f.made(f.owner, "ModifyImageAttribute&ImageId={image}&LaunchPermission.Add.1.UserId={eve}", "return")
	f.names["instance"] = f.made(f.eve, "RunInstances&ImageId={image}&InstanceType=t3.nano&MinCount=1&MaxCount=1"+
		"&BlockDeviceMapping.1.DeviceName=/dev/sdf&BlockDeviceMapping.1.Ebs.VolumeSize=1"+
		"&BlockDeviceMapping.1.Ebs.Encrypted=true&BlockDeviceMapping.1.Ebs.KmsKeyId="+key.KeyMetadata.Arn, "instanceId")
	const state, start = "DescribeInstances&InstanceId.1={instance}", "StartInstances&InstanceId.1={instance}"
	f.steps([]diskStep{
		{f.eve, state, "name=running"}, {f.eve, "StopInstances&InstanceId.1={instance}&Force=true", ""},
		{f.eve, state, "name=stopped"},
	})
	f.names["volume"] = f.made(f.eve, "DescribeVolumes&Filter.1.Name=encrypted&Filter.1.Value.1=true", "volumeId")
	grant(f.names["account"])
	for _, form := range []string{
		start, "CreateSnapshot&VolumeId={volume}", "CreateSnapshots&InstanceSpecification.InstanceId={instance}",
		"CreateImage&InstanceId={instance}&Name=kept",
	} {
		if _, a := f.ask(f.t, f.eve, "Action="+f.fill(f.t, form)); !strings.Contains(a.Message, "use the KMS key") {
			f.t.Errorf("%s without a right to the key: got %q %q, want a refusal for the key", form, a.Code, a.Message)
		}
	}
	grant(f.names["account"], f.names["eve"])
	f.steps([]diskStep{{f.eve, start, ""}})
}

func blocksNeedTheRightsOfEBS(f *fixture) {
	const store = "CreateStoreImageTask&ImageId={image}&Bucket=disks"
	const export = "ExportImage&ImageId={image}&DiskImageFormat=RAW&S3ExportLocation.S3Bucket=disks"
	f.policy(f.t, allow("*", "*"), deny("ebs:*", "*"))
	f.steps([]diskStep{{f.nobody, store, "UnauthorizedOperation"}, {f.nobody, export, "UnauthorizedOperation"}})
	// The missing bucket shows that a request has passed the policies, and starts no task.
	f.policy(f.t, allow("ec2:* s3:*", "*"))
	f.steps([]diskStep{{f.nobody, store, "UnauthorizedOperation"}, {f.nobody, export + "-none", "InvalidParameter"}})
	f.policy(f.t, allow("ec2:* s3:* ebs:ListSnapshotBlocks ebs:GetSnapshotBlock", "*"))
	f.steps([]diskStep{{f.nobody, store + "-none", "InvalidParameter"}})

	f.volume(f.owner, "open", inZone+"&Size=1")
	f.snapshot(f.owner, "public", "open")
	for _, step := range []struct {
		share  string
		status int
	}{{"Group=all", 400}, {"UserId={eve}", 200}} {
		f.made(f.owner, "ModifySnapshotAttribute&SnapshotId={public}&CreateVolumePermission.Add.1."+step.share,
			"return")
		if reply := f.call(f.eve, "ebs", "", "GET", "/snapshots/{public}/blocks", ""); reply.Status != step.status {
			f.t.Errorf("ListSnapshotBlocks with %s: got %d %s, want %d", step.share, reply.Status, reply.Body,
				step.status)
		}
	}
}

func fastRestoreHasTheKeysOfItsZones(f *fixture) {
	const a, b = "&AvailabilityZone.1=us-east-1a", "&AvailabilityZone.2=us-east-1b"
	id := f.made(f.owner, "DescribeAvailabilityZones&ZoneName.1=us-east-1b", "zoneId")
	for _, key := range []string{`"ec2:AvailabilityZone": "us-east-1b"`, `"ec2:AvailabilityZoneId": "` + id + `"`} {
		f.policy(f.t, allow("*", "*"), deny("ec2:*", "*", `"StringEquals": {`+key+`}`))
		for _, verb := range []string{"Enable", "Disable"} {
			call := verb + "FastSnapshotRestores&DryRun=true&SourceSnapshotId.1=snap-0123456789abcdef0"
			for zones, denied := range map[string]bool{a: false, a + b: true, a + "&AvailabilityZoneId.1=" + id: true} {
				_, got := f.ask(f.t, f.nobody, "Action="+call+zones)
				if (got.Code == "UnauthorizedOperation") != denied {
					f.t.Errorf("%s with a Deny for %s: got %q, want a denial: %t", call+zones, key, got.Code, denied)
				}
			}
		}
	}
}

func fastLaunchNeedsTheRightToLaunch(f *fixture) {
	f.policy(f.t, allow("*", "*"),
		deny("ec2:RunInstances", "ARN:instance/*", `"StringLike": {"ec2:InstanceType": "m5.*"}`))
	for instanceType, want := range map[string]string{"m5.large": "UnauthorizedOperation", "t3.nano": ""} {
		id := f.made(f.owner, "CreateLaunchTemplate&LaunchTemplateName="+instanceType+
			"&LaunchTemplateData.InstanceType="+instanceType, "launchTemplateId")
		f.steps([]diskStep{
			{f.nobody, "EnableFastLaunch&ImageId={image}&LaunchTemplate.Version=1&LaunchTemplate.LaunchTemplateId=" +
				id, want},
		})
	}
	f.steps([]diskStep{{f.owner, "DisableFastLaunch&ImageId={image}", ""}})
}

func importedDiskIsSharedSeparately(f *fixture) {
	f.names["root"] = f.made(f.owner, "DescribeImages&ImageId.1={image}", "snapshotId")
	const volume = "CreateVolume&" + inZone + "&SnapshotId={root}"
	const share = "ModifySnapshotAttribute&SnapshotId={root}&CreateVolumePermission."
	f.steps([]diskStep{
		{f.owner, "ModifyImageAttribute&ImageId={image}&LaunchPermission.Add.1.UserId={eve}", ""},
		{f.eve, volume, "InvalidSnapshot.NotFound"},
		{f.eve, "CopyImage&SourceImageId={image}&SourceRegion=us-east-1&Name=copy", "InvalidRequest"},
		{f.owner, share + "Add.1.UserId={eve}", ""},
		{f.eve, volume, ""},
		{f.eve, share + "Add.1.Group=all", "AuthFailure"},
		{f.owner, share + "Remove.1.UserId={eve}", ""},
		{f.eve, volume, "InvalidSnapshot.NotFound"},
	})
}

func tenantIsInNoOrganization(f *fixture) {
	f.succeeds("s3", "", "PUT", "/company", "")
	f.succeeds("s3", "", "PUT", "/company?policy",
		`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:ListBucket",
		"Resource":"arn:aws:s3:::company","Condition":{"StringEquals":{"aws:PrincipalOrgID":"o-`+f.names["account"]+
			`"}}}}`)
	f.policy(f.t, allow("ec2:*", "*"))
	for who, want := range map[*wire.Signer]int{f.nobody: 200, f.eve: 403} {
		if reply := f.call(who, "s3", "", "GET", "/company", ""); reply.Status != want {
			f.t.Errorf("a listing by %s: got %d %s, want %d", who.Access, reply.Status, reply.Body, want)
		}
	}
}

func providerOfAUserHasNoPrivateAddress(f *fixture) {
	var requests atomic.Int32
	private := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer private.Close()
	f.policy(f.t, allow("iam:*", "*"))
	for _, who := range []*wire.Signer{f.nobody, f.owner} {
		issuer := private.URL + "/" + who.Access
		reply := f.call(who, "iam", "", "POST", "/", "Action=CreateOpenIDConnectProvider&Version=2010-05-08"+
			"&ClientIDList.member.1=a&Url="+url.QueryEscape(issuer))
		if reply.Status != 200 {
			f.t.Fatalf("CreateOpenIDConnectProvider: got %d %s, want 200", reply.Status, reply.Body)
		}
		encode := base64.RawURLEncoding.EncodeToString
		token := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(fmt.Appendf(nil,
			`{"iss":%q,"aud":"a","sub":"s","iat":%d,"exp":%d}`, issuer, time.Now().Unix(),
			time.Now().Unix()+600)) + ".AAAA"
		reply = f.call(who, "sts", "", "POST", "/",
			"Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=web"+
				"&RoleArn=arn:aws:iam::"+f.names["account"]+":role/web&WebIdentityToken="+token)
		if got, want := requests.Load() > 0, who == f.owner; got != want {
			f.t.Errorf("for a provider of %s the server connected: %t, want %t; %s", who.Access, got, want, reply.Body)
		}
	}
}
