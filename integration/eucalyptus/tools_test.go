package eucalyptus

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func TestBundlesOpenOnlyForTheirAccount(t *testing.T) {
	c := start(t)
	eve := c.tenant("eve")
	files := makeBundle(t, "disk", "machine", c.certificate(), eve.certificate())
	id := c.register("own", files, "")
	c.await("available", "DescribeImages ImageId.1=%s", id)
	eve.has(eve.await("failed", "DescribeImages ImageId.1=%s", eve.register("stolen", files, "")),
		"another certificate")

	c.ec2("CreateTags ResourceId.1=%s Tag.1.Key=aureole:source-id Tag.1.Value=emi-1234ABCD", id)
	c.ec2("ModifyImageAttribute ImageId=emi-1234abcd LaunchPermission.Add.1.Group=all")
	eve.has(eve.call("ec2", "DescribeImages", "ImageId.1=emi-1234abcd"), "InvalidAMIID.NotFound")
	c.must("iam", "CreateUser", "UserName=ann")
	c.must("iam", "PutUserPolicy", "UserName=ann", "PolicyName=p", `PolicyDocument={"Statement":[
		{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*","Resource":
		["arn:aws:ec2:*:*:image/`+id+`","arn:aws:s3:::own/*.part.00"]}]}`)
	ann := c.withKey(c.must("iam", "CreateAccessKey", "UserName=ann"))
	ann.has(ann.call("ec2", "DeregisterImage", "ImageId=emi-1234abcd"), "UnauthorizedOperation")
	denied := ann.ec2("RegisterImage Name=denied ImageLocation=own/disk.manifest.xml").first("imageId")
	ann.has(ann.await("failed", "DescribeImages ImageId.1=%s", denied),
		"disk.part.00 does not exist or may not be read")

	files["disk.part.00"][20]++
	c.has(c.await("failed", "DescribeImages ImageId.1=%s", c.register("damaged", files, "")), "disk.part.00")
	c.put("/own/cut.manifest.xml", files["disk.manifest.xml"][:100])
	c.has(c.call("ec2", "RegisterImage", "Name=cut", "ImageLocation=own/cut.manifest.xml"), "InvalidManifest")

	kernel := c.register("kernel", makeBundle(t, "vmlinuz", "kernel", c.certificate(), c.certificate()), "")
	c.has(c.call("ec2", "RunInstances", "MinCount=1", "MaxCount=1", "ImageId="+kernel), "not a machine image")
	eve.has(eve.call("ec2", "RegisterImage", "Name=foreign", "ImageLocation=stolen/disk.manifest.xml",
		"KernelId="+kernel), "InvalidAMIID.NotFound")
	c.ec2("DeregisterImage ImageId=%s", kernel)

	for addressing, public := range map[string]bool{"private": false, "public": true} {
		i := c.ec2("RunInstances MinCount=1 MaxCount=1 ImageId=%s AddressingType=%s", id, addressing).
			first("instanceId")
		if got := c.await("running", "DescribeInstances InstanceId.1=%s", i).first("ipAddress"); (got != "") != public {
			t.Errorf("an instance with %s addressing has the public address %q", addressing, got)
		}
	}
}

func TestOnlyTheServersRootManagesAccounts(t *testing.T) {
	c := start(t)
	eve := c.tenant("eve")
	eveRoot := c.withKey(c.must("iam", "CreateAccessKey", "DelegateAccount=eve"))
	c.must("iam", "CreateUser", "UserName=ann")
	c.must("iam", "AttachUserPolicy", "UserName=ann", "PolicyArn=arn:aws:iam::aws:policy/IAMFullAccess")
	for _, other := range []client{
		eve, eveRoot, c.withKey(c.must("iam", "CreateAccessKey", "UserName=ann")), start(t, "--remote-admin=false"),
	} {
		other.has(other.call("iam", "CreateAccount", "AccountName=more"), "AccessDenied")
		other.has(other.call("iam", "ListAccounts"), "AccessDenied")
		other.has(other.call("iam", "ListUsers", "DelegateAccount=eve"), "AccessDenied")
	}
	c.has(c.call("iam", "CreateAccount", "AccountName=eve"), "EntityAlreadyExists")
	if r := eve.ec2("DescribeInstanceTypes Availability=true"); r.first("max") != "" || r.first("cpu") == "" {
		t.Errorf("a tenant got %.500s, want types without the capacity of the hosts", r.body)
	}
}

