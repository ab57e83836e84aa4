package awshttp

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func request(method, uri string, headers ...string) *fasthttp.RequestCtx {
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod(method)
	ctx.Request.SetRequestURI(uri)
	for i := 0; i < len(headers); i += 2 {
		ctx.Request.Header.Set(headers[i], headers[i+1])
	}
	return ctx
}

const form = "application/x-www-form-urlencoded; charset=utf-8"

func signed(service string) string {
	return "AWS4-HMAC-SHA256 Credential=AK/20260101/us-east-1/" + service +
		"/aws4_request, SignedHeaders=host, Signature=00"
}

// routed is a service that has only a route.
type routed struct {
	Service
	route Route
}

func (s routed) Route() Route { return s.route }

func newTestRouter(t testing.TB) *Router {
	r, err := NewRouter(Config{Region: "us-east-1"}, nil, nil)
	for _, route := range []Route{
		{SigningName: "ec2", Version: Any, Paths: []string{"/services/compute", "/services/Eucalyptus"}},
		{SigningName: "iam", Version: "2010-05-08"},
		{SigningName: "sts", Version: "2011-06-15"},
		{SigningName: "kms", Target: "TrentService"},
		{SigningName: "ebs"},
		{SigningName: "fallback", Target: Any},
	} {
		err = r.Add(routed{route: route}, err)
	}
	if err != nil {
		t.Fatalf("making the router: %v", err)
	}
	return r
}

func TestRouterFindsTheService(t *testing.T) {
	r := newTestRouter(t)
	for _, tc := range []struct {
		name string
		ctx  *fasthttp.RequestCtx
		want string
	}{
		{"anonymous get", request("GET", "/b/k"), "s3"},
		{"list buckets", request("GET", "/", "Authorization", signed("s3")), "s3"},
		{"put", request("PUT", "/b/k", "Authorization", signed("s3")), "s3"},
		{"SigV2", request("PUT", "/b/k", "Authorization", "AWS AK:sig"), "s3"},
		{"presigned", request("GET", "/b/k?X-Amz-Credential=AK%2F20260101%2Fus-east-1%2Fs3%2Faws4_request"), "s3"},
		{"presigned with an escaped name",
			request("GET", "/services/compute/x?%58-Amz-Credential=AK%2F20260101%2Fus-east-1%2Fs3%2Faws4_request"),
			"s3"},
		{"scope in another component", request("GET", "/services/compute/x", "Authorization",
			"AWS4-HMAC-SHA256 SignedHeaders=Credential=A/20260101/r/ec2/aws4_request,"+
				"Credential=A/20260101/r/s3/aws4_request,Signature=0"), "s3"},
		{"browser form", request("POST", "/b", "Content-Type", "multipart/form-data; boundary=x"), "s3"},
		{"object with a telling name", request("GET", "/b/?Action=DescribeInstances&prefix=x"), "s3"},
		{"bucket named services", request("GET", "/services/computer"), "s3"},
		{"scope wins over the form", request("POST", "/", "Authorization", signed("s3"), "Content-Type", form), "s3"},

		{"ec2", request("POST", "/", "Authorization", signed("ec2"), "Content-Type", form), "ec2"},
		{"iam", request("POST", "/", "Authorization", signed("iam"), "Content-Type", form), "iam"},
		{"sts", request("POST", "/", "Authorization", signed("sts"), "Content-Type", form), "sts"},
		{"key with a slash", request("POST", "/", "Authorization",
			"AWS4-HMAC-SHA256 Credential=A/K/20260101/r/ec2/aws4_request,SignedHeaders=host,Signature=0"), "ec2"},
		{"presigned sts", request("GET",
			"/?Action=GetCallerIdentity&X-Amz-Credential=AK%2F20260101%2Fus-east-1%2Fsts%2Faws4_request"), "sts"},
		{"old ec2 tool", request("GET", "/services/compute/?Action=DescribeInstances"), "ec2"},
		{"older ec2 tool", request("GET", "/services/Eucalyptus"), "ec2"},
		{"SigV2 ec2", request("GET", "/?Action=DescribeInstances&Version=2010-08-31&Signature=x"), "ec2"},
		{"SigV2 iam", request("GET", "/?Version=2010-05-08&Action=ListUsers"), "iam"},
		{"form without a scope", request("POST", "/", "Content-Type", form), "form"},
		{"unknown service in the scope",
			request("GET", "/?Action=DescribeVpcs&Version=2016-11-15", "Authorization", signed("eucalyptus")), "ec2"},
		{"kms", request("POST", "/", "Authorization", signed("kms"), "X-Amz-Target", "TrentService.Encrypt"), "kms"},
		{"unsigned target", request("POST", "/", "X-Amz-Target", "TrentService.Encrypt"), "kms"},
		{"target with a namespace", request("POST", "/", "X-Amz-Target", "com.amazonaws.TrentService.Encrypt"), "kms"},
		{"absent service", request("POST", "/", "Authorization", signed("sqs"), "X-Amz-Target", "AmazonSQS.ListQueues"),
			"fallback"},
		{"target without a dot", request("POST", "/", "X-Amz-Target", "Encrypt"), "fallback"},
		{"REST", request("GET", "/snapshots/snap-1/blocks", "Authorization", signed("ebs")), "ebs"},
		{"broken credential", request("GET", "/b", "Authorization", "AWS4-HMAC-SHA256 Credential=x"), "s3"},
		{"no credential", request("GET", "/b", "Authorization", "AWS4-HMAC-SHA256"), "s3"},
	} {
		got := "s3"
		if s, byForm := r.find(tc.ctx); byForm {
			got = "form"
		} else if s != nil {
			got = s.Route().SigningName
		}
		if got != tc.want {
			t.Errorf("%s: the request goes to %s, want %s", tc.name, got, tc.want)
		}
	}
}

