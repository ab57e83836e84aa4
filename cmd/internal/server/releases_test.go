package server_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"flag"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var newRelease = flag.String("release.write", "", "first write the data of this program as that of this `version`")

// releaseContent is what the account A of a release's data must show. Nothing in it ends with time.
type releaseContent struct {
	Resources []string          // ids and ARNs
	Objects   map[string]string // bodies by path
}

// Each archive has a data directory, an encrypted backup of it, and their releaseContent.
func TestDataOfEveryReleaseOpens(t *testing.T) {
	if *newRelease != "" {
		writeRelease(t, "testdata/releases/"+*newRelease+".tar.gz")
	}
	for _, archive := range testutil.MustGet(os.ReadDir("testdata/releases"))(t) {
		dir := t.TempDir()
		tar(t, "-xzf", "testdata/releases/"+archive.Name(), "--no-same-owner", "-C", dir)
		var want releaseContent
		testutil.Must(t, json.Unmarshal(testutil.MustGet(os.ReadFile(dir+"/content.json"))(t), &want))
		runCommand(t, "restore", dir+"/backup", "--data", dir+"/restored")
		for _, data := range []string{"data", "restored"} {
			t.Run(archive.Name()+"/"+data, func(t *testing.T) { checkRelease(t, filepath.Join(dir, data), want) })
		}
	}
}

func checkRelease(t *testing.T, data string, want releaseContent) {
	s := startCloud(t, settings(data))
	r, declared := &resident{Client: s.connect("A"), t: t}, services.Declaration(nil)
	for key := range s.rows() {
		if !declared.Has(key) {
			t.Errorf("no service knows the row %q any more", key)
		}
	}
	got := r.lastingResources()
	for _, name := range want.Resources {
		if !slices.Contains(got, name) {
			t.Errorf("no call shows %s any more", name)
		}
	}
	testutil.MustGet(s.admin.RotateMasterKey(t.Context(), adminapi.Rotation{}))(t) // opens every secret
	for path, body := range want.Objects {
		if got := r.must(tenant.REST("s3", "GET", path, nil)); string(got) != body {
			t.Errorf("%s has %.80q, want %.80q", path, got, body)
		}
	}
	for member, call := range map[string]tenant.Call{
		"Value":        tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":"/a/b","WithDecryption":true}`),
		"SecretString": tenant.JSON("secretsmanager", "secretsmanager.GetSecretValue", `{"SecretId":"a"}`),
	} {
		if got := r.must(call); got.Text(member) != "v" {
			t.Errorf("%s returned %s, want the value v", call.Name, got)
		}
	}
	r.put("/kept/new", "new")
}

