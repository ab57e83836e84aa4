//go:build long

package eucalyptus

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// source is a server with a resource of each kind, behind a proxy that a test can put to use.
type source struct {
	client
	url, dir                      string
	group, instance, disk, backup string

	mu      sync.Mutex
	observe func(*http.Response, []byte) []byte // may change the body
}

func newSource(t *testing.T) *source {
	s := &source{client: start(t), dir: t.TempDir()}
	proxy := httputil.NewSingleHostReverseProxy(testutil.MustGet(url.Parse(s.Endpoint))(t))
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.observe != nil {
			body = s.observe(r, body)
		}
		r.Header.Del("Content-Length")
		r.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Del("Accept-Encoding")
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	s.url = front.URL + "/services/compute"
	s.fill()
	return s
}

func (s *source) setObserver(f func(*http.Response, []byte) []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observe = f
}

func (s *source) fill() {
	for _, simulated := range s.ec2("DescribeImages").all("imageId") { // the target has its own
		s.ec2("DeregisterImage ImageId=%s", simulated)
	}
	vpc := s.ec2("CreateVpc CidrBlock=10.7.0.0/16").first("vpcId")
	subnet := s.ec2("CreateSubnet VpcId=%s CidrBlock=10.7.1.0/24 AvailabilityZone=us-east-1a", vpc).first("subnetId")
	gateway := s.ec2("CreateInternetGateway").first("internetGatewayId")
	s.ec2("AttachInternetGateway VpcId=%s InternetGatewayId=%s", vpc, gateway)
	table := s.ec2("CreateRouteTable VpcId=%s", vpc).first("routeTableId")
	s.ec2("CreateRoute RouteTableId=%s GatewayId=%s DestinationCidrBlock=0.0.0.0/0", table, gateway)
	s.ec2("AssociateRouteTable RouteTableId=%s SubnetId=%s", table, subnet)
	acl := s.ec2("CreateNetworkAcl VpcId=%s", vpc).first("networkAclId")
	s.ec2("CreateNetworkAclEntry NetworkAclId=%s RuleNumber=77 Egress=false Protocol=6 PortRange.From=1 PortRange.To=9 "+
		"RuleAction=deny CidrBlock=0.0.0.0/0", acl)
	s.ec2("ReplaceNetworkAclAssociation NetworkAclId=%s AssociationId=%s", acl,
		s.ec2("DescribeNetworkAcls Filter.1.Name=vpc-id Filter.1.Value=%s", vpc).first("networkAclAssociationId"))
	s.group = s.ec2("CreateSecurityGroup VpcId=%s GroupName=web GroupDescription=web", vpc).first("groupId")
	s.ec2("AuthorizeSecurityGroupIngress GroupId=%s IpProtocol=tcp FromPort=22 ToPort=22 CidrIp=192.0.2.0/24", s.group)
	s.ec2("RevokeSecurityGroupEgress GroupId=%s IpPermissions.1.IpProtocol=-1 "+
		"IpPermissions.1.IpRanges.1.CidrIp=0.0.0.0/0", s.group)
	s.ec2("CreateKeyPair KeyName=key KeyType=ed25519")

	maker := s.must("iam", "CreateSigningCertificate")
	testutil.Must(s.t, os.WriteFile(filepath.Join(s.dir, "cloud-pk.pem"), []byte(maker.first("PrivateKey")), 0o600))
	install := func(kind, parameters string) string {
		id := s.register(kind, makeBundle(s.t, kind, kind, s.certificate(), maker.first("CertificateBody")), parameters)
		s.await("available", "DescribeImages ImageId.1=%s", id)
		return id
	}
	image := install("machine", "KernelId="+install("kernel", "")+" RamdiskId="+install("ramdisk", ""))
	s.backup = s.snapshotOf("backup")

	const allow = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"%s",%s}}`
	s.must("iam", "CreateRole", "RoleName=node", "AssumeRolePolicyDocument="+
		fmt.Sprintf(allow, "sts:AssumeRole", `"Principal":{"Service":"ec2.amazonaws.com"}`))
	s.must("iam", "CreateInstanceProfile", "InstanceProfileName=node")
	s.must("iam", "AddRoleToInstanceProfile", "InstanceProfileName=node", "RoleName=node")
	s.instance = s.ec2("RunInstances MinCount=1 MaxCount=1 ImageId=%s SubnetId=%s SecurityGroupId.1=%s KeyName=key "+
		"PrivateIpAddress=10.7.1.77 InstanceType=t3.nano IamInstanceProfile.Name=node UserData=aGVsbG8=",
		image, subnet, s.group).first("instanceId")
	s.ec2("CreateTags ResourceId.1=%s Tag.1.Key=Name Tag.1.Value=shop", s.instance)
	s.disk = s.ec2("CreateVolume AvailabilityZone=us-east-1a Encrypted=true SnapshotId=%s", s.backup).first("volumeId")
	s.await("running", "DescribeInstances")
	s.ec2("StopInstances InstanceId.1=%s", s.instance)
	s.await("stopped", "DescribeInstances")
	s.await("available", "DescribeVolumes VolumeId.1=%s", s.disk)
	s.ec2("AttachVolume VolumeId=%s InstanceId=%s Device=/dev/vdb", s.disk, s.instance)
	s.await("attached", "DescribeVolumes VolumeId.1=%s", s.disk)

	document := "PolicyDocument=" + fmt.Sprintf(allow, "ec2:*", `"Resource":"arn:aws:ec2:us-east-1:`+
		s.must("sts", "GetCallerIdentity").first("Account")+":instance/"+s.instance+`"`)
	policy := s.must("iam", "CreatePolicy", "PolicyName=shop", document).first("Arn")
	s.must("iam", "CreateGroup", "GroupName=staff")
	s.must("iam", "PutGroupPolicy", "GroupName=staff", "PolicyName=inline", document)
	s.must("iam", "AttachRolePolicy", "RoleName=node", "PolicyArn="+policy)
	s.must("iam", "CreateUser", "UserName=ann", "PermissionsBoundary="+policy)
	s.must("iam", "AddUserToGroup", "UserName=ann", "GroupName=staff")
}

