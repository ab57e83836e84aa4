package regions

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// createUser creates a user with a policy of AWS, and returns the user's key.
func (p *pair[S]) createUser(s S, name, policy string) accessKey {
	t, ctx, c := p.t, p.t.Context(), iam.NewFromConfig(p.config(s))
	testutil.MustGet(c.CreateUser(ctx, &iam.CreateUserInput{UserName: &name}))(t)
	testutil.MustGet(c.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{
		UserName: &name, PolicyArn: new("arn:aws:iam::aws:policy/" + policy),
	}))(t)
	k := testutil.MustGet(c.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name}))(t).AccessKey
	return accessKey{*k.AccessKeyId, *k.SecretAccessKey}
}

// awaitListing waits until ListBuckets with a key has an error code, or succeeds if the code is empty.
func (p *pair[S]) awaitListing(s S, k accessKey, code string) {
	p.t.Helper()
	c := s3.NewFromConfig(k.config(s))
	testutil.EventuallySucceeds(p.t, "ListBuckets in "+s.Target().Region, func() error {
		if _, err := c.ListBuckets(p.t.Context(), nil); (err == nil) != (code == "") ||
			err != nil && testutil.ErrorCode(err) != code {
			return fmt.Errorf("got %w, want the code %q", err, code)
		}
		return nil
	})
}

// refuses runs a command of the operator, which must fail with a text.
func (p *pair[S]) refuses(s S, want string, args ...string) {
	p.t.Helper()
	if out, err := s.CLI(args...); err == nil || !strings.Contains(out, want) {
		p.t.Errorf("%s in %s printed %q, want a refusal with %q", args[:2], s.Target().Region, out, want)
	}
}

func operatorOf(s cloudtest.Server) accessKey { return accessKey{s.Target().Access, s.Target().Secret} }

func TestIdentitiesFollowTheirHome(t *testing.T) {
	t.Parallel()
	p, ctx := startPair(t), t.Context()
	for _, s := range []*harness.Server{p.a, p.b} {
		var got []string
		for _, r := range testutil.MustGet(ec2.NewFromConfig(p.config(s)).DescribeRegions(ctx, nil))(t).Regions {
			got = append(got, *r.RegionName, *r.Endpoint)
		}
		if want := []string{"site-a", p.a.Host, "site-b", p.b.Host}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("DescribeRegions in %s = %v, want %v", s.Target().Region, got, want)
		}
	}
	ann := p.createUser(p.a, "ann", "AmazonS3ReadOnlyAccess")
	p.awaitListing(p.b, ann, "")
	_, err := s3.NewFromConfig(ann.config(p.b)).CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("more")})
	if testutil.ErrorCode(err) != "AccessDenied" {
		t.Errorf("CreateBucket by a reader in site-b: %v, want AccessDenied", err)
	}
	follows := func(s *harness.Server, home string) {
		t.Helper()
		_, err := iam.NewFromConfig(p.config(s)).CreateUser(ctx, &iam.CreateUserInput{UserName: new("lost")})
		if !strings.Contains(fmt.Sprint(err), "at the endpoint of "+home) {
			t.Errorf("CreateUser in %s: %v, want a refusal that names %s", s.Target().Region, err, home)
		}
	}
	follows(p.b, "site-a")

	// Each region works alone, also after a restart with another master key.
	p.a.Kill()
	p.cli(p.b, "admin", "master-key", "rotate")
	p.b.Kill()
	testutil.Must(t, p.b.Start())
	p.awaitListing(p.b, ann, "")
	if out := p.cli(p.b, "region", "home", p.account); !strings.Contains(out, "unavailable") {
		t.Errorf("the state of the pair without site-a is %q", out)
	}
	bob := p.createUser(p.b, "bob", "AmazonS3ReadOnlyAccess")
	testutil.MustGet(iam.NewFromConfig(p.config(p.b)).DeleteAccessKey(ctx, &iam.DeleteAccessKeyInput{
		UserName: new("ann"), AccessKeyId: &ann.AccessKey,
	}))(t)

	testutil.Must(t, p.a.Start())
	p.awaitListing(p.a, bob, "")
	p.awaitListing(p.a, ann, "InvalidAccessKeyId")
	follows(p.a, "site-b")
	if out := p.cli(p.a, "region", "status"); !strings.Contains(out, "in sync") {
		t.Errorf("the state of the pair is %q, want the account in sync", out)
	}

	// A planned change of the home loses nothing, not even the change just before it.
	cay := p.createUser(p.b, "cay", "AmazonS3ReadOnlyAccess")
	p.cli(p.a, "region", "home", p.account)
	p.awaitListing(p.b, p.createUser(p.a, "dan", "AmazonS3ReadOnlyAccess"), "")
	p.awaitListing(p.b, cay, "")
}

func TestPairingRefusesWhatWouldLoseOrLeak(t *testing.T) {
	unpairedInVirtualTime(t, testPairingRefusesWhatWouldLoseOrLeak)
}

func testPairingRefusesWhatWouldLoseOrLeak(t *testing.T, p *virtualPair) {
	operator := testutil.MustGet(sts.NewFromConfig(operatorOf(p.a).config(p.a)).GetCallerIdentity(t.Context(), nil))(t)
	p.refuses(p.a, "cannot be shared", "region", "token", "--account", *operator.Account)
	replaced := p.cli(p.a, "region", "token")
	token := p.cli(p.a, "region", "token", "--account", p.account)
	p.refuses(p.a, "Both regions are named site-a", "region", "pair", token)
	p.refuses(p.b, "replaced by a newer token", "region", "pair", replaced)
	p.refuses(p.b, "not a complete token", "region", "pair", token[:len(token)-9])

	other, namesake := p.createAccount(p.b, "acme")
	p.cli(p.a, "admin", "user", "key", "create", "acme", "--account", p.account,
		"--access-key", namesake.AccessKey, "--secret-key", "another-secret")
	p.refuses(p.b, "has the access key "+namesake.AccessKey+" too", "region", "pair", token)
	testutil.MustGet(iam.NewFromConfig(p.config(p.a)).DeleteAccessKey(t.Context(),
		&iam.DeleteAccessKeyInput{AccessKeyId: &namesake.AccessKey}))(t)
	p.cli(p.b, "region", "pair", token)
	p.awaitListing(p.b, p.root, "")
	p.awaitListing(p.b, namesake, "")
	p.refuses(p.a, "site-b does not share", "region", "follow", other)
	p.refuses(p.b, "site-a does not share", "region", "follow", *operator.Account)
	p.refuses(p.b, `"aureole region cut" first`, "region", "recover", p.account)

	p.cli(p.b, "region", "cut")
	var status struct{ Problem string }
	testutil.Must(t, json.Unmarshal([]byte(p.cli(p.a, "region", "status", "--json")), &status))
	if status.Problem == "" {
		t.Error("site-a still reaches site-b after the cut")
	}
	p.cli(p.a, "region", "cut")
	ann := p.createUser(p.b, "ann", "AmazonS3ReadOnlyAccess")
	p.refuses(p.a, "follow --replace", "region", "pair", p.cli(p.b, "region", "token", "--account", p.account))
	token = p.cli(p.b, "region", "token")
	p.cli(p.a, "region", "pair", token)
	p.cli(p.b, "region", "share", p.account)
	p.cli(p.a, "region", "follow", "--replace", p.account)
	p.awaitListing(p.a, ann, "")
	p.cli(p.a, "region", "cut")
	p.refuses(p.a, "unavailable", "region", "pair", token) // a token works once
}
