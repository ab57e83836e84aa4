package actions

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// fixture is a server with a user, whose policy the tests change.
type fixture struct {
	t          *testing.T
	server     *harness.Server
	services   []*service
	actions    []action // that the server has
	root, user wire.Signer
	account    string
	samples    map[string]any // values by "service:Action.Member", "service.Member" or "Member"

	conn   net.Conn
	reader *bufio.Reader
	admin  http.Client
}

// connect returns a fixture for a server, without a user.
func connect(t *testing.T, s *harness.Server) *fixture {
	f := &fixture{
		t: t, server: s, services: readServices(t),
		root: wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region},
	}
	f.admin.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(s.Data[0], "admin.sock"))
	}}
	t.Cleanup(func() { f.admin.CloseIdleConnections(); f.disconnect() })
	f.account = f.must(f.root, "sts:GetCallerIdentity", nil).field("Account")
	return f
}

// newFixture returns a fixture with a sample of the actions of large services; the long tier has all.
func newFixture(t *testing.T) *fixture { return newFixtureWith(t, testutil.Size(20, 1)) }

// newFixtureWith returns a fixture that has every nth action of EC2 and IAM, and all actions of the other services.
func newFixtureWith(t *testing.T, nth int) *fixture {
	f := connect(t, harness.Start(t, harness.Options{Args: []string{"--hypervisor", "off", "--audit", "all"}}))
	f.user = f.newUser(f.root, "walker")
	iam := "arn:aws:iam::" + f.account + ":"
	f.must(f.root, "iam:CreateRole", object{"RoleName": "target", "AssumeRolePolicyDocument": trust(f.account)})
	key := f.must(f.root, "kms:CreateKey", nil).field("KeyId")
	blob := f.must(f.root, "kms:Encrypt", object{"KeyId": key, "Plaintext": []byte("x")}).field("CiphertextBlob")
	grant := f.must(f.root, "kms:CreateGrant",
		object{"KeyId": key, "GranteePrincipal": iam + "root", "Operations": []any{"Encrypt"}}).field("GrantId")
	queue := f.must(f.root, "sqs:CreateQueue", object{"QueueName": "sample"}).field("QueueUrl")
	topic := f.must(f.root, "sns:CreateTopic", object{"Name": "sample"}).field("TopicArn")
	queueARN := strings.Replace(topic, ":sns:", ":sqs:", 1)
	subscription := f.must(f.root, "sns:Subscribe",
		object{"TopicArn": topic, "Protocol": "sqs", "Endpoint": queueARN}).field("SubscriptionArn")
	const snapshot = "snap-0123456789abcdef0"
	f.samples = map[string]any{
		"DryRun": false, "ec2.MaxResults": 20, "ec2.ResourceType": "instance", "ec2.InstanceType": "t3.nano",
		"iam.Path": "/", "iam.NewPath": "/", "iam.PathPrefix": "/", "iam.Marker": "YWZ0ZXI6", "iam.VersionId": "v1",
		"iam.PolicyArn": iam + "policy/sample", "iam.PermissionsBoundary": iam + "policy/sample",
		"iam.PolicySourceArn": iam + "user/sample", "iam.Arn": iam + "user/sample",
		"iam.OpenIDConnectProviderArn": iam + "oidc-provider/sample",
		"iam.AuthenticationCode1":      "123456", "iam.AuthenticationCode2": "123456",
		"elasticloadbalancing.StatusCode": "200", "elasticloadbalancing.Protocol": "HTTP",
		"sts.RoleArn": iam + "role/target", "sts.TokenCode": "123456",
		"kms.KeyId": key, "kms.TargetKeyId": key, "kms.DestinationKeyId": key, "kms.SourceKeyId": key,
		"kms.CiphertextBlob": testutil.MustGet(base64.StdEncoding.DecodeString(blob))(t),
		"kms.GrantId":        grant,
		"kms.AliasName":      "alias/sample", "kms.PolicyName": "default", "kms.PendingWindowInDays": 7,
		"kms.GranteePrincipal": iam + "root", "kms.RetiringPrincipal": iam + "root",
		"ebs.SnapshotId": snapshot, "ebs.FirstSnapshotId": snapshot, "ebs.SecondSnapshotId": snapshot,
		"ebs.ParentSnapshotId": snapshot, "rbin.UnlockDelayValue": 7,
		"rbin.ResourceArn":        "arn:aws:rbin:" + f.server.Region + ":" + f.account + ":rule/sample",
		"dlm.ResourceArn":         "arn:aws:dlm:" + f.server.Region + ":" + f.account + ":policy/sample",
		"organizations.AccountId": "111122223333", "organizations.Email": "sample@example.com",
		"sqs.QueueUrl": queue, "sqs.SourceArn": queueARN, "sqs.DestinationArn": queueARN,
		"sqs:CreateQueue.QueueName": "new", // an existing queue ignores the tags

		"sqs.QueueOwnerAWSAccountId": f.account, "sns.TopicArn": topic, "sns.ResourceArn": topic,
		"sns.SubscriptionArn": subscription, "sns:SetTopicAttributes.AttributeName": "DisplayName",
		"sns:SetSubscriptionAttributes.AttributeName": "FilterPolicy",

		"tag.ResourceARNList": "arn:aws:sample:::sample",
		"ssm.Name":            "/aws/service/sample", "ssm.Names": "/aws/service/sample",
		"ssm.Path":                  "/aws/service/sample",
		"secretsmanager.PolicyName": "default",
	}
	for _, s := range f.services {
		for i, name := range slices.Sorted(maps.Keys(s.Operations)) {
			if len(s.built) > 100 && i%nth != 0 {
				continue
			}
			// EC2 also has actions that only read and have no types.
			a := action{s, name}
			if slices.Contains(s.built, name) || s.name == "ec2" && s.Shapes[a.input()] != nil &&
				f.call(f.user, a, nil).code() != "UnsupportedOperation" {
				f.actions = append(f.actions, a)
			}
		}
	}
	if want := max(80, 600/nth); len(f.actions) < want {
		t.Fatalf("found %d actions, want at least %d", len(f.actions), want)
	}
	return f
}