const blockSize = 512 << 10

// snapshotOf creates a snapshot whose block 5 begins with a text.
func (c client) snapshotOf(text string) string {
	id := c.sendV4("ebs", &wire.Request{Method: "POST", Path: "/snapshots", Body: []byte(`{"VolumeSize":1}`)}).
		first("SnapshotId")
	put := &wire.Request{Method: "PUT", Path: "/snapshots/" + id + "/blocks/5", Body: make([]byte, blockSize)}
	copy(put.Body, text)
	sum := sha256.Sum256(put.Body)
	put.Set("x-amz-checksum", base64.StdEncoding.EncodeToString(sum[:]))
	put.Set("x-amz-checksum-algorithm", "SHA256")
	put.Set("x-amz-data-length", fmt.Sprint(blockSize))
	complete := &wire.Request{Method: "POST", Path: "/snapshots/completion/" + id}
	complete.Set("x-amz-changedblockscount", "1")
	c.succeeded("PutSnapshotBlock", c.sendV4("ebs", put))
	c.succeeded("CompleteSnapshot", c.sendV4("ebs", complete))
	return id
}

// contents returns the beginnings of the blocks of the copied snapshots. Simulated volumes hold no data, so
// integration/ec2 tests the content of volumes.
func (c client) contents() (all []string) {
	for _, id := range c.ec2("DescribeSnapshots Filter.1.Name=tag-key Filter.1.Value=aureole:source").
		all("snapshotId") {
		path := "/snapshots/" + id + "/blocks"
		list := c.sendV4("ebs", &wire.Request{Method: "GET", Path: path})
		for n, index := range regexp.MustCompile(`"BlockIndex":(\d+)`).FindAllStringSubmatch(list.body, -1) {
			block := c.sendV4("ebs", &wire.Request{Method: "GET", Path: path + "/" + index[1],
				Query: "blockToken=" + url.QueryEscape(list.all("BlockToken")[n])})
			all = append(all, index[1]+" "+block.body[:6])
		}
	}
	slices.Sort(all)
	return all
}

// inventory returns how many resources of each kind an account has.
func (c client) inventory() map[string]int {
	all := map[string]int{"buckets": len(c.sendV4("s3", &wire.Request{Method: "GET", Path: "/"}).all("Name"))}
	for _, kind := range strings.Fields("Vpcs Subnets SecurityGroups RouteTables NetworkAcls InternetGateways " +
		"DhcpOptions KeyPairs Snapshots Images Volumes Instances Tags") {
		all[kind] = strings.Count(c.ec2("Describe%s", kind).body, "<item>")
	}
	return all
}

type report struct {
	State, Error string
	Counts, Work map[string]int64
	Findings     []struct {
		Skipped            bool
		Kind, Name, Reason string
	}
}

