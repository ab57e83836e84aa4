package awshttp_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// frontEnds are services with made-up actions, one for each protocol.
type frontEnds struct {
	t        *testing.T
	signer   wire.Signer
	services map[string]awshttp.Service
	input    string // of the last event, in JSON
}

func (f *frontEnds) Observe(e *awshttp.Event) {
	f.input = ""
	if e.Input != nil {
		f.input = string(testutil.MustGet(json.Marshal(e.Input.Members()))(f.t))
	}
}

type tag struct{ Key, Value *string }

func (v *tag) DecodeQuery(d *query.Decoder, n *query.Node) {
	v.Key, v.Value = d.String(n, "Key"), d.String(n, "Value")
}

type result struct {
	Name    *string
	Created *time.Time
	Items   []string
}

func (r *result) EncodeXML(w *queryxml.Writer) { w.Str("Name", r.Name) }

type putInput struct {
	ID   string   `json:"-" in:"path=2" check:"required"`
	Size *int     `json:"-" in:"query=size"`
	Keys []string `json:"-" in:"query=key"`
	Sum  string   `json:"-" in:"header=x-amz-Sum"`
	Data []byte   `json:"-" in:"body"`
}

type encryptInput struct {
	Name    *string
	Names   []string
	Context map[string]string
}

func accept[In any](context.Context, *awsjson.Request, *In) (awsjson.None, error) {
	return awsjson.None{}, nil
}

func newFrontEnds(t *testing.T) *frontEnds {
	sealer := testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t)
	identities := testutil.MustGet(
		iam.Open(t.Context(), iam.Config{Store: localtest.Open(t, vfs.NewMem()), Sealer: sealer}))(t)
	t.Cleanup(identities.Close)
	key, root := identities.Root()
	f := &frontEnds{t: t, signer: wire.Signer{Access: key, Secret: root.Secret.Reveal(), Region: "r"}}
	c := awshttp.Config{IAM: identities, Region: "r", Observer: f}
	run := func(_ context.Context, r *queryserver.Request) (queryserver.Result, error) {
		return &result{new("a"), new(time.Unix(5, 0)), []string{}}, r.Decode(func(d *query.Decoder, n *query.Node) {
			d.Bool(n, "Force")
			d.Int(n, "Size")
			query.Objects[tag](d, n, "Tag")
		})
	}
	service := func(s awshttp.Service, err error) awshttp.Service { return testutil.MustGet(s, err)(t) }
	f.services = map[string]awshttp.Service{
		"ec2": service(queryserver.New(c,
			queryserver.Service{Name: "EC2", Dialect: query.EC2, Actions: []string{"Do"}, Run: run})),
		"sts": service(queryserver.New(c, queryserver.Service{Name: "STS", Actions: []string{"Do"}, Run: run})),
		"kms": service(awsjson.New(c, awsjson.API{
			Model:   awsjson.Model{SigningName: "kms", Target: "T", Operations: map[string]awsjson.Operation{"Do": {}}},
			Actions: map[string]awsjson.Action{"Do": awsjson.Do(awsjson.OnAccount, accept[encryptInput])},
		})),
		"ebs": service(awsjson.New(c, awsjson.API{
			Model: awsjson.Model{
				SigningName: "ebs",
				Operations:  map[string]awsjson.Operation{"Do": {Route: "PUT /blocks/*", Data: true}},
			},
			Actions: map[string]awsjson.Action{"Do": awsjson.Do(awsjson.OnAccount, accept[putInput])},
		})),
	}
	return f
}

// unsigned returns a request for the action of a service. text is the query for ebs, and otherwise the body.
func unsigned(service, text string) *wire.Request {
	r := &wire.Request{Method: "POST", Host: "cloud.example:8773", Path: "/", Body: []byte(text)}
	switch service {
	case "kms":
		r.Set("X-Amz-Target", "T.Do")
	case "ebs":
		r.Method, r.Path, r.Query, r.Body = "PUT", "/blocks/b", text, []byte("data")
	default:
		r.Body = []byte("Action=Do&" + text)
	}
	return r
}

func (f *frontEnds) sign(scope string, r *wire.Request) *wire.Request {
	signer := f.signer
	signer.Service = scope
	signer.SignV4(r, time.Now())
	return r
}

// send passes a request to a service, whatever a router would do.
func (f *frontEnds) send(service string, r *wire.Request) (status int, body string) {
	var fctx fasthttp.RequestCtx
	fctx.Init(new(fasthttp.Request), &net.TCPAddr{}, nil)
	testutil.Must(f.t, fctx.Request.Header.Read(bufio.NewReader(bytes.NewReader(r.AppendHead(nil)))))
	f.services[service].Handle(&fctx, r.Body, false)
	return fctx.Response.StatusCode(), string(fctx.Response.Body())
}

func TestServiceTakesOnlyItsOwnSignatures(t *testing.T) {
	f := newFrontEnds(t)
	for service := range f.services {
		for _, scope := range []string{"ec2", "sts", "kms", "ebs", "s3", "sqs", "cloud"} {
			// boto 2 signs for the first label of the host name
			want := scope == service || scope == "cloud" && (service == "ec2" || service == "sts")
			status, body := f.send(service, f.sign(scope, unsigned(service, "")))
			if (status == 200) != want || !want && !strings.Contains(body, "scoped to correct service") {
				t.Errorf("%s with a signature for %s returned %d %s, want success = %v", service, scope, status, body,
					want)
			}
		}
	}
	r := unsigned("ec2", "")
	r.Host = "s3.example"
	if status, _ := f.send("ec2", f.sign("s3", r)); status == 200 {
		t.Error("EC2 at a host named s3 took a signature for S3, want a refusal")
	}
}