func trust(account string) string {
	return `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:*","Principal":{"AWS":"` + account +
		`"}}}`
}

// newUser creates a user without rights in the account of root.
func (f *fixture) newUser(root wire.Signer, name string) wire.Signer {
	f.must(root, "iam:CreateUser", object{"UserName": name})
	key := f.must(root, "iam:CreateAccessKey", object{"UserName": name})
	return wire.Signer{Access: key.field("AccessKeyId"), Secret: key.field("SecretAccessKey"), Region: root.Region}
}

// setPolicy replaces the policy of the fixture's user.
func (f *fixture) setPolicy(statements ...object) {
	text := testutil.MustGet(json.Marshal(object{"Version": "2012-10-17", "Statement": statements}))(f.t)
	f.must(f.root, "iam:PutUserPolicy", object{"UserName": "walker", "PolicyName": "p", "PolicyDocument": string(text)})
}

func statement(effect string, actions ...string) object {
	return object{"Effect": effect, "Action": actions, "Resource": "*"}
}

// reply is the response to a request.
type reply struct{ *wire.Reply }

func (r reply) id() string {
	return cmp.Or(r.Header.Get("X-Amzn-Requestid"), r.Header.Get("X-Amz-Request-Id"))
}

// field returns the first value with a name in a body in XML or JSON.
func (r reply) field(name string) string {
	for _, around := range [][2]string{{"<" + name + ">", "<"}, {`"` + name + `":"`, `"`}} {
		if _, rest, ok := strings.Cut(string(r.Body), around[0]); ok {
			value, _, _ := strings.Cut(rest, around[1])
			return value
		}
	}
	return ""
}

