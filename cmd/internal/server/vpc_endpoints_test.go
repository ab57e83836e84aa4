package server_test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/netfw"
)

// originListener gives all its connections one origin.
type originListener struct {
	net.Listener
	origin netfw.Origin
}

type originConn struct {
	net.Conn
	origin netfw.Origin
}

func (c originConn) Origin() netfw.Origin { return c.origin }

func (l originListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return originConn{c, l.origin}, err
}

// fromGuest returns the target with an address at which a server takes clients for a guest.
func fromGuest(t *testing.T, s *running, target wire.Target, origin netfw.Origin) wire.Target {
	l := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = s.ServeGuests(originListener{l, origin}) }() // ends with the server, which closes l
	target.Endpoint = "http://" + l.Addr().String()
	return target
}

// guestWithEndpoint gives the VPC of the resident's instance an endpoint.
func (r *resident) guestWithEndpoint() netfw.Origin {
	i := r.must(tenant.Query("ec2", "DescribeInstances", ""))
	return netfw.Origin{
		Network: i.Text("vpcId"), Interface: i.Text("networkInterfaceId"),
		Private: netip.MustParseAddr(i.Text("privateIpAddress")),
		Endpoint: r.must(tenant.Query("ec2", "CreateVpcEndpoint", "ServiceName=com.amazonaws.us-east-1.s3&VpcId=%s",
			i.Text("vpcId"))).Text("vpcEndpointId"),
	}
}

func TestEndpointPolicyLimitsEveryWayIntoS3(t *testing.T) {
	c := settings(t.TempDir())
	c.TrustedProxies = []string{"127.0.0.0/8"}
	s := startCloud(t, c)
	r := s.newResident("alice", 1)
	origin := r.guestWithEndpoint()
	guest := fromGuest(t, s.running, r.Target, origin)
	put := func(path, query, body string, headers ...wire.Field) *wire.Request {
		return &wire.Request{Method: "PUT", Path: path, Query: query, Body: []byte(body), Headers: headers}
	}
	get := func(path string, headers ...wire.Field) *wire.Request {
		return &wire.Request{Method: "GET", Host: guest.Host(), Path: path, Headers: headers}
	}
	check := func(what string, send func(*wire.Request) (*wire.Reply, error), q *wire.Request, allowed bool) {
		t.Helper()
		got := testutil.MustGet(send(q))(t)
		if denied := bytes.Contains(got.Body, []byte("AccessDenied")); denied == allowed || allowed &&
			got.Status > 299 {
			t.Errorf("%s returned %d %s, want allowed = %t", what, got.Status, got.Body, allowed)
		}
	}
	check("CreateBucket", guest.Do, put("/data", "", ""), true)
	check("PutBucketPolicy", r.Target.Do, put("/data", "policy", fmt.Sprintf(`{"Statement":{"Effect":"Allow",
		"Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::data/*","Condition":{"Null":{"aws:SourceIp":"true"},
		"StringEquals":{"aws:SourceVpce":%q,"aws:SourceVpc":%q},"IpAddress":{"aws:VpcSourceIp":%q}}}}`,
		origin.Endpoint, origin.Network, origin.Private)), true)
	r.must(tenant.Query("ec2", "ModifyVpcEndpoint", "VpcEndpointId=%s&PolicyDocument=%s", origin.Endpoint,
		url.QueryEscape(`{"Statement":[{"Effect":"Allow","Principal":"*","Action":"*","Resource":"arn:aws:s3:::*/in*"},
		{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*",
		"Condition":{"StringEquals":{"s3:ExistingObjectTag/secret":"yes"}}}]}`)))
	for key, allowed := range map[string]bool{"in": true, "out": false} {
		path := "/data/" + key
		check("a PUT from elsewhere", r.Target.Do, put(path, "", "x"), true)
		check("an anonymous GET from elsewhere", r.Target.Send, get(path), false)
		check("the root's GET", guest.Do, get(path), allowed)
		check("the root's PUT", guest.Do, put(path, "", "x"), allowed)
		check("an anonymous GET", guest.Send, get(path), allowed)
		check("a forwarded GET", guest.Do, get(path, wire.Field{Name: "X-Forwarded-For", Value: "192.0.2.1"}), allowed)
		link := get(path)
		guest.Signer().PresignV4(link, time.Now(), time.Minute)
		check("a presigned GET", guest.Send, link, allowed)
		check("a copy", guest.Do, put("/data/in2", "", "", wire.Field{Name: "x-amz-copy-source", Value: path}), allowed)

		const part = "--b\r\nContent-Disposition: form-data; name="
		form := get("/data", wire.Field{Name: "Content-Type", Value: "multipart/form-data; boundary=b"})
		form.Method, form.Body = "POST", []byte(part+"key\r\n\r\n"+key+"\r\n"+part+"file\r\n\r\nx\r\n--b--\r\n")
		check("a form", guest.Send, form, allowed)

		batch := put("/data", "delete", "<Delete><Object><Key>"+key+"</Key></Object></Delete>")
		sum := md5.Sum(batch.Body)
		batch.Method = "POST"
		batch.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		check("DeleteObjects", guest.Do, batch, allowed)
	}
	check("ListBuckets", guest.Do, get("/"), false)
	check("CreateBucket", guest.Do, put("/other", "", ""), false)
	check("a PUT", r.Target.Do, put("/data/in3", "", "x", wire.Field{Name: "x-amz-tagging", Value: "secret=yes"}), true)
	check("the root's GET of a tagged object", guest.Do, get("/data/in3"), false)

	events := r.must(tenant.JSON("cloudtrail", "CloudTrail_20131101.LookupEvents",
		`{"LookupAttributes":[{"AttributeKey":"EventName","AttributeValue":"CreateBucket"}]}`))
	for _, want := range []string{`vpcEndpointId\":\"` + origin.Endpoint, `IPAddress\":\"` + origin.Private.String()} {
		if !strings.Contains(string(events), want) {
			t.Errorf("the audit has %s, want %s", events, want)
		}
	}

	origin.Public = netip.MustParseAddr("100.65.0.1")
	for status, from := range map[int]wire.Target{403: guest, 200: fromGuest(t, s.running, r.Target, origin)} {
		if got := testutil.MustGet(from.Query("ec2", "Action=DescribeVpcs"))(t); got.Status != status {
			t.Errorf("EC2 returned %d %.200s, want %d", got.Status, got.Body, status)
		}
	}
	r.must(tenant.Query("ec2", "DeleteVpcEndpoints", "VpcEndpointId.1=%s", origin.Endpoint))
	check("a GET through a deleted endpoint", guest.Do, get("/data/in2"), false)
}