func TestParametersMustBeSigned(t *testing.T) {
	f := newFrontEnds(t)
	for service, text := range map[string]string{"ec2": "Size=1", "sts": "Size=1", "kms": `{"Name":"a"}`, "ebs": ""} {
		header, link, signer := unsigned(service, text), unsigned(service, text), f.signer
		header.SHA256, signer.Service = wire.UnsignedPayload, service
		signer.PresignV4(link, time.Now(), time.Minute)
		for _, r := range []*wire.Request{f.sign(service, header), link} {
			if status, body := f.send(service, r); (status == 200) != (service == "ebs") {
				t.Errorf("%s with an unsigned body returned %d %s, want success only for data", service, status, body)
			}
		}
	}
	r := f.sign("ebs", unsigned("ebs", ""))
	r.Set("x-amz-Sum", "forged")
	if _, body := f.send("ebs", r); !strings.Contains(body, "signed header") {
		t.Errorf("an unsigned header with a parameter returned %s, want a refusal", body)
	}
}

func TestObserversGetTheDecodedInput(t *testing.T) {
	f := newFrontEnds(t)
	for _, tc := range []struct{ service, text, want string }{
		{"ec2", "Tag.9.Key=b&Tag.7.Key=a&Tag.7.Value=&Tag.7.Key=&Force=TRUE&Size=%2B01&Size=&X-Amz-Pad=x",
			`{"Force":"true","Size":"1","Tag":[{"Key":"a","Value":""},{"Key":"b"}]}`},
		{"sts", "Tag.member.3.Key=a&Tag.member.3.Key=a", `{"Tag":[{"Key":"a"}]}`},
		{"kms", `{"Name":"decoy","name":"a","Context":{"k":""}} `, `{"Context":{"k":""},"Name":"a","Names":null}`},
		{"ebs", "size=&size=0&size=0&key=a&key=b&pad=x", `{"ID":"b","Keys":["a","b"],"Size":0,"Sum":null}`},
	} {
		status, body := f.send(tc.service, f.sign(tc.service, unsigned(tc.service, tc.text)))
		if status != 200 || f.input != tc.want {
			t.Errorf("%s %s returned %d %s with the input %s, want %s", tc.service, tc.text, status, body, f.input,
				tc.want)
		}
	}
}

func TestAmbiguousOrOversizedValuesAreRefused(t *testing.T) {
	f, long := newFrontEnds(t), strings.Repeat("x", query.MaxText+1)
	var tags strings.Builder
	for i := range query.MaxList + 1 {
		fmt.Fprintf(&tags, "Tag.%d.Key=a&", i)
	}
	for _, tc := range []struct{ service, text, want string }{
		{"ec2", "Tag.1.Key=" + long, "Tag.1.Key is too long"},
		{"ec2", tags.String(), "Tag has 1001 values"},
		{"ec2", "Version=1&Version=2", "two versions"},
		{"kms", `{"Name":"` + long + `"}`, "'name'"},
		{"kms", `{"Names":["` + long + `"]}`, "'names.1.member'"},
		{"kms", `{"Names":[` + strings.Repeat(`"",`, query.MaxList) + `""]}`, "'names'"},
		{"kms", `{"Context":{"a":"` + long[:5000] + `","b":"` + long[:5000] + `"}}`, "'context'"},
		{"kms", `{"Name":"a"}{"Name":"b"}`, "SerializationException"},
		{"kms", `{"Name":1}`, "wrong type"},
		{"kms", `{"Colour":1}`, "does not support the parameter"},
		{"kms", `{"Colour":1,"Taste":{}}`, "parameters Colour, Taste."},
		{"ebs", "size=1&size=2", "only one value"},
		{"ebs", "size=one", "a value of its type"},
		{"ebs", "size=2147483648", "less than or equal to 2147483647"},
	} {
		status, body := f.send(tc.service, f.sign(tc.service, unsigned(tc.service, tc.text)))
		if status != 400 || !strings.Contains(body, tc.want) {
			t.Errorf("%s %.60s returned %d %.300s, want 400 with %q", tc.service, tc.text, status, body, tc.want)
		}
	}
}

func TestDialectAWSRespondsInJSONOnRequest(t *testing.T) {
	f := newFrontEnds(t)
	for _, tc := range []struct{ service, text, want string }{
		{"sts", "", `{"DoResponse":{"DoResult":{"Created":5,"Items":[],"Name":"a"},"ResponseMetadata":{"RequestId":"`},
		{"sts", "Colour=red", `{"Error":{"Code":"InvalidInput",`},
		{"ec2", "", "<?xml"},
	} {
		r := unsigned(tc.service, tc.text)
		r.Set("Accept", "application/json")
		if _, body := f.send(tc.service, f.sign(tc.service, r)); !strings.HasPrefix(body, tc.want) {
			t.Errorf("%s %s returned %s, want %s", tc.service, tc.text, body, tc.want)
		}
	}
}