// lastingResources makes all reading calls, and returns the ids and ARNs in the responses. It leaves out what expires,
// and what may go with an instance, since simulated guests do not outlast their server.
func (r *resident) lastingResources() (names []string) {
	name := regexp.MustCompile(`\b(acl|ami|dopt|fl|i|igw|key|lt|nat|nip|pcx|policy|rtb|sg|subnet|vpc|vpce)-[0-9a-f]{17}|` +
		`/hostedzone/\w+|arn:aws:(acm|autoscaling|cloudformation|cloudwatch|elasticloadbalancing|iam|kms|logs|rbin|` +
		`secretsmanager|sns|sqs|ssm):[\w-]*:\d{12}:[\w:/.-]+`)
	for _, call := range readingCalls() {
		switch reply := testutil.MustGet(r.Send(call))(r.t); {
		case reply.Status == http.StatusInternalServerError:
			r.t.Errorf("%s has failed: %s", call.Name, reply.Body)
		case reply.Status == http.StatusOK && call.Service != "cloudtrail":
			names = append(names, name.FindAllString(string(reply.Body), -1)...)
		}
	}
	names = append(names, r.ec2("DescribeVolumes", "Filter.1.Name=size&Filter.1.Value.1=7").Text("volumeId"),
		r.ec2("DescribeSnapshots", "Filter.1.Name=volume-size&Filter.1.Value.1=7").Text("snapshotId"))
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func writeRelease(t *testing.T, archive string) {
	dir := t.TempDir()
	s := startCloud(t, settings(dir+"/data"))
	r, other := s.newResident("A", 1), s.newResident("B", 1)
	r.useEveryService()
	r.exposeEverything(other)
	r.useRareResources()
	testutil.Must(t, s.admin.GrantDomain(t.Context(), "shop.test", r.Account))
	testutil.Must(t, s.admin.PutTarget(t.Context(),
		adminapi.Target{Name: "h", Kind: "webhook", URL: "http://127.0.0.1:1"}))
	testutil.Must(t, s.admin.PutPolicy(t.Context(), adminapi.Policy{
		ARN: "arn:aws:iam::aws:policy/Added", Document: testutil.MustGet(url.QueryUnescape(tenant.Policy))(t),
	}))
	testutil.Must(t, s.admin.PutPrices(t.Context(),
		"currency: EUR\nfrom: "+time.Now().UTC().Format(time.DateOnly)+"\nprices: {AmazonEC2: {'BoxUsage:*': 0.01}}"))
	runCommand(t, "admin", "kms", "create-key", "--alias", "shared", "--data", dir+"/data")
	s.setQuota(r, "parameters", 5)
	s.anonymous("", signingCertificate)
	s.setClosed(s.newResident("C", 1).Account, true)
	content := releaseContent{Objects: r.putEveryKindOfObject(), Resources: r.lastingResources()}
	s.checkEveryFamilyHasARow()
	runCommand(t, "backup", dir+"/backup", "--data", dir+"/data", "--encrypt", "--rate", "0")
	s.close()
	if t.Failed() {
		t.FailNow()
	}
	testutil.Must(t, os.WriteFile(dir+"/content.json", testutil.MustGet(json.Marshal(content))(t), 0o644))
	tar(t, "-czf", archive, "-C", dir, "data", "backup", "content.json")
}

// useRareResources adds what the other tests do not need.
func (r *resident) useRareResources() {
	r.ec2("CreateVolume", "Size=7&Encrypted=true&AvailabilityZone=us-east-1a")
	snapshot := r.must(tenant.REST("ebs", "POST", "/snapshots", []byte(`{"VolumeSize":7}`))).Text("SnapshotId")
	data := []byte(strings.Repeat("x", 512<<10))
	block, sum := tenant.REST("ebs", "PUT", "/snapshots/"+snapshot+"/blocks/0", data), sha256.Sum256(data)
	block.Request.Set("x-amz-Data-Length", "524288")
	block.Request.Set("x-amz-Checksum-Algorithm", "SHA256")
	block.Request.Set("x-amz-Checksum", base64.StdEncoding.EncodeToString(sum[:]))
	r.must(block)
	complete := tenant.REST("ebs", "POST", "/snapshots/completion/"+snapshot, nil)
	complete.Request.Set("x-amz-ChangedBlocksCount", "1")
	r.must(complete)
	r.ec2("CreatePlacementGroup", "GroupName=p&Strategy=spread")
	r.ec2("EnableEbsEncryptionByDefault", "")
	r.ec2("EnableFastSnapshotRestores", "SourceSnapshotId.1=%s&AvailabilityZone.1=us-east-1a", snapshot)
	r.put("/"+r.Bucket+"?metrics&id=all", "<MetricsConfiguration><Id>all</Id></MetricsConfiguration>")
	r.must(tenant.Query("iam", "CreateLoginProfile", "UserName=u0&Password=Only-for-this-test-1"))
	r.must(tenant.Query("iam", "CreateAccountAlias", "AccountAlias=alias"))
	r.put("/v20180820/configuration/publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicAcls>true"+
		"</BlockPublicAcls></PublicAccessBlockConfiguration>", "x-amz-account-id", r.Account)

	key := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(r.t)
	ca := &x509.Certificate{NotAfter: time.Now().AddDate(100, 0, 0), IsCA: true, BasicConstraintsValid: true}
	der := testutil.MustGet(x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key))(r.t)
	r.put("/site/ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	r.must(tenant.Query("elbv2", "CreateTrustStore",
		"Name=t&CaCertificatesBundleS3Bucket=site&CaCertificatesBundleS3Key=ca"))
	r.must(tenant.Query("elb", "CreateLoadBalancerListeners", "LoadBalancerName=c&Listeners.member.1.Protocol=SSL&"+
		"Listeners.member.1.LoadBalancerPort=443&Listeners.member.1.InstancePort=1&"+
		"Listeners.member.1.SSLCertificateId=%s",
		r.must(tenant.JSON("acm", "CertificateManager.ListCertificates",
			`{"Includes":{"keyTypes":["EC_prime256v1"]}}`)).Text("CertificateArn")))

	r.must(tenant.Query("cloudformation", "CreateStack", "StackName=queue&TemplateBody=%s",
		url.QueryEscape(`{"Resources":{"Q":{"Type":"AWS::SQS::Queue"}}}`)))
	testutil.Eventually(r.t, "the stack is complete", func() bool {
		stack := r.must(tenant.Query("cloudformation", "DescribeStacks", "StackName=queue"))
		return stack.Text("StackStatus") == "CREATE_COMPLETE"
	})
	r.must(tenant.Query("cloudformation", "DetectStackResourceDrift", "StackName=queue&LogicalResourceId=Q"))
}

