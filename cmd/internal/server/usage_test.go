package server_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/costexplorer"
	"github.com/aws/aws-sdk-go-v2/service/costexplorer/types"
	"github.com/shopspring/decimal"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (r *resident) explorer() *costexplorer.Client {
	return costexplorer.New(costexplorer.Options{
		Region: "us-east-1", BaseEndpoint: &r.Target.Endpoint, RetryMaxAttempts: 1,
		HTTPClient:  cloudtest.HTTPClient(r.Target),
		Credentials: credentials.NewStaticCredentialsProvider(r.Target.Access, r.Target.Secret, ""),
	})
}

// aroundToday has all usage of a test, also of one that runs at midnight.
func aroundToday() *types.DateInterval {
	day := func(n int) *string { return new(time.Now().UTC().AddDate(0, 0, n).Format(time.DateOnly)) }
	return &types.DateInterval{Start: day(-1), End: day(2)}
}

// billed returns a metric by two dimensions, which are joined by a space.
func (r *resident) billed(metric, first, second string, filter *types.Expression) map[string]decimal.Decimal {
	out := testutil.MustGet(r.explorer().GetCostAndUsage(r.t.Context(), &costexplorer.GetCostAndUsageInput{
		TimePeriod: aroundToday(), Granularity: "DAILY", Metrics: []string{metric}, Filter: filter,
		GroupBy: []types.GroupDefinition{{Type: "DIMENSION", Key: &first}, {Type: "DIMENSION", Key: &second}},
	}))(r.t)
	all := map[string]decimal.Decimal{}
	for _, day := range out.ResultsByTime {
		for _, g := range day.Groups {
			key := strings.Join(g.Keys, " ")
			all[key] = all[key].Add(decimal.RequireFromString(*g.Metrics[metric].Amount))
		}
	}
	return all
}

func dimensionIs(key types.Dimension, values ...string) *types.Expression {
	return &types.Expression{Dimensions: &types.DimensionValues{Key: key, Values: values}}
}

func (r *resident) awaitUsageTypes(filter *types.Expression, want ...string) {
	r.t.Helper()
	testutil.EventuallySucceeds(r.t, "the usage types", func() error {
		got := r.billed("UsageQuantity", "SERVICE_CODE", "USAGE_TYPE", filter)
		for _, name := range want {
			if _, ok := got[name]; !ok {
				return fmt.Errorf("%q is not among %q", name, slices.Sorted(maps.Keys(got)))
			}
		}
		return nil
	})
}

func TestEveryServiceIsMeteredWithItsTags(t *testing.T) {
	inVirtualTime(t, testEveryServiceIsMeteredWithItsTags)
}

func testEveryServiceIsMeteredWithItsTags(t *testing.T, s *cloud) {
	r, other := s.newResident("A", 1), s.newResident("B", 0)
	r.useEveryService()
	r.put("/"+r.Bucket+"/k", "body", "x-amz-storage-class", "GLACIER_IR")
	r.ec2("AllocateAddress", "")
	r.ec2("CreateNatGateway", "SubnetId=%s&ConnectivityType=private", r.Subnet)
	r.ec2("CreateVolume", "AvailabilityZone=us-east-1a&Size=8&VolumeType=gp3&Iops=3100&Throughput=200")
	r.ec2("CreateCapacityReservation", "AvailabilityZone=us-east-1a&InstanceType=t3.micro&InstanceCount=1&"+
		"InstancePlatform=Linux%%2FUNIX")
	blue := &types.Expression{Tags: &types.TagValues{Key: new("team"), Values: []string{"blue"}}}
	r.awaitUsageTypes(blue, "AmazonEC2 BoxUsage:m1.small", "AmazonS3 TimedStorage-GIR-ByteHrs",
		"AmazonS3 Requests-Tier1",
		"AWSELB LoadBalancerUsage", "AWSQueueService Requests-Tier1", "awskms KMS-Keys",
		"AWSSecretsManager AWSSecretsManager-Secrets", "AmazonRoute53 HostedZone",
		"AmazonCloudWatch DashboardsUsageHour",
		"AmazonCloudWatch CW:AlarmMonitorUsage", "AmazonCloudWatch DataProcessing-Bytes")
	r.awaitUsageTypes(&types.Expression{Not: blue}, "AmazonEC2 NatGateway-Hours", "AmazonEC2 UnusedBox:t3.micro",
		"AmazonEC2 EBS:VolumeUsage.gp3", "AmazonEC2 EBS:VolumeP-IOPS.gp3", "AmazonEC2 EBS:VolumeP-Throughput.gp3",
		"AmazonVPC PublicIPv4:IdleAddress", "AmazonCloudWatch TimedStorage-ByteHrs",
		"AmazonCloudWatch CW:CompositeAlarmMonitorUsage")
	r.awaitUsageTypes(nil, "AmazonCloudWatch CW:Requests", "awskms KMS-Requests", "AmazonRoute53 Health-Check-AWS",
		"AWSSecretsManager AWSSecretsManagerAPIRequest", "AmazonSNS Requests-Tier1")
	got := other.billed("UsageQuantity", "SERVICE", "RESOURCE_ID", dimensionIs("LINKED_ACCOUNT", r.Account))
	if len(got) > 0 {
		t.Errorf("another account sees %v", got)
	}
	values := testutil.MustGet(r.explorer().GetTags(t.Context(),
		&costexplorer.GetTagsInput{TimePeriod: aroundToday(), TagKey: new("team")}))(t).Tags
	if !slices.Equal(values, []string{"", "blue"}) {
		t.Errorf("the tag team has the values %q, want none and blue", values)
	}
	var names []string
	in := &costexplorer.GetDimensionValuesInput{
		TimePeriod: aroundToday(), Dimension: "SERVICE_CODE", SearchString: new("aws"), MaxResults: new(int32(3)),
	}
	for more := true; more; more = in.NextPageToken != nil {
		out := testutil.MustGet(r.explorer().GetDimensionValues(t.Context(), in))(t)
		for _, v := range out.DimensionValues {
			names = append(names, *v.Value)
		}
		in.NextPageToken = out.NextPageToken
	}
	if want := "[AWSDataTransfer AWSELB AWSQueueService AWSSecretsManager awskms]"; fmt.Sprint(names) != want {
		t.Errorf("the pages have %v, want %s", names, want)
	}
}

