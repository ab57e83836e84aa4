//go:build system

package clients

import (
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const proxyAddress, clientAddress, otherAddress = "127.0.0.2", "127.0.0.3", "127.0.0.4"

// httpFrom returns a client that connects from an address of this machine.
func httpFrom(t *testing.T, s *harness.Server, address string) *http.Client {
	c := httpClient(t, s)
	c.Transport.(*http.Transport).DialContext =
		(&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}).DialContext
	return c
}

func TestBehindNginxWithTLS(t *testing.T) {
	const account = "123456789012"
	s := harness.Start(t, harness.Options{
		Env:        []string{"AUREOLE_ROOT_ACCOUNT_ID=" + account},
		Standalone: true, Args: []string{"--trusted-proxy", proxyAddress + "/32", "--access-log", "all"},
	})
	proxy := harness.Nginx(t, s, proxyAddress)
	c := goClient(t, proxy, func(o *s3.Options) { o.HTTPClient = httpFrom(t, proxy, clientAddress) })
	ctx, bucket := t.Context(), newBucket(t, c)
	testutil.MustGet(c.DeletePublicAccessBlock(ctx, &s3.DeletePublicAccessBlockInput{Bucket: &bucket}))(t)
	for _, key := range []string{"tls", "denied", "only"} {
		put(t, c, bucket, key, []byte(key))
	}
	statement := func(effect, action, key, condition string) string {
		if condition != "" {
			condition = `,"Condition":{` + condition + `}`
		}
		return fmt.Sprintf(`{"Effect":%q,"Principal":"*","Action":%q,"Resource":"arn:aws:s3:::%s/%s"%s}`,
			effect, action, bucket, key, condition)
	}
	const plain, client = `"Bool":{"aws:SecureTransport":"false"}`,
		`"IpAddress":{"aws:SourceIp":"` + clientAddress + `"}`
	testutil.MustGet(c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: new(
		`{"Statement":[` + strings.Join([]string{
			statement("Allow", "s3:GetObject", "tls", ""), statement("Deny", "s3:GetObject", "tls", plain),
			statement("Allow", "s3:GetObject", "denied", ""), statement("Deny", "s3:GetObject", "denied", client),
			statement("Allow", "s3:GetObject", "only", client), statement("Allow", "s3:PutObject", "form", ""),
		}, ",") + `]}`)}))(t)

	// send makes a request that claims to come from another address by TLS.
	send := func(req *http.Request, to *harness.Server, from, claimed string) (*http.Response, string) {
		t.Helper()
		req.Header.Set("X-Forwarded-For", claimed)
		req.Header.Set("X-Forwarded-Proto", "https")
		resp := testutil.MustGet(httpFrom(t, to, from).Do(req))(t)
		defer resp.Body.Close()
		return resp, string(testutil.MustGet(io.ReadAll(resp.Body))(t))
	}
	for _, tc := range []struct {
		to                 *harness.Server
		from, claimed, key string
		want               int
	}{
		{proxy, clientAddress, otherAddress, "tls", 200}, {s, clientAddress, otherAddress, "tls", 403},
		{proxy, clientAddress, otherAddress, "denied", 403}, {s, clientAddress, otherAddress, "denied", 403},
		{proxy, otherAddress, clientAddress, "denied", 200},
		{proxy, clientAddress, otherAddress, "only", 200},
		{proxy, otherAddress, clientAddress, "only", 403}, {s, otherAddress, clientAddress, "only", 403},
	} {
		req := testutil.MustGet(http.NewRequest("GET", tc.to.Endpoint+"/"+bucket+"/"+tc.key, nil))(t)
		if resp, _ := send(req, tc.to, tc.from, tc.claimed); resp.StatusCode != tc.want {
			t.Errorf("GET %s from %s, which claims to be %s: got %d, want %d", req.URL, tc.from, tc.claimed,
				resp.StatusCode, tc.want)
		}
	}

	key := "parts"
	up := testutil.MustGet(c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key}))(t)
	part := testutil.MustGet(c.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: &bucket, Key: &key, UploadId: up.UploadId, PartNumber: new(int32(1)), Body: strings.NewReader("x"),
	}))(t)
	done := testutil.MustGet(c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: &bucket, Key: &key, UploadId: up.UploadId, MultipartUpload: &types.CompletedMultipartUpload{
			Parts: []types.CompletedPart{{PartNumber: new(int32(1)), ETag: part.ETag}},
		},
	}))(t)
	if want := proxy.Endpoint + "/" + bucket + "/parts"; *done.Location != want {
		t.Errorf("a completed upload has the location %s, want %s", *done.Location, want)
	}
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	testutil.Must(t, form.WriteField("key", "form"))
	testutil.Must(t, form.WriteField("file", "x"))
	testutil.Must(t, form.Close())
	req := testutil.MustGet(http.NewRequest("POST", proxy.Endpoint+"/"+bucket, &body))(t)
	req.Header.Set("Content-Type", form.FormDataContentType())
	resp, _ := send(req, proxy, clientAddress, otherAddress)
	if got, want := resp.Header.Get("Location"), proxy.Endpoint+"/"+bucket+"/form"; got != want {
		t.Errorf("a form got %d with the location %q, want %s", resp.StatusCode, got, want)
	}

	// The services of the Query and the JSON protocol see the same client.
	const user, secret = "AKIAPROXYUSER0000001", "proxy/secret+key0123456789abcdefABCDEF12"
	testutil.MustGet(s.CreateUser(account, "remote", user, secret))(t)
	testutil.MustGet(s.IAM("PutUserPolicy", "UserName", "remote", "PolicyName", "p", "PolicyDocument",
		`{"Statement":{"Effect":"Allow","Action":"*","Resource":"*","Condition":{`+client+
			`,"Bool":{"aws:SecureTransport":"true"}}}}`))(t)
	call := func(to *harness.Server, from, service, target, input string) (int, string) {
		t.Helper()
		req := testutil.MustGet(http.NewRequest("POST", to.Endpoint, strings.NewReader(input)))(t)
		req.Header.Set("X-Amz-Target", target)
		testutil.Must(t, v4.NewSigner().SignHTTP(ctx, aws.Credentials{AccessKeyID: user, SecretAccessKey: secret}, req,
			wire.Hash([]byte(input)), service, s.Region, time.Now()))
		resp, text := send(req, to, from, clientAddress)
		return resp.StatusCode, text
	}
	for _, api := range [][3]string{
		{"iam", "none", "Action=ListUsers&Version=2010-05-08"}, {"kms", "TrentService.ListKeys", "{}"},
	} {
		if status, text := call(proxy, clientAddress, api[0], api[1], api[2]); status != 200 {
			t.Errorf("%s for the allowed client: got %d %s, want 200", api[0], status, text)
		}
		if _, text := call(s, otherAddress, api[0], api[1], api[2]); !strings.Contains(text, "AccessDenied") {
			t.Errorf("%s with forged headers: got %s, want AccessDenied", api[0], text)
		}
	}
	for _, action := range []string{"CreateBucket", "ListUsers", "ListKeys"} {
		testutil.EventuallySucceeds(t, "the client's address in the audit of "+action, func() error {
			_, text := call(proxy, clientAddress, "cloudtrail", "CloudTrail_20131101.LookupEvents",
				`{"LookupAttributes":[{"AttributeKey":"EventName","AttributeValue":"`+action+`"}]}`)
			if !strings.Contains(text, `\"sourceIPAddress\":\"`+clientAddress) {
				return fmt.Errorf("LookupEvents returned %s", text)
			}
			return nil
		})
	}
	if log := s.LogTail(1 << 20); !strings.Contains(log, "remote="+clientAddress) ||
		strings.Contains(log, "remote="+proxyAddress) {
		t.Errorf("the access log must name the client and never the proxy:\n%s", log)
	}
}