func (r *resident) putEveryKindOfObject() map[string]string {
	r.put("/kept", "")
	r.put("/kept?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	large := strings.Repeat("large", 4000)
	all := map[string]string{"/kept/copy": large, "/kept/parts": large}
	for path, body := range map[string]string{"/kept/tiny": "t", "/kept/small": large[:1000], "/kept/large": large} {
		r.put(path, "older")
		r.put(path, body, "x-amz-tagging", "team=blue")
		r.put(path+"-s3", body, "x-amz-server-side-encryption", "AES256")
		r.put(path+"-kms", body, "x-amz-server-side-encryption", "aws:kms")
		all[path], all[path+"-s3"], all[path+"-kms"] = body, body, body
	}
	r.put("/kept/copy", "", "x-amz-copy-source", "/kept/large")
	upload := "/kept/parts?uploadId=" + r.must(tenant.REST("s3", "POST", "/kept/parts?uploads", nil)).Text("UploadId")
	r.put(upload+"&partNumber=1", large)
	r.must(tenant.REST("s3", "POST", upload, []byte("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+
		r.must(tenant.REST("s3", "GET", upload, nil)).Text("ETag")+"</ETag></Part></CompleteMultipartUpload>")))
	return all
}

func (s *cloud) checkEveryFamilyHasARow() {
	var excused []string
	for _, prefixes := range familiesWithoutRows() {
		excused = append(excused, strings.Fields(prefixes)...)
	}
	declared, keys := services.Declaration(nil), slices.Collect(maps.Keys(s.rows()))
	prefixes := declared.Prefixes
	for _, f := range declared.Families {
		prefixes = append(prefixes, f.Prefix)
	}
	missing := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(prefixes))), func(prefix string) bool {
		return slices.Contains(excused, prefix) ||
			slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix) })
	})
	if len(missing) > 0 {
		s.t.Errorf("no rows begin with %q; make some in useRareResources, or say why not in familiesWithoutRows",
			missing)
	}
}

// familiesWithoutRows returns the prefixes of the rows that the data of a release may lack, by the reason.
func familiesWithoutRows() map[string]string {
	return map[string]string{
		"they are work in progress, or expire": "alarm.p compute.k compute.o compute.q compute.r compute.w " +
			"compute.x compute.z dlm.e meter.i queue.m scale.n spool.d stack.d stack.g stack.u stack.w",
		"background work writes them later":     "elb.h iam.l scale.t",
		"they need several hosts, or a failure": "compute.A compute.P compute.l repair.held.",
		"they need another server or directory": "backup.s cold.s migration.b/ migration.r/ region.a region.p region.w",
	}
}

func runCommand(t *testing.T, args ...string) {
	t.Helper()
	out := testutil.MustGet(os.Create(t.TempDir() + "/output"))(t)
	defer out.Close()
	if cli.Main(args, []string{"AUREOLE_BACKUP_PASSPHRASE=only for this test"}, os.Stdin, out, out) != cli.ExitOK {
		t.Fatalf("aureole %q has failed: %s", args, testutil.MustGet(os.ReadFile(out.Name()))(t))
	}
}

func tar(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("tar %q: %v: %s", args, err, out)
	}
}