func TestWhoPaysForRequestsAndWhatOutlastsAnAccount(t *testing.T) {
	inVirtualTime(t, testWhoPaysForRequestsAndWhatOutlastsAnAccount)
}

func testWhoPaysForRequestsAndWhatOutlastsAnAccount(t *testing.T, s *cloud) {
	ctx := t.Context()
	owner, guest := s.newResident("A", 0), s.newResident("B", 0)
	today := time.Now().UTC().Format(time.DateOnly)
	testutil.Must(t, s.admin.PutPrices(ctx,
		"{currency: EUR, from: "+today+", prices: {AmazonS3: {Requests-Tier2: 0.1}}}"))
	owner.put("/shop", "")
	owner.put("/shop/k", "body")
	get := tenant.REST("s3", "GET", "/shop/k", nil)
	get.Request.Set("x-amz-request-payer", "requester")
	guest.wantError(get, 403, "AccessDenied") // free
	s.anonymous("", "/shop/k")
	owner.put("/shop?policy", `{"Statement":{"Effect":"Allow","Principal":{"AWS":"`+guest.Account+
		`"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::shop/*"}}`)
	for range 3 {
		guest.must(get)
	}
	owner.put("/shop?requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>")
	guest.must(get)
	s.restart() // stores the counts
	owner.Client, guest.Client = s.connect("A"), s.connect("B")
	reads := dimensionIs("USAGE_TYPE", "Requests-Tier2")
	for r, want := range map[*resident]string{owner: "map[AmazonS3 shop:0.3]",
		guest: "map[AmazonS3 NoResourceId:0.1]"} {
		r.awaitUsageTypes(reads, "AmazonS3 Requests-Tier2")
		if got := fmt.Sprint(r.billed("UnblendedCost", "SERVICE_CODE", "RESOURCE_ID", reads)); got != want {
			t.Errorf("the reads cost %s, want %s", got, want)
		}
	}
	if err := s.admin.PutUsageSettings(ctx, usage.Settings{Months: 1, Export: "s3://shop"}); err == nil {
		t.Error("the export of all accounts may go to the bucket of a tenant")
	}

	s.setClosed(owner.Account, true)
	testutil.EventuallySucceeds(t, "the deletion", func() error { return s.admin.DeleteAccount(ctx, owner.Account, 0) })
	testutil.Eventually(t, "the account is deleted", func() bool {
		return testutil.MustGet(s.admin.AccountDeletion(ctx, owner.Account))(t).Done
	})
	heir := &resident{Client: s.connect("C"), t: t}
	testutil.MustGet(s.admin.CreateAccount(ctx, adminapi.NewAccount{
		Name: "C", AccountID: owner.Account, AccessKeyID: heir.Target.Access, SecretAccessKey: heir.Target.Secret,
	}))(t)
	if got := heir.billed("UnblendedCost", "SERVICE", "RESOURCE_ID", nil); len(got) > 0 {
		t.Errorf("a new account with the id of a deleted one sees %v", got)
	}
	report := testutil.MustGet(s.admin.MonthlyUsage(ctx, today[:len(usage.MonthLayout)]))(t)
	if !slices.ContainsFunc(report.Accounts, func(a usage.AccountReport) bool { return a.Name == "A" }) {
		t.Errorf("the report lacks the deleted account: %+v", report)
	}
}