func (s *source) command(to client, flags ...string) *exec.Cmd {
	flags = append(flags, "--operator-account")
	cmd := to.Command(append([]string{"migrate", "ec2", s.url, "--json", "--bundle-key", "cloud-pk.pem"}, flags...)...)
	cmd.Dir, cmd.Env = s.dir, append(cmd.Env, "EC2_ACCESS_KEY="+s.AccessKey, "EC2_SECRET_KEY="+s.SecretKey)
	return cmd
}

func (s *source) migrate(to client, state string, flags ...string) (r report) {
	s.t.Helper()
	cmd, stderr := s.command(to, flags...), new(bytes.Buffer)
	cmd.Stderr = stderr
	if out, err := cmd.Output(); json.Unmarshal(out, &r) != nil || r.State != state {
		s.t.Fatalf("migrate ec2 %v ended with %v: %v %s; want the state %s", flags, err, r, stderr, state)
	}
	return r
}

func same(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got\n%v, want\n%v", what, got, want)
	}
}

const allowSnapshots = "--allow-snapshots"

func TestMigrationCopiesAnAccountAndThenItsChanges(t *testing.T) {
	s, to := newSource(t), start(t)
	before, empty := s.inventory(), to.inventory()
	planned := s.migrate(to, "complete", allowSnapshots, "--dry-run")
	same(t, "the target after a dry run", to.inventory(), empty)
	first := s.migrate(to, "complete", allowSnapshots)
	same(t, "the findings of the dry run", planned.Findings, first.Findings)
	same(t, "the source", s.inventory(), before)
	same(t, "the disks", to.contents(), []string{"0 machin", "5 backup"})
	i := to.ec2("DescribeInstances")
	to.has(i, ">stopped<", ">10.7.1.77<", ">"+s.instance+"<", ">shop<", ">web<", ">key<", ">/dev/vdb<", "profile/node<",
		">aki-", ">ari-")
	to.has(to.ec2("DescribeVolumes"), "<encrypted>true<")
	const inSubnet = " Filter.1.Name=association.subnet-id Filter.1.Value=%s"
	to.has(to.ec2("DescribeRouteTables"+inSubnet, i.first("subnetId")), ">igw-")
	to.has(to.ec2("DescribeNetworkAcls"+inSubnet, i.first("subnetId")), ">77<")
	peers := func() []string {
		return to.ec2("DescribeSecurityGroups GroupId.1=%s", i.first("groupId")).all("cidrIp")
	}
	same(t, "the rules", peers(), []string{"192.0.2.0/24"})
	ann := to.withKey(to.must("iam", "CreateAccessKey", "UserName=ann"))
	ann.has(ann.ec2("DescribeInstanceAttribute Attribute=userData InstanceId=%s", i.first("instanceId")), "aGVsbG8=")
	ann.has(ann.call("ec2", "DescribeVpcs"), "UnauthorizedOperation")

	again := s.migrate(to, "complete", allowSnapshots)
	same(t, "a second run", []any{again.Counts, again.Findings, len(again.Work)},
		[]any{first.Counts, first.Findings, 0})

	s.ec2("RevokeSecurityGroupIngress GroupId=%s IpProtocol=tcp FromPort=22 ToPort=22 CidrIp=192.0.2.0/24", s.group)
	s.must("iam", "RemoveUserFromGroup", "UserName=ann", "GroupName=staff")
	file := filepath.Join(s.dir, s.disk+".raw")
	testutil.Must(t, os.WriteFile(file, []byte("edited"), 0o600))
	testutil.Must(t, os.Truncate(file, 1<<30))
	s.migrate(to, "complete", allowSnapshots, "--files", ".")
	same(t, "the rules after a change", len(peers()), 0)
	was, now := i.all("volumeId"), to.ec2("DescribeInstances").all("volumeId")
	same(t, "which volumes were replaced", []bool{was[0] != now[0], was[1] != now[1]}, []bool{false, true})
	same(t, "the volumes, with the earlier copy", len(to.ec2("DescribeVolumes").all("size")), 3)
	ann.has(ann.call("ec2", "StartInstances", "InstanceId.1="+i.first("instanceId")), "UnauthorizedOperation")
}