func TestComputeOnlyNodeSpeaksOnlyForItsOwnGuests(t *testing.T) {
	first, second := nodeSettings(t, "first", "127.0.7.3"), nodeSettings(t, "second", "127.0.7.4")
	s := startCloud(t, first)
	alice := s.newResident("alice", 1)
	second.Join, second.ComputeOnly = token(t, first), true
	host := startCloud(t, second)
	if cli.Main([]string{"cluster", "cordon", "first", "--data", first.Data[0]}, nil, nil, os.Stdout, os.Stdout) != 0 {
		t.Fatal("the first node cannot be cordoned")
	}
	bob := s.newResident("bob", 1)
	foreign, own := alice.guestWithEndpoint(), bob.guestWithEndpoint()
	mixed := own
	mixed.Endpoint = foreign.Endpoint
	bob.must(tenant.Query("ec2", "ModifyVpcEndpoint", "VpcEndpointId=%s&PolicyDocument=%s", own.Endpoint,
		url.QueryEscape(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}`)))
	for origin, want := range map[netfw.Origin]int{{}: 200, own: 403, foreign: 503, mixed: 503} {
		got := testutil.MustGet(fromGuest(t, host.running, bob.Target, origin).Do(
			&wire.Request{Method: "GET", Path: "/"}))(t)
		if got.Status != want {
			t.Errorf("ListBuckets from %+v returned %d %.200s, want %d", origin, got.Status, got.Body, want)
		}
	}
}
