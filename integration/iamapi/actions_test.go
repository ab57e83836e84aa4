package iamapi

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestEveryIAMAction calls every action of IAM. Before each successful call, it makes the same call without permission,
// from another account, for resources that do not exist, and page by page.
func TestEveryIAMAction(t *testing.T) {
	c := newScript(t)
	c.makeCertificates()
	c.vars["long"] = strings.Repeat("x", 10240)
	c.run("root CreateUser UserName=nobody\nroot CreateAccessKey UserName=nobody => as nobody")
	names := regexp.MustCompile(
		`^(User|Group|Role|InstanceProfile|ServerCertificate|OpenIDConnectProvider)(Name|Arn)=|^(Policy|PolicySource|)Arn=\$arn`)
	c.before = func(action string, members []string) {
		call := action + " " + strings.Join(members, " ")
		c.run("nobody " + call + " => !AccessDenied because no identity-based policy allows the iam:" + action +
			" action")
		for i, m := range members {
			n := names.FindStringSubmatch(m)
			if n == nil || action == "Create"+n[1] || action == "Upload"+n[1] {
				continue
			}
			c.run("root " + strings.Replace(call, m, m+"-absent", 1) + " => !NoSuchEntity")
			if i == 0 {
				c.run("other " + call + " => " +
					map[bool]string{true: "!NoSuchEntity", false: "!AccessDenied"}[n[2] == "Name"])
			}
		}
		if _, paged := reflect.ValueOf(new(iam.Client)).MethodByName(action).Type().In(1).Elem().
			FieldByName("MaxItems"); paged {
			c.checkPages(action, members)
		}
	}
	c.runFile("actions.txt")
	called := string(testutil.MustGet(os.ReadFile("testdata/actions.txt"))(t))
	for line := range strings.Lines(string(testutil.MustGet(os.ReadFile("../../awsapi/iam/model/actions.txt"))(t))) {
		if line[0] != '#' && !regexp.MustCompile(`(?m)^\w+ `+strings.TrimSpace(line)+`\b`).MatchString(called) {
			t.Errorf("testdata/actions.txt does not call %s", line)
		}
	}
}

func (c *script) makeCertificates() {
	t := c.t
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	for _, n := range []string{"1", "2"} {
		key := testutil.MustGet(rsa.GenerateKey(rand.Reader, 2048))(t)
		cert := &x509.Certificate{NotAfter: time.Date(2099, 1, 2, 0, 0, 0, 0, time.UTC)}
		c.vars["cert"+n] = text("CERTIFICATE",
			testutil.MustGet(x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key))(t))
		c.vars["trimmed"+n] = strings.TrimSpace(c.vars["cert"+n])
		c.vars["private"+n] = text("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key))
		c.vars["public"+n] = text("PUBLIC KEY", testutil.MustGet(x509.MarshalPKIXPublicKey(key.Public()))(t))
		c.vars["thumb"+n] = strings.Repeat(n, 40)
	}
}

// TestAdminCommands mixes the operator's commands with API calls.
func TestAdminCommands(t *testing.T) {
	newScript(t).runFile("admin.txt")
}

// checkPages compares a whole list with its pages of one member each.
func (c *script) checkPages(action string, members []string) {
	content := func(lines []string) []string {
		lines = slices.DeleteFunc(lines, regexp.MustCompile(`^\.(Marker|IsTruncated|JobCompletionDate)=`).MatchString)
		slices.Sort(lines)
		return slices.Compact(lines)
	}
	whole, _ := c.call("root", action, slices.Concat(members, []string{"MaxItems=1000"})) // the script reports an error
	var paged, marker []string
	for range 200 {
		page, _ := c.call("root", action, slices.Concat(members, marker, []string{"MaxItems=1"}))
		paged = append(paged, page...)
		next, more := member(page, "Marker=*")
		marker = []string{"Marker=" + next}
		if !more {
			break
		}
	}
	if whole, paged = content(whole), content(paged); !slices.Equal(whole, paged) {
		c.t.Errorf("%s by pages: got %q, want %q", action, paged, whole)
	}
}