func TestMigrationSkipsWhatIsDamagedOrForeign(t *testing.T) {
	s, to := newSource(t), start(t)
	to.must("iam", "CreateUser", "UserName=ann")
	s.must("iam", "CreateRole", "RoleName=open",
		`AssumeRolePolicyDocument={"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}}`)
	s.put("/ramdisk/ramdisk.part.00", []byte("cut"))
	testutil.Must(t, os.WriteFile(filepath.Join(s.dir, s.disk+".raw"), []byte("cut"), 0o600))
	s.setObserver(func(r *http.Response, body []byte) []byte {
		if strings.HasSuffix(r.Request.URL.Path, "/blocks/5") {
			body[0]++
		} else if bytes.Contains(body, []byte("<DescribeKeyPairsResponse")) {
			return bytes.Repeat([]byte("<a>"), 1<<20)
		}
		if action := regexp.MustCompile(`<([A-Z][a-z]+)\w*Response`).FindSubmatch(body); action != nil &&
			!slices.Contains([]string{"Describe", "List", "Get", "Error"}, string(action[1])) {
			t.Errorf("without %s, the source got %s", allowSnapshots, action[0])
		}
		return body
	})
	r := s.migrate(to, "incomplete", "--files", ".")
	to.has(response{body: fmt.Sprint(r.Findings)}, `"ramdisk.part.00" is damaged`, s.backup+" block 5 does not match",
		s.disk+" its file has 3 bytes", "user ann the target has another", "role open it trusts principals",
		"key pair all DescribeKeyPairs: the response is malformed", "instance "+s.instance+" it needs")
	same(t, "images and roles", []int64{r.Counts["bundles verified by checksum"], r.Counts["roles"]}, []int64{2, 1})
	same(t, "the groups of the target's own user", to.must("iam", "ListGroupsForUser", "UserName=ann").all("Arn"), "[]")
}

func TestCopyWithoutADenyAllowsNothing(t *testing.T) {
	s, to := newSource(t), start(t)
	const rule = `PolicyDocument={"Version":"2012-10-17","Statement":{"Effect":"%s","Action":"ec2:RunInstances",` +
		`"Resource":"*","Condition":{"StringLike":{"ec2:InstanceType":"m*"}}}}`
	deny, users := fmt.Sprintf(rule, "Deny"), []string{"inline", "managed", "member", "unaffected"}
	for _, name := range users {
		s.must("iam", "CreateUser", "UserName="+name)
		s.must("iam", "AttachUserPolicy", "UserName="+name, "PolicyArn=arn:aws:iam::aws:policy/AdministratorAccess")
	}
	s.must("iam", "PutUserPolicy", "UserName=inline", "PolicyName=p", deny)
	s.must("iam", "PutUserPolicy", "UserName=unaffected", "PolicyName=p", fmt.Sprintf(rule, "Allow"))
	s.must("iam", "AttachUserPolicy", "UserName=managed",
		"PolicyArn="+s.must("iam", "CreatePolicy", "PolicyName=p", deny).first("Arn"))
	s.must("iam", "PutGroupPolicy", "GroupName=staff", "PolicyName=p", deny)
	s.must("iam", "AddUserToGroup", "UserName=member", "GroupName=staff")
	const describeACL = "DescribeNetworkAcls Filter.1.Name=default Filter.1.Value=false"
	for _, number := range []int{76, 78} {
		s.ec2("CreateNetworkAclEntry NetworkAclId=%s RuleNumber=%d Egress=false Protocol=-1 RuleAction=allow "+
			"CidrBlock=10.0.0.0/8", s.ec2(describeACL).first("networkAclId"), number)
	}
	check := func(rules, statuses string) {
		t.Helper()
		var got []int
		for _, name := range users {
			user := to.withKey(to.must("iam", "CreateAccessKey", "UserName="+name))
			got = append(got, user.call("ec2", "DescribeVpcs").status)
		}
		same(t, fmt.Sprint("calls by ", users), got, statuses)
		same(t, "the rules", slices.Sorted(slices.Values(to.ec2(describeACL).all("ruleNumber"))), rules)
	}
	s.setObserver(func(_ *http.Response, body []byte) []byte {
		return []byte(strings.NewReplacer("StringLike", "Unknown", "<to>9<", "<to>99999<").Replace(string(body)))
	})
	s.migrate(to, "incomplete")
	check("[32767 32767 76]", "[403 403 403 200]")
	s.setObserver(nil)
	s.migrate(to, "complete", allowSnapshots)
	check("[32767 32767 76 77 78]", "[200 200 200 200]")
}