func TestCostExplorerRefusesInvalidQueries(t *testing.T) {
	r := startCloud(t, settings(t.TempDir())).newResident("A", 0)
	call := func(start, end, granularity, rest string) tenant.Call {
		return tenant.JSON("ce", "AWSInsightsIndexService.GetCostAndUsage",
			`{"TimePeriod":{"Start":%q,"End":%q},"Granularity":%q,"Metrics":["UNBLENDED_COST"]%s}`, start, end, granularity, rest)
	}
	with := func(rest string) tenant.Call { return call("2020-01-01", "2020-02-01", "DAILY", rest) }
	r.must(with(""))
	const service = `{"Dimensions":{"Key":"SERVICE","Values":["a"]}}`
	for _, c := range []tenant.Call{
		call("2020-01-01", "2020-01-01", "DAILY", ""), call("2020-1-1", "2020-02-01", "DAILY", ""),
		call("2020-01-01", "9999-01-01", "DAILY", ""),
		call("2020-01-01T00:00:00Z", "2020-01-02T00:00:00Z", "HOURLY", ""),
		with(`,"GroupBy":[{"Type":"DIMENSION","Key":"AZ"}]`), with(`,"GroupBy":[{},{},{}]`), with(`,"Filter":{}`),
		with(`,"Filter":{"And":[` + service + `]}`),
		with(`,"Filter":{"Or":[` + strings.Repeat(service+",", 50) + service + `]}`),
		with(`,"Filter":{"Tags":{"Key":"k","Values":["v"],"MatchOptions":["CONTAINS"]}}`),
	} {
		r.wantError(c, 400, "ValidationException")
	}
	r.wantError(with(`,"NextPageToken":"x"`), 400, "InvalidNextTokenException")
}

func TestBytesAreBilledWhateverTheStatus(t *testing.T) {
	inVirtualTime(t, testBytesAreBilledWhateverTheStatus, "--website-domain", "web.test")
}

func testBytesAreBilledWhateverTheStatus(t *testing.T, s *cloud) {
	r, mebibyte := s.newResident("A", 0), strings.Repeat("1234567\n", 1<<17)
	for _, bucket := range []string{"form", "site", "query"} {
		r.put("/"+bucket, "")
		r.must(tenant.REST("s3", "DELETE", "/"+bucket+"?publicAccessBlock", nil))
		r.put("/"+bucket+"?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*Object",`+
			`"Resource":"arn:aws:s3:::`+bucket+`/*"}}`)
	}
	r.put("/site/e", mebibyte)
	r.put("/site?website", "<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument>"+
		"<ErrorDocument><Key>e</Key></ErrorDocument></WebsiteConfiguration>")
	s.anonymous("site.web.test", "/missing")
	r.put("/query/k", mebibyte+mebibyte+"x\n")
	r.must(tenant.REST("s3", "POST", "/query/k?select&select-type=2", []byte(`<SelectObjectContentRequest>
		<Expression>select cast(_1 as int) from s3object</Expression><ExpressionType>SQL</ExpressionType>
		<InputSerialization><CSV/></InputSerialization><OutputSerialization><CSV/></OutputSerialization>
		</SelectObjectContentRequest>`)))
	post := func(want int) {
		const field = "\r\n--b\r\nContent-Disposition: form-data; name=%s\r\n\r\n%s"
		body := fmt.Sprintf(field+field+field+"\r\n--b--\r\n",
			"key", "k", "success_action_redirect", "http://web.test/", "file", mebibyte)
		req := testutil.MustGet(http.NewRequest("POST", s.Info().Endpoint+"/form", strings.NewReader(body)))(t)
		req.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		req.Close = true
		resp := testutil.MustGet(s.roundTrip(req))(t)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("an anonymous form has the status %d, want %d", resp.StatusCode, want)
		}
	}
	post(303)
	r.put("/form?requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>")
	mebibyte = ""
	post(403)
	testutil.EventuallySucceeds(t, "the traffic", func() error {
		got := r.billed("UsageQuantity", "RESOURCE_ID", "USAGE_TYPE", nil)
		for bucket, way := range map[string]string{"form": "In", "site": "Out", "query": "Out"} {
			if got[bucket+" DataTransfer-"+way+"-Bytes"].InexactFloat64() < 1.0/1024 {
				return fmt.Errorf("%s has less than a mebibyte in %v", bucket, got)
			}
		}
		return nil
	})
}