func TestAbsentServicesRespondInTheirOwnProtocols(t *testing.T) {
	for _, c := range [][4]string{
		{"backup", "/backup-vaults/", "", "application/json"}, {"ses", "/", "", "text/xml"},
		{"ses", "/v2/email/identities", "", "application/json"}, {"cloudfront", "/2020-05-31/function", "", "text/xml"},
		{"gamelift", "/service/GameLift/operation/ListFleets", "rpc-v2-cbor", "application/cbor"},
	} {
		ctx := request("POST", c[1], "Authorization", signed(c[0]), "Smithy-Protocol", c[2])
		if s, _ := newTestRouter(t).find(ctx); s != nil {
			s.Handle(ctx, nil, false)
		}
		if got := ctx.Response.String(); !strings.Contains(got, c[3]) || !strings.Contains(got, "the service "+c[0]) {
			t.Errorf("%s %s returned %s, want the name of the service in %s", c[0], c[1], got, c[3])
		}
	}
}

func TestRouterRefusesOverlappingRoutes(t *testing.T) {
	for _, route := range []Route{
		{SigningName: "iam"}, {Version: Any}, {Target: "TrentService"}, {Paths: []string{"/services/compute"}},
	} {
		if err := newTestRouter(t).Add(routed{route: route}, nil); err == nil {
			t.Errorf("adding a second service with the route %+v: got no error, want one", route)
		}
	}
}

func TestVersionOfAFormNamesTheService(t *testing.T) {
	r := newTestRouter(t)
	for body, want := range map[string]string{
		"Action=GetCallerIdentity&Version=2011-06-15": "sts",
		"Version=2010-05-08&Action=ListUsers":         "iam",
		"Action=DescribeInstances&Version=2009-11-30": "ec2",
		"Action=DescribeInstances":                    "ec2",
		"":                                            "ec2",
	} {
		if got := lookup(r.byVersion, formVersion([]byte(body))).Route().SigningName; got != want {
			t.Errorf("the form %q goes to %s, want %s", body, got, want)
		}
	}
}

func BenchmarkFindS3(b *testing.B) {
	r := newTestRouter(b)
	ctx := request("PUT", "/bucket/key", "Authorization", signed("s3"))
	b.ReportAllocs()
	for b.Loop() {
		if s, _ := r.find(ctx); s != nil {
			b.Fatal("not S3")
		}
	}
}