// Most clouds of Eucalyptus have no VPCs, and none gives out public keys.
func TestMigrationFromEC2Classic(t *testing.T) {
	s, to := newSource(t), start(t)
	public := s.ec2("DescribeKeyPairs IncludePublicKey=true").first("publicKey")
	testutil.Must(t, os.WriteFile(filepath.Join(s.dir, "key.pub"), []byte(public), 0o600))
	s.setObserver(func(_ *http.Response, body []byte) []byte {
		for _, set := range strings.Fields("vpc subnet routeTable networkAcl internetGateway networkInterface") {
			body = regexp.MustCompile(`(?s)<`+set+`Set>.*</`+set+`Set>`).ReplaceAll(body, nil)
		}
		return regexp.MustCompile(`<(vpcId|subnetId|publicKey)>[^<]*</\w+>`).ReplaceAll(body, nil)
	})
	s.migrate(to, "complete", allowSnapshots, "--files", ".")
	to.has(to.ec2("DescribeInstances"), ">web<", ">key<", ">172.31.")
	same(t, "the rules", to.ec2("DescribeSecurityGroups GroupName.1=web").all("cidrIp"), "[0.0.0.0/0 192.0.2.0/24]")
}

func TestMigrationSurvivesKills(t *testing.T) {
	s, calm, to := newSource(t), start(t), start(t)
	before := s.inventory()
	want := s.migrate(calm, "complete", allowSnapshots)
	// Each response of the source is followed by changes of the target, during which the kill comes.
	for n, mark := range []string{
		"<DescribeVpcsR", "<DescribeSubnetsR", "<DescribeRouteTablesR", "<DescribeNetworkAclsR", "<CopySnapshotR",
		`"Blocks"`, "<manifest>", "<DescribeImageAttributeR", "<CreateSnapshotR", "<DescribeVolumesR",
		"<DeleteSnapshotR", "placeholder",
		"<DescribeInstanceAttributeR", "<ListGroupsR", "<GetRoleR", "<ListInstanceProfilesR",
	} {
		reached, ended := make(chan struct{}), make(chan error, 1)
		signal := sync.OnceFunc(func() { close(reached) })
		s.setObserver(func(_ *http.Response, body []byte) []byte {
			if bytes.Contains(body, []byte(mark)) {
				signal()
			}
			return body
		})
		cmd := s.command(to, allowSnapshots)
		testutil.Must(t, cmd.Start())
		go func() { ended <- cmd.Wait() }()
		if mark == "placeholder" {
			to.await(s.instance, "DescribeInstances")
			signal()
		}
		select {
		case <-reached:
		case err := <-ended:
			t.Fatalf("the migration ended with %v before the source sent %s", err, mark)
		}
		time.Sleep(time.Duration(n%4) * 2 * time.Millisecond)
		if n%2 == 1 {
			to.Kill()
		}
		_ = cmd.Process.Kill() // the command may have noticed the death of the server
		<-ended
		if !to.Running() {
			testutil.Must(t, to.Start())
		}
	}
	got := s.migrate(to, "complete", allowSnapshots)
	same(t, "the report", []any{got.Counts, got.Findings}, []any{want.Counts, want.Findings})
	same(t, "the source", s.inventory(), before)
	testutil.EventuallySucceeds(t, "the targets are equal, once volumes have been deleted", func() error {
		if got, want := to.inventory(), calm.inventory(); !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
	same(t, "the disks", to.contents(), []string{"0 machin", "5 backup"})
}

func TestHowTo(t *testing.T) {
	s, to := newSource(t), start(t)
	s.ec2("StartInstances InstanceId.1=%s", s.instance)
	s.await("running", "DescribeInstances")
	testutil.MustGet(s.CLI("env", "--eucalyptus", "--dir", filepath.Join(s.dir, "old")))(t)
	testutil.Must(t, os.Symlink(to.Command().Path, filepath.Join(s.dir, "aureole")))
	script := ""
	page := string(testutil.MustGet(os.ReadFile("../../docs/how-to/migrate-ec2.md"))(t))
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1) {
		script += block[1]
	}
	out := harness.Run(t, harness.Command{Path: "/bin/bash", Args: []string{"-exc", script}, Dir: s.dir, Env: []string{
		"PATH=" + s.dir + ":" + filepath.Dir(harness.Tool(t, "aws1")) + ":/usr/bin:/bin", "AUREOLE_DATA=" + to.Data[0],
	}, Timeout: 10 * time.Minute})
	accounts := to.must("iam", "ListAccounts").all("AccountId")
	moved := accounts[1-slices.Index(accounts, to.must("sts", "GetCallerIdentity").first("Account"))]
	to = to.withKey(to.must("iam", "CreateAccessKey", "DelegateAccount="+moved))
	to.has(response{body: out}, "StartingInstances", to.await("stopped", "DescribeInstances").first("instanceId"))
	s.await("running", "DescribeInstances")
}
