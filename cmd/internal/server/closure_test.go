package server_test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ec2 makes a call of EC2 that must succeed.
func (r *resident) ec2(action, params string, args ...any) tenant.Body {
	r.t.Helper()
	return r.must(tenant.Query("ec2", action, "%s", fmt.Sprintf(params, args...)))
}

// put stores a document or an object. headers are names and values.
func (r *resident) put(path, body string, headers ...string) {
	r.t.Helper()
	r.must(putCall(path, body, headers...))
}

func putCall(path, body string, headers ...string) tenant.Call {
	call, sum := tenant.REST("s3", "PUT", path, []byte(body)), md5.Sum([]byte(body))
	call.Request.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	for pair := range slices.Chunk(headers, 2) {
		call.Request.Set(pair[0], pair[1])
	}
	return call
}

// publicSubnet returns a subnet of the default VPC.
func (r *resident) publicSubnet() string {
	return r.ec2("DescribeSubnets", "Filter.1.Name=default-for-az&Filter.1.Value.1=true").Text("subnetId")
}

// exposeEverything adds what useEveryService lacks: public addresses and objects, protections, data outside of the
// control shard, and ties to another account.
func (r *resident) exposeEverything(other *resident) {
	subnet := r.publicSubnet()
	r.ec2("RunInstances", "ImageId=%s&SubnetId=%s&MinCount=1&MaxCount=1&InstanceInitiatedShutdownBehavior=terminate&"+
		"DisableApiTermination=true&DisableApiStop=true", r.Image, subnet)
	r.ec2("CreateNatGateway", "SubnetId=%s&AllocationId=%s", subnet, r.ec2("AllocateAddress", "").Text("allocationId"))
	r.must(tenant.Query("elbv2", "CreateLoadBalancer", "Name=public&Type=network&Subnets.member.1=%s", subnet))
	vpc := r.ec2("CreateVpc", "CidrBlock=10.1.0.0/16&AmazonProvidedIpv6CidrBlock=true").Text("vpcId")
	r.ec2("CreateCapacityReservation",
		"InstanceType=t3.small&InstancePlatform=Linux/UNIX&AvailabilityZone=us-east-1a&InstanceCount=1")
	r.ec2("CreateVpcEndpoint", "VpcId=%s&ServiceName=com.amazonaws.iam&VpcEndpointType=Interface&SubnetId.1=%s", vpc,
		r.ec2("CreateSubnet", "VpcId=%s&CidrBlock=10.1.9.0/24", vpc).Text("subnetId"))
	r.ec2("CreateVpcEndpoint", "VpcId=%s&ServiceName=com.amazonaws.us-east-1.s3", vpc)
	list := r.ec2("CreateManagedPrefixList", "PrefixListName=l&MaxEntries=2&AddressFamily=IPv4").Text("prefixListId")
	r.ec2("ModifyManagedPrefixList", "PrefixListId=%s&CurrentVersion=1&AddEntry.1.Cidr=10.0.0.0/8", list)
	r.ec2("CreateFlowLogs", "ResourceType=VPC&ResourceId.1=%s&TrafficType=ALL&LogDestinationType=s3&"+
		"LogDestination=arn:aws:s3:::%s", vpc, r.Bucket)
	theirs := other.ec2("DescribeSubnets", "SubnetId.1=%s", other.Subnet).Text("vpcId")
	peering := r.ec2("CreateVpcPeeringConnection", "VpcId=%s&PeerVpcId=%s&PeerOwnerId=%s", vpc, theirs, other.Account)
	other.ec2("AcceptVpcPeeringConnection", "VpcPeeringConnectionId=%s", peering.Text("vpcPeeringConnectionId"))
	r.ec2("DeleteSnapshot", "SnapshotId=%s", r.completedSnapshot()) // into the Recycle Bin
	r.ec2("LockSnapshot", "SnapshotId=%s&LockMode=governance&LockDuration=1", r.Snapshot)
	r.must(tenant.JSON("monitoring", "GraniteServiceVersion20100801.PutMetricData",
		`{"Namespace":"N","MetricData":[{"MetricName":"m","Value":1,"StorageResolution":1}]}`))

	r.put("/site", "", "x-amz-bucket-object-lock-enabled", "true")
	r.must(tenant.REST("s3", "DELETE", "/site?publicAccessBlock", nil))
	r.put("/site?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",`+
		`"Resource":"arn:aws:s3:::site/*"}}`)
	r.put("/site?website", "<WebsiteConfiguration><RedirectAllRequestsTo><HostName>example.com</HostName>"+
		"</RedirectAllRequestsTo></WebsiteConfiguration>")
	r.put("/site/page", strings.Repeat("large", 10_000), "x-amz-object-lock-mode", "GOVERNANCE",
		"x-amz-object-lock-retain-until-date", "2999-01-01T00:00:00Z")
	r.put("/site/page", "small")
	r.put("/site?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days>"+
		"</Expiration></Rule></LifecycleConfiguration>")
	r.must(tenant.REST("s3", "POST", "/site/unfinished?uploads", nil))
}

func (r *resident) completedSnapshot() string {
	id := r.must(tenant.REST("ebs", "POST", "/snapshots", []byte(`{"VolumeSize":1}`))).Text("SnapshotId")
	complete := tenant.REST("ebs", "POST", "/snapshots/completion/"+id, nil)
	complete.Request.Set("x-amz-ChangedBlocksCount", "0")
	r.must(complete)
	return id
}

// instancesOf returns the states of an account's instances by their ids.
func (s *cloud) instancesOf(account string) map[string]records.State {
	all := map[string]records.State{}
	for key, value := range s.rows() {
		if strings.HasPrefix(key, records.InstancePrefix+account) {
			var i records.Instance
			testutil.Must(s.t, records.Schema.Decode(value, &i))
			all[i.ID] = i.State
		}
	}
	return all
}

// servedBalancers returns how many load balancers have a host.
func (s *cloud) servedBalancers() (n int) {
	for key, value := range s.rows() {
		var f network.Frontend
		if strings.HasPrefix(key, network.FrontendRowPrefix) && records.Schema.Decode(value, &f) == nil &&
			len(f.Hosts()) > 0 {
			n++
		}
	}
	return n
}

// inTransit matches the rows of metering that follow other rows with a delay.
var inTransit = regexp.MustCompile(`^(meter\.|ur)`)

// rowsOfAllShards is like rows, with the number of the shard before each key.
func (s *cloud) rowsOfAllShards() map[string][]byte {
	store, _ := s.Cluster()
	all := map[string][]byte{}
	for _, shard := range append(kv.IndexShards(store), kv.Control) {
		testutil.Must(s.t, kv.Read(s.t.Context(), store, shard, func(v kv.View) error {
			it := v.Scan(kv.ScanOptions{})
			for ok := it.First(); ok; ok = it.Next() {
				if !inTransit.Match(it.Key()) {
					all[fmt.Sprintf("%d %s", shard, it.Key())] = bytes.Clone(it.Value())
				}
			}
			return it.Close()
		}))
	}
	return all
}

// anonymous returns the status and the body of an unsigned GET.
func (s *cloud) anonymous(host, path string) string {
	req := testutil.MustGet(http.NewRequestWithContext(s.t.Context(), "GET", s.Info().Endpoint+path, nil))(s.t)
	req.Host, req.Close = host, true
	resp := testutil.MustGet(s.roundTrip(req))(s.t)
	defer resp.Body.Close()
	return fmt.Sprintf("%d %s", resp.StatusCode, testutil.MustGet(io.ReadAll(resp.Body))(s.t))
}

func (s *cloud) setClosed(account string, closed bool) {
	testutil.MustGet(s.admin.SetAccountClosed(s.t.Context(), account, closed))(s.t)
}

func (s *cloud) wantNoDeletion(account, why string) {
	s.t.Helper()
	if err := s.admin.DeleteAccount(s.t.Context(), account, 0); err == nil || !strings.Contains(err.Error(), why) {
		s.t.Fatalf("deleting the account returned %v, want a refusal with %q", err, why)
	}
}

func TestAccountIsClosedReopenedAndDeleted(t *testing.T) {
	inVirtualTime(t, testAccountIsClosedReopenedAndDeleted, "--website-domain", "web.test")
}

func testAccountIsClosedReopenedAndDeleted(t *testing.T, s *cloud) {
	ctx := t.Context()
	other := s.newResident("B", 1)
	other.ec2("DescribeVpcs", "")
	// The server creates its own keys at their first use.
	s.anonymous("", signingCertificate)
	other.must(tenant.JSON("sqs", "AmazonSQS.CreateQueue", `{"QueueName":"q"}`))
	other.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":"q","MessageBody":"m"}`))
	before := s.rowsOfAllShards()
	r := s.newResident("A", 1)
	r.useEveryService()
	r.exposeEverything(other)
	s.setQuota(r, "parameters", 5)
	shared := r.must(tenant.JSON("kms", "TrentService.CreateKey", `{"Policy":%q}`,
		`{"Statement":{"Effect":"Allow","Principal":"*","Action":"kms:*","Resource":"*"}}`)).Text("Arn")
	encrypt := tenant.JSON("kms", "TrentService.Encrypt", `{"KeyId":%q,"Plaintext":"AA=="}`, shared)

	const instances, balancers = 6, 3
	var launched []string
	allAre := func(state records.State, served int) {
		t.Helper()
		testutil.Eventually(t, fmt.Sprintf("all instances are %s, and %d balancers have a host", state, served),
			func() bool {
				all := s.instancesOf(r.Account)
				ids := slices.Sorted(maps.Keys(all))
				if launched != nil && !slices.Equal(ids, launched) {
					t.Fatalf("the account had the instances %v, and now has %v", launched, all)
				}
				maps.DeleteFunc(all, func(_ string, s records.State) bool { return s != state })
				return len(all) == instances && s.servedBalancers() == served
			})
		launched = slices.Sorted(maps.Keys(s.instancesOf(r.Account)))
	}
	wantTraffic := func(object, website string) {
		t.Helper()
		for got, want := range map[string]string{s.anonymous("", "/site/page"): object,
			s.anonymous("site.web.test", "/"): website} {
			if !regexp.MustCompile("(?s)" + want).MatchString(got) {
				t.Fatalf("a stranger got %q, want %q", got, want)
			}
		}
	}
	wantLifecycle := func(buckets int64) {
		t.Helper()
		if got := testutil.MustGet(s.admin.RunTask(ctx, "lifecycle"))(t).Counts["buckets"]; got != buckets {
			t.Errorf("lifecycle rules were applied to %d buckets, want %d", got, buckets)
		}
	}
	allAre(records.Running, balancers)
	wantTraffic("^200 small", "^301")
	s.wantNoDeletion(r.Account, "not closed")

	s.setClosed(r.Account, true)
	wantTraffic("^403.*AllAccessDisabled", "^403.*AllAccessDisabled")
	other.wantError(encrypt, 400, "AccessDeniedException")
	preflight := tenant.REST("s3", "OPTIONS", "/site/page", nil)
	preflight.Request.Set("Origin", "https://example.com")
	other.wantError(preflight, 403, "AllAccessDisabled")
	allAre(records.Stopped, 0)
	if problems := testutil.MustGet(s.admin.Compute(ctx))(t).Problems; len(problems) > 0 {
		t.Errorf("the instances of a closed account count as problems: %v", problems)
	}
	wantLifecycle(0)

	s.setClosed(r.Account, false)
	wantTraffic("^200 small", "^301")
	other.must(encrypt)
	wantLifecycle(1)
	allAre(records.Running, balancers)
	r.must(tenant.Query("autoscaling", "UpdateAutoScalingGroup", "AutoScalingGroupName=g&MinSize=2&MaxSize=2"))
	testutil.Eventually(t, "the group works again", func() bool { return len(s.instancesOf(r.Account)) > instances })

	s.setClosed(r.Account, true)
	s.wantNoDeletion(r.Account, shared)
	s.setClosed(r.Account, false)
	r.must(tenant.JSON("kms", "TrentService.PutKeyPolicy", `{"KeyId":%q,"Policy":%q}`, shared, keyPolicy(r.Account)))
	s.setClosed(r.Account, true)
	has := testutil.MustGet(s.admin.AccountInventory(ctx, r.Account))(t)
	if got := has.Resources; got["buckets"] != 2 || got["objects"] < 2 || got["instances"] <= instances ||
		got["parameters"] != 1 || has.Records["param"] != 2 || has.Locks != nil {
		t.Errorf("the inventory is %+v", has)
	}

	testutil.Must(t, s.admin.DeleteAccount(ctx, r.Account, 0))
	if _, err := s.admin.SetAccountClosed(ctx, r.Account, false); err == nil {
		t.Error("an account was reopened during its deletion")
	}
	if testutil.MustGet(s.admin.AccountDeletion(ctx, r.Account))(t).Done {
		t.Fatal("the deletion has finished before the restart that should interrupt it")
	}
	s.restart()
	testutil.Eventually(t, "the account is deleted", func() bool {
		return testutil.MustGet(s.admin.AccountDeletion(ctx, r.Account))(t).Done
	})
	// Rows of the region, bodies that wait for the collector, the server's own metrics, and the bills.
	ofNobody := regexp.MustCompile(`^0 (compute\.(r$|S|u|A)|iam\.l|quota\.u.*/0{12}|clock\.)|^[1-9]\d* (G|mb|mc.*AWS/|u[bdhins])`)
	var left []string
	defer func() {
		if left != nil {
			t.Errorf("these rows are left: %q", left)
		}
	}()
	testutil.Eventually(t, "no row of the account is left", func() bool { // chunks are freed in the background
		left = nil
		for key, value := range s.rowsOfAllShards() {
			_, old := before[key]
			if !ofNobody.MatchString(key) && (!old || strings.Contains(key+string(value), r.Account)) {
				left = append(left, key)
			}
		}
		return left == nil
	})
	now := s.rowsOfAllShards()
	for key := range before {
		if _, ok := now[key]; !ok {
			t.Errorf("the row %q of another account is gone", key)
		}
	}
}

func TestOperatorsAccountCannotBeDeleted(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	operator := s.operator().Account
	if _, err := s.admin.SetAccountClosed(t.Context(), operator, true); err == nil {
		t.Error("the operator's account was closed")
	}
	s.wantNoDeletion(operator, "not closed")
}