func TestSignatureForTheBucketServicesHoldsForNoOtherBucket(t *testing.T) {
	c := start(t)
	c.put("/private", nil)
	c.put("/private/key", []byte("secret"))
	inHeader := func(r *wire.Request) { c.signer.SignV2(r, time.Now()) }
	asLink := func(r *wire.Request) { c.signer.PresignV2(r, time.Now().Add(time.Hour)) }
	get := func(signedPath string, sign func(*wire.Request)) response {
		r := &wire.Request{Method: "GET", Path: signedPath + "/private/key"}
		sign(r)
		r.Path = servicePath + "/private/key"
		return c.send(r)
	}
	c.has(get(servicePath, inHeader), "secret") // as boto signs
	c.has(get(servicePath, asLink), "SignatureDoesNotMatch")
	c.put("/services", nil)
	c.has(get(servicePath, inHeader), "SignatureDoesNotMatch")
	c.has(get("", inHeader), "secret") // as euca2ools signs
	c.has(get("", asLink), "secret")
	c.has(c.sendV4("s3", &wire.Request{Method: "GET", Path: servicePath + "/private/key"}), "NoSuchKey")
}

func TestTenantCannotCreateTheBucketServices(t *testing.T) {
	eve := start(t).tenant("eve")
	eve.has(eve.sendV4("s3", &wire.Request{Method: "PUT", Path: "/services"}), "AccessDenied", "reserved")
}

func TestCommandsWriteEucarcAndOpenOldBundles(t *testing.T) {
	c, dir := start(t), t.TempDir()
	write := func(name string, data []byte) string {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		return filepath.Join(dir, name)
	}
	for range 2 {
		testutil.MustGet(c.CLI("env", "--eucalyptus", "--dir", dir))(t)
	}
	for name, want := range map[string]string{
		"eucarc": c.Endpoint + servicePath, "aureole.ini": c.SecretKey, "cloud-cert.pem": c.certificate(),
	} {
		c.has(response{body: string(testutil.MustGet(os.ReadFile(filepath.Join(dir, name)))(t))}, want)
	}
	write("eucarc", []byte("export EC2_SECRET_KEY=old"))
	if _, err := c.CLI("env", "--eucalyptus", "--dir", dir); err == nil {
		t.Error("env --eucalyptus has replaced the eucarc of another cloud")
	}

	cloud, maker := c.must("iam", "CreateSigningCertificate"), c.must("iam", "CreateSigningCertificate")
	files := makeBundle(t, "old", "machine", cloud.first("CertificateBody"), maker.first("CertificateBody"))
	manifest := write("old.manifest.xml", files["old.manifest.xml"])
	write("old.part.00", files["old.part.00"])
	var key string
	for name, r := range map[string]response{"cloud": cloud, "maker": maker} {
		key = write(name, []byte(r.first("PrivateKey")))
		testutil.MustGet(c.CLI("image", "import", manifest, "--name", name, "--bundle-key", key))(t)
	}
	before := len(c.ec2("DescribeImages").all("imageId"))
	write("old.part.00", files["old.part.00"][16:])
	_, err := c.CLI("image", "import", manifest, "--bundle-key", key)
	if images := c.ec2("DescribeImages").all("imageId"); err == nil ||
		!strings.Contains(err.Error(), "old.part.00") || len(images) != before {
		t.Errorf("a cut part gave %v and the images %v, want the part's name and no new image", err, images)
	}
}

