package eucalyptus

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// denial is the resource of a Deny, with a request that it must stop.
type denial struct{ resource, request string }

const (
	launch       = "ec2 RunInstances DryRun=true MinCount=1 MaxCount=1 ImageId=IMAGE InstanceType=t3.micro KeyName=k"
	createVolume = "ec2 CreateVolume DryRun=true Size=1 AvailabilityZone=us-east-1a"
	createQueue  = "sqs CreateQueue QueueName=q"
	groupByName  = "arn:aws:ec2:::securitygroup/web"
)

func denialsOfEucalyptus() []denial {
	return []denial{
		{"arn:aws:sqs:::*", createQueue},
		{"arn:aws:iam:::user/*", "iam GetUser"},
		{"arn:aws:ec2:::vmtype/t3.micro", launch},
		{"arn:aws:ec2:::securitygroup/*", launch},
		{"arn:aws:ec2:::keypair/k", launch},
		{"arn:aws:ec2:::volume/*", createVolume},
		{"arn:aws:ec2:::availabilityzone/*-1a", createVolume},
		{"arn:aws:ec2:::address/*", "ec2 AllocateAddress DryRun=true"},
		{"arn:aws:ec2::111122223333:snapshot/*", "ec2 DeleteSnapshot SnapshotId=snap-0123456789abcdef0"},
	}
}

func allowAllBut(version, resource string) string {
	return fmt.Sprintf(`{"Version":%q,"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},`+
		`{"Effect":"Deny","Action":"*","Resource":%q}]}`, version, resource)
}

// wantDenied checks that a user is denied a request, but not everything.
func (c client) wantDenied(name string, d denial) {
	c.t.Helper()
	user := c.withKey(c.must("iam", "CreateAccessKey", "UserName="+name))
	words := strings.Fields(strings.Replace(d.request, "IMAGE", user.ec2("DescribeImages").first("imageId"), 1))
	if r := user.call(words[0], words[1], words[2:]...); !strings.Contains(r.body, "explicit deny") {
		c.t.Errorf("%s with a Deny on %s: got %d %.200s, want an explicit deny", d.request, d.resource, r.status, r.body)
	}
}

func TestUploadedDenyOfEucalyptusIsEnforcedOrRefused(t *testing.T) {
	c := start(t)
	upload := func(path, user, version, resource string) response {
		form := url.Values{
			"Action": {"PutUserPolicy"}, "UserName": {user}, "PolicyName": {"p"},
			"PolicyDocument": {allowAllBut(version, resource)},
		}
		r := &wire.Request{Method: "POST", Path: path, Body: []byte(form.Encode())}
		r.Set("Content-Type", "application/x-www-form-urlencoded")
		return c.sendV4("iam", r)
	}
	for i, d := range denialsOfEucalyptus() {
		user := fmt.Sprint("user", i)
		c.must("iam", "CreateUser", "UserName="+user)
		c.has(upload("/", user, "2012-10-17", d.resource), "MalformedPolicyDocument", d.resource)
		c.has(upload("/services/Euare", user, "2011-04-01", d.resource), "PutUserPolicyResponse")
		c.wantDenied(user, d)
	}
	c.has(upload("/services/Euare/", "user0", "2011-04-01", groupByName), "MalformedPolicyDocument", groupByName)
	c.has(upload("/", "user0", "2011-04-01", "*"), "MalformedPolicyDocument", "2011-04-01")
}

func TestMigratedDenyIsEnforcedOrReported(t *testing.T) {
	from, to := start(t, "--region", "eu-west-1"), start(t)
	denials := append(denialsOfEucalyptus(), denial{"arn:aws:sqs:eu-west-1:*:*", createQueue},
		denial{"arn:aws:ec2:::availabilityzone/eu-west-1a", createVolume})
	// The source refuses such ARNs too. So it stores placeholders, which a proxy replaces.
	var placeholders []string
	addUser := func(name, resource string) {
		from.must("iam", "CreateUser", "UserName="+name)
		from.must("iam", "PutUserPolicy", "UserName="+name, "PolicyName=p",
			"PolicyDocument="+allowAllBut("2012-10-17", "arn:aws:s3:::"+name+"-end"))
		placeholders = append(placeholders, url.QueryEscape("arn:aws:s3:::"+name+"-end"), url.QueryEscape(resource))
	}
	for i, d := range denials {
		addUser(fmt.Sprint("user", i), d.resource)
	}
	addUser("untranslated", groupByName)
	proxy := httputil.NewSingleHostReverseProxy(testutil.MustGet(url.Parse(from.Endpoint))(t))
	proxy.ModifyResponse = func(r *http.Response) error {
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		r.Header.Del("Content-Length")
		r.Body = io.NopCloser(strings.NewReader(strings.NewReplacer(placeholders...).Replace(string(body))))
		return err
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Del("Accept-Encoding")
		proxy.ServeHTTP(w, r)
	}))
	defer front.Close()

	cmd := to.Command("migrate", "ec2", front.URL, "--source-region", "eu-west-1", "--operator-account")
	cmd.Env = append(cmd.Env, "EC2_ACCESS_KEY="+from.AccessKey, "EC2_SECRET_KEY="+from.SecretKey)
	out, _ := cmd.CombinedOutput() // the migration is incomplete
	to.has(response{body: string(out)}, groupByName+" cannot be translated")
	to.has(to.must("iam", "ListUserPolicies", "UserName=untranslated"), "aureole-incomplete")
	for i, d := range denials {
		to.wantDenied(fmt.Sprint("user", i), d)
	}
}