func (r reply) code() string {
	if r.Status < 400 {
		return ""
	}
	return cmp.Or(r.Header.Get("X-Amzn-Errortype"), r.Header.Get("X-Amzn-Query-Error"), r.field("Code"))
}

func (f *fixture) disconnect() {
	if f.conn != nil {
		f.conn.Close()
		f.conn = nil
	}
}

// send sends a request as it is.
func (f *fixture) send(r *wire.Request) reply {
	f.t.Helper()
	if f.conn == nil {
		f.conn = testutil.MustGet(wire.Target{Endpoint: f.server.Endpoint}.Dial())(f.t)
		f.reader = bufio.NewReader(f.conn)
	}
	_, writeErr := f.conn.Write(append(r.AppendHead(nil), r.Body...)) // the server may refuse a body before its end
	response := testutil.MustGet(wire.ReadReply(f.reader, r.Method))(f.t)
	if response.Closed || writeErr != nil {
		f.disconnect()
	}
	return reply{response}
}

// signingName returns the name that a service has in signatures and in the audit.
func signingName(service string) string {
	return cmp.Or(map[string]string{"cloudwatch": "monitoring", "tag": "tagging"}[service], service)
}

// sign signs a request for a service.
func (f *fixture) sign(who wire.Signer, service string, r *wire.Request) *wire.Request {
	who.Service, r.Host = signingName(service), f.server.Host
	path := r.Path
	r.Path = wire.Escape(path, true) // all services but S3 encode the path once more, which matters for an ARN
	who.SignV4(r, time.Now())
	r.Path = path
	return r
}

func (f *fixture) call(who wire.Signer, a action, in object) reply {
	f.t.Helper()
	return f.send(f.sign(who, a.service.name, a.encode(in, false)))
}

// action returns the action with a name such as "iam:CreateUser".
func (f *fixture) action(name string) action {
	prefix, name, _ := strings.Cut(name, ":")
	return action{f.services[slices.IndexFunc(f.services, func(s *service) bool { return s.name == prefix })], name}
}

// must makes a call that must succeed.
func (f *fixture) must(who wire.Signer, name string, in object) reply {
	f.t.Helper()
	r := f.call(who, f.action(name), in)
	if r.Status >= 300 {
		f.t.Fatalf("%s returned %d %s, want success", name, r.Status, r.Body)
	}
	return r
}

// decision is what policies have decided about a refused request. It is zero if no policy has refused the request.
type decision struct {
	Decision, Action, Resource string
	Context                    map[string][]string
}

func (f *fixture) decisionOf(r reply) (d decision) {
	if r.Status < 400 {
		return d
	}
	response := testutil.MustGet(f.admin.Get("http://localhost/admin/v1/denials/" + r.id()))(f.t)
	defer response.Body.Close()
	testutil.Must(f.t, json.NewDecoder(response.Body).Decode(&d))
	return d
}

// record is the part of an audit record that does not differ between equal calls.
type record struct {
	EventSource, EventName, ErrorCode string
	UserIdentity                      struct{ AccessKeyID string }
	RequestParameters, Resources      json.RawMessage
}

var requestID = regexp.MustCompile(`"requestID":"([^"]+)"`)

// records returns a function that finds the record of a request so far.
func (f *fixture) records() func(id string) record {
	lines := map[string][]byte{}
	for _, file := range testutil.MustGet(filepath.Glob(filepath.Join(f.server.Data[0], "audit/*/*/*.jsonl")))(f.t) {
		for line := range bytes.Lines(testutil.MustGet(os.ReadFile(file))(f.t)) {
			if m := requestID.FindSubmatch(line); m != nil {
				lines[string(m[1])] = line
			}
		}
	}
	return func(id string) (r record) {
		if lines[id] != nil {
			testutil.Must(f.t, json.Unmarshal(lines[id], &r))
		}
		return r
	}
}