func TestPoliciesOnVolumesApplyToAnImport(t *testing.T) {
	c := start(t)
	c.must("iam", "CreateUser", "UserName=ann")
	c.must("iam", "PutUserPolicy", "UserName=ann", "PolicyName=p", `PolicyDocument={"Statement":[
		{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*",
		"Resource":"arn:aws:ec2:*:*:volume/*","Condition":{"NumericGreaterThan":{"ec2:VolumeSize":"5"}}}]}`)
	ann := c.withKey(c.must("iam", "CreateAccessKey", "UserName=ann"))
	for size, want := range map[string]string{"5": "import-vol-", "6": "UnauthorizedOperation"} {
		ann.has(ann.call("ec2", "ImportVolume", "AvailabilityZone=us-east-1a", "Volume.Size="+size, "Image.Format=RAW",
			"Image.Bytes=512", "Image.ImportManifestUrl=http://localhost/disks/manifest"), want)
	}
}

func TestMigratedUsersEnterTheOperatorsAccountOnlyOnRequest(t *testing.T) {
	from, to := start(t), start(t)
	from.must("iam", "CreateUser", "UserName=ann")
	tenant, profiles := to.tenant("team"), filepath.Join(t.TempDir(), "credentials")
	const profile = "[%s]\naws_access_key_id=%s\naws_secret_access_key=%s\n"
	testutil.Must(t, os.WriteFile(profiles, fmt.Appendf(nil, profile+profile, "root", to.AccessKey, to.SecretKey,
		"team", tenant.signer.Access, tenant.signer.Secret), 0o600))
	migrate := func(flags ...string) response {
		cmd := to.Command(append([]string{"migrate", "ec2", from.Endpoint}, flags...)...)
		cmd.Env = append(cmd.Env, "EC2_ACCESS_KEY="+from.AccessKey, "EC2_SECRET_KEY="+from.SecretKey,
			"AWS_SHARED_CREDENTIALS_FILE="+profiles)
		out, _ := cmd.CombinedOutput() // the simulated image is skipped
		return response{body: string(out)}
	}
	to.has(migrate(), "allow this with --operator-account")
	to.has(migrate("--profile", "root"), "allow this with --operator-account")
	to.has(migrate("--no-users"), "1 VPCs")
	to.has(migrate("--profile", "team"), "1 users")
	tenant.must("iam", "GetUser", "UserName=ann")
	to.has(to.call("iam", "GetUser", "UserName=ann"), "NoSuchEntity")
	migrate("--operator-account")
	to.must("iam", "GetUser", "UserName=ann")
}

func TestMigrationSavesTemplatesAndParameters(t *testing.T) {
	from, to, dir := start(t), start(t), filepath.Join(t.TempDir(), "stacks")
	const body = "# <kept>\nParameters: {Size: {Type: Number}, Password: {Type: String, NoEcho: true, Default: x}}\n" +
		"Resources: {Topic: {Type: 'AWS::SNS::Topic'}}\n"
	from.must("cloudformation", "CreateStack", "StackName=shop", "TemplateBody="+body,
		"Parameters.member.1.ParameterKey=Size", "Parameters.member.1.ParameterValue=7")
	migrate := func(flags ...string) response {
		cmd := to.Command(append([]string{"migrate", "ec2", from.Endpoint, "--no-users"}, flags...)...)
		cmd.Env = append(cmd.Env, "EC2_ACCESS_KEY="+from.AccessKey, "EC2_SECRET_KEY="+from.SecretKey)
		out, _ := cmd.CombinedOutput() // the simulated image is skipped
		return response{body: string(out)}
	}
	to.has(migrate(), "save its template with --stacks")
	to.has(migrate("--stacks", dir), "1 stacks", "does not show the parameter Password")
	for name, want := range map[string]string{"shop.template": body, "shop.parameters.json": `"ParameterValue": "7"`} {
		to.has(response{body: string(testutil.MustGet(os.ReadFile(filepath.Join(dir, name)))(t))}, want)
	}
}