func TestRoleSessionsAreAuthorizedAndRevoked(t *testing.T) {
	c := newScript(t)
	var tags []string
	for range 50 {
		tags = append(tags, rand.Text()+":"+rand.Text()+rand.Text()+rand.Text()+rand.Text())
	}
	c.vars["many"] = strings.Join(tags, "|")
	c.runFile("sessions.txt")

	// Sessions survive a restart of the server, and can be revoked by their time of issue.
	c.run("alice sts.AssumeRole RoleArn=$role RoleSessionName=old => as old")
	c.server.Kill()
	c.vars["now"] = time.Now().UTC().Format(time.RFC3339Nano)
	testutil.Must(t, c.server.Start())
	http.DefaultClient.CloseIdleConnections()
	c.run(`old s3.ListBuckets
root PutRolePolicy RoleName=worker PolicyName=revoke PolicyDocument=Deny(*;*;DateLessThan,aws:TokenIssueTime,$now)
old s3.ListBuckets => !AccessDenied with an explicit deny in an identity-based policy
alice sts.AssumeRole RoleArn=$role RoleSessionName=new => as new
new s3.ListBuckets`)

	// Every service refuses a token that is changed, truncated, extended or taken from another session.
	token := c.vars["new_token"]
	for _, c.vars["new_token"] = range []string{
		token[:60] + "AAAAAAAA" + token[68:], token[:len(token)-4], token[:8], token + "AAAA", c.vars["old_token"],
	} {
		c.run(`new s3.ListBuckets => !InvalidToken
new ec2.DescribeVpcs => !AuthFailure
new ListUsers => !InvalidClientTokenId
new sts.GetCallerIdentity => !InvalidClientTokenId`)
	}
	c.vars["new_token"], c.vars["new_secret"] = token, c.vars["old_secret"]
	c.run("new sts.GetCallerIdentity => !SignatureDoesNotMatch")
}

func TestAttacksAreDenied(t *testing.T) { newScript(t).runFile("attacks.txt") }

func TestWhyCommandExplainsDenials(t *testing.T) { newScript(t).runFile("why.txt") }

// TestDataDirectoryOfSchema1IsServed serves a data directory whose IAM records have schema 1.
func TestDataDirectoryOfSchema1IsServed(t *testing.T) {
	c := newScript(t)
	c.server.Kill()
	dir := t.TempDir()
	if out, err := exec.Command("tar", "xzf", "testdata/schema1.tar.gz", "--no-same-owner", "-C",
		dir).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	c.server.SetData(filepath.Join(dir, "data"))
	testutil.Must(t, c.server.Start())
	http.DefaultClient.CloseIdleConnections()
	for _, name := range []string{"owner", "alice", "Alice"} {
		c.vars[name+"_key"], c.vars[name+"_secret"] = "key-of-"+name, "secret-of-"+name
	}
	c.vars["arn"] = "arn:aws:iam::111111111111"
	c.runFile("schema1.txt")
}

// TestPolicyChangesApplyOnEveryNode uses a session from one node of a cluster at all three nodes. Whichever node
// receives a policy change, the change applies to the next request at every node.
func TestPolicyChangesApplyOnEveryNode(t *testing.T) {
	env := []string{"AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0", "AUREOLE_ELECTION_TIMEOUT=5s"}
	first := newScript(t, env...)
	members := []script{*first, *first, *first}
	for i := range 2 {
		members[i+1].server = harness.Start(t, harness.Options{
			Args: []string{"--hypervisor", "off"},
			Env:  append(env, "AUREOLE_JOIN="+testutil.MustGet(first.server.Token())(t)),
		})
	}
	testutil.MustGet(first.server.ClusterWhen(3*time.Minute, harness.Cluster.Settled))(t)
	first.run(`root CreateUser UserName=ann
root CreateAccessKey UserName=ann => as ann
ann sts.GetSessionToken => as session
root CreatePolicy PolicyName=p PolicyDocument=Deny(s3:*;*) => p <- Arn
root CreatePolicyVersion PolicyArn=$p PolicyDocument=Allow(s3:*;*)
root AttachUserPolicy UserName=ann PolicyArn=$p`)
	steps := []struct{ change, outcome string }{
		{"SetDefaultPolicyVersion PolicyArn=$p VersionId=v2", ""},
		{"PutUserPolicy UserName=ann PolicyName=p PolicyDocument=Deny(s3:*;*)", " => !AccessDenied"},
		{"DeleteUserPolicy UserName=ann PolicyName=p", ""},
		{"SetDefaultPolicyVersion PolicyArn=$p VersionId=v1", " => !AccessDenied"},
	}
	for i := range 24 {
		members[i%3].run("root " + steps[i%4].change)
		for next := range 3 {
			members[(i+1+next)%3].run("session s3.ListBuckets" + steps[i%4].outcome)
		}
	}

	// So does a policy that the operator adds.
	first.writePolicy("allow", "Allow(ec2:*;*)")
	members[1].run("admin policy put Added $allow")
	members[2].run("root AttachUserPolicy UserName=ann PolicyArn=$aws/Added")
	first.run("session ec2.DescribeVpcs")
}

func TestProvidersWithoutTLSNeedTheirOwnSetting(t *testing.T) {
	const create = "root CreateOpenIDConnectProvider Url=http://id.example => "
	newScript(t, "AUREOLE_S3_DIALECT=ceph").run(create + "!ValidationError must begin with https://")
	newScript(t, "AUREOLE_OIDC_PLAIN_HTTP=true").run(create + "OpenIDConnectProviderArn=*/id.example")
}
