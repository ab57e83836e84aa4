package stacks

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// limitMemory kills the server, and fails the test, as soon as its memory has grown by more than an account's budget.
func limitMemory(t *testing.T, s *harness.Server) (stop func()) {
	const budget = 384 << 20
	before := testutil.MustGet(s.Usage())(t).RSS
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			last := ctx.Err() != nil
			now, err := s.Usage()
			if err != nil || now.PeakRSS-before > budget {
				t.Errorf("the server has grown by %d MiB, want at most %d (%v)",
					(now.PeakRSS-before)>>20, budget>>20, err)
				s.Kill()
				return
			}
			if last {
				t.Logf("the server has grown by %d MiB", (now.PeakRSS-before)>>20)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	return func() { cancel(); watching.Wait() }
}

func TestSmallTemplatesCannotExpandBeyondTheMemoryBudget(t *testing.T) {
	s := harness.Start(t, options())
	a, other := newAccount(t, s), newAccount(t, s)
	a.createSecret("s", strings.Repeat("\x01", 65536))
	topic := a.query("sns", "CreateTopic", "Name", "t").Text("TopicArn")
	defer limitMemory(t, s)()
	for _, c := range []struct {
		kind               string
		copies, references int
		reason             string
	}{
		{"Custom::Thing, Properties: {ServiceTimeout: 1, ServiceToken: '" + topic + "', Text", 16, 60, "did not receive"},
		{"'AWS::SNS::Topic', Properties: {DisplayName", 16, 60, "The values of dynamic references may have"},
		{"'AWS::CDK::Metadata', Properties: {Analytics", 100, 1, "The values of dynamic references may have"},
	} {
		body := fmt.Sprintf("Resources:\n  R: &r {Type: %s: '%s'}}\n", c.kind,
			strings.Repeat("{{resolve:secretsmanager:s}}", c.references))
		for n := range c.copies - 1 {
			body += fmt.Sprintf("  R%d: *r\n", n)
		}
		var stacks []string
		for range 4 {
			create := a.operation("CreateStack", "s"+rand.Text(), body, "DisableRollback", "true")
			stacks = append(stacks, a.must(create).Text("StackId"))
		}
		other.create(short("Q SQS::Queue:"), "CREATE_COMPLETE")
		for _, stack := range stacks {
			a.await(stack, "CREATE_FAILED")
			a.wantEvents(stack, c.reason)
		}
	}
}

func TestUnreadResponsesStayWithinTheMemoryBudget(t *testing.T) {
	s := harness.Start(t, options())
	a, other := newAccount(t, s), newAccount(t, s)
	a.query("iam", "CreateUser", "UserName", "u")
	a.query("iam", "AttachUserPolicy", "UserName", "u", "PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess")
	user := a.as(a.query("iam", "CreateAccessKey", "UserName", "u"))
	for owner, messages := range map[*account]int{a: 10, other: 1} {
		owner.must(tenant.JSON("sqs", "AmazonSQS.CreateQueue", `{"QueueName":"q"}`))
		for range messages {
			owner.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":"q","MessageBody":%q}`,
				strings.Repeat("<", 1<<20)))
		}
	}
	receive := func() tenant.Call {
		return tenant.JSON("sqs", "AmazonSQS.ReceiveMessage",
			`{"QueueUrl":"q","MaxNumberOfMessages":10,"VisibilityTimeout":0}`)
	}
	defer limitMemory(t, s)()
	var unread []net.Conn
	for _, caller := range slices.Repeat([]*account{a, user}, 32) {
		target, r := caller.Target, receive().Request
		target.Service, r.Host = "sqs", target.Host()
		target.Signer().SignV4(&r, time.Now())
		conn := testutil.MustGet(target.Dial())(t)
		defer conn.Close()
		testutil.MustGet(conn.Write(append(r.AppendHead(nil), r.Body...)))(t)
		unread = append(unread, conn)
	}
	for range 10 {
		if body := other.must(receive()); len(body) < 1<<20 {
			t.Fatalf("another account has received %s, want its message", body)
		}
	}
	var reading sync.WaitGroup
	for _, conn := range unread { // the limit delays responses, and loses none
		reading.Go(func() {
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || response.StatusCode != http.StatusOK || response.ContentLength < 1<<20 {
				t.Errorf("a delayed response is %v, %v; want a message", response, err)
			}
			conn.Close()
		})
	}
	reading.Wait()
}

func TestStackIsDelayedByTheRateLimitAndReadsASecretOnce(t *testing.T) {
	inVirtualTime(t, testStackIsDelayedByTheRateLimitAndReadsASecretOnce)
}

func testStackIsDelayedByTheRateLimitAndReadsASecretOnce(t *testing.T, s *cloudtest.Node) {
	a, other := newAccount(t, s), newAccount(t, s)
	a.createSecret("s", "x")
	stack := a.begin("s", short(`H CloudFormation::WaitConditionHandle:
W CloudFormation::WaitCondition: Handle: $H, Timeout: 3600
P SSM::Parameter after=W: Type: String, Value: "`+strings.Repeat("{{resolve:secretsmanager:s}}", 60)+`"`))
	handle := a.awaitID(stack, "H")
	wantReads := func(want float64) {
		t.Helper()
		got := 0.0
		for name, value := range testutil.MustGet(s.Metrics())(t) {
			if strings.HasPrefix(name, "aureole_secretsmanager_requests_total") {
				got += value
			}
		}
		if got-1 != want { // CreateSecret is one request
			t.Errorf("the secret was read %v times, want %v", got-1, want)
		}
	}
	testutil.MustGet(s.CLI("admin", "quota", "set", "--account", a.id, "call-rate=0"))(t)
	other.create(short("Q SQS::Queue:"), "CREATE_COMPLETE") // a running round ends meanwhile
	a.put(handle, `{"Status":"SUCCESS","UniqueId":"a"}`, 200)
	other.create(short("W CloudFormation::WaitCondition: Timeout: 1"), "ROLLBACK_COMPLETE")
	wantReads(0)
	testutil.MustGet(s.CLI("admin", "quota", "set", "--account", a.id, "call-rate=100000"))(t)
	a.await(stack, "CREATE_COMPLETE")
	wantReads(1)
}

func TestBucketNotificationIsDelayedByTheRateLimit(t *testing.T) {
	inVirtualTime(t, testBucketNotificationIsDelayedByTheRateLimit)
}

func testBucketNotificationIsDelayedByTheRateLimit(t *testing.T, s *cloudtest.Node) {
	a, other := newAccount(t, s), newAccount(t, s)
	other.create(short(`Q SQS::Queue: QueueName: q
P SQS::QueuePolicy: Queues: [$Q],
  PolicyDocument: {Statement: [{Effect: Allow, Principal: "*", Action: "sqs:*", Resource: "*"}]}`), "CREATE_COMPLETE")
	a.create(short(fmt.Sprintf(`B S3::Bucket: BucketName: events,
  NotificationConfiguration: {QueueConfigurations: [{Event: "s3:ObjectCreated:*", Queue: "arn:aws:sqs:us-east-1:%s:q"}]}
P S3::BucketPolicy: Bucket: $B, PolicyDocument: {Statement: [{Effect: Allow, Principal: {AWS: %[1]q},
  Action: "s3:PutObject", Resource: "arn:aws:s3:::events/*"}]}`, other.id)), "CREATE_COMPLETE")
	notified := func() bool {
		return bytes.Contains(other.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage",
			`{"QueueUrl":"q","MaxNumberOfMessages":10,"WaitTimeSeconds":1}`)), []byte("ObjectCreated"))
	}
	notified() // takes the test event
	testutil.MustGet(s.CLI("admin", "quota", "set", "--account", a.id, "call-rate=0"))(t)
	other.must(tenant.REST("s3", "PUT", "/events/k", nil))
	if notified() {
		t.Fatal("a notification was sent with call-rate=0")
	}
	testutil.MustGet(s.CLI("admin", "quota", "set", "--account", a.id, "call-rate=1"))(t)
	testutil.Eventually(t, "the notification", notified)
}

func TestDeliveriesToASlowEndpointStayWithinTheMemoryBudget(t *testing.T) {
	const subscriptions = 16
	var active, started atomic.Int64
	release := make(chan struct{})
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Sns-Message-Type") == "Notification" {
			started.Add(1)
			<-release
			return
		}
		var m struct{ SubscribeURL string }
		_ = json.NewDecoder(r.Body).Decode(&m) // Get then fails
		if response, err := http.Get(m.SubscribeURL); err == nil {
			response.Body.Close()
			active.Add(1)
		}
	}))
	defer endpoint.Close()
	unblock := sync.OnceFunc(func() { close(release) })
	defer unblock()
	a := newAccount(t, harness.Start(t, harness.Options{
		Args: append(options().Args, "--egress-addresses", "127.0.0.1/32"),
	}))
	topic := a.query("sns", "CreateTopic", "Name", "t",
		"Attributes.entry.1.key", "MaximumMessageSize", "Attributes.entry.1.value", "1048576").Text("TopicArn")
	for n := range subscriptions {
		a.query("sns", "Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", fmt.Sprint(endpoint.URL, "/", n))
	}
	testutil.Eventually(t, "the confirmations", func() bool { return active.Load() == subscriptions })
	a.query("sns", "Publish", "TopicArn", topic, "Message", strings.Repeat("x", 1<<20))
	testutil.Eventually(t, "most deliveries", func() bool { return started.Load() >= subscriptions*3/4 })
	a.create(short("W CloudFormation::WaitCondition: Timeout: 1"), "ROLLBACK_COMPLETE") // a stack still runs
	if got := started.Load(); got >= subscriptions {
		t.Errorf("%d deliveries of 1 MiB run at once, want some to wait for memory", got)
	}
	unblock()
	testutil.Eventually(t, "all deliveries", func() bool { return started.Load() >= subscriptions })
}

// backdoor creates a user once its handle gets an unsigned request.
const backdoor = `H CloudFormation::WaitConditionHandle:
W CloudFormation::WaitCondition: Handle: $H, Timeout: 3600
U IAM::User after=W:`

func TestOnlyARotationAfterACompromiseSuspendsStacks(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, options())
	a := newAccount(t, s)
	stacks, handles := map[string]string{}, map[string]string{}
	for _, name := range []string{"routine", "honest", "planted"} {
		stacks[name] = a.begin(name, short(backdoor))
		handles[name] = a.awaitID(stacks[name], "H")
	}
	signal := func(name string) { a.put(handles[name], `{"Status":"SUCCESS","UniqueId":"a"}`, 200) }
	wantUsers := func(want int) {
		t.Helper()
		if got := strings.Count(string(a.query("iam", "ListUsers")), "<UserName>"); got != want {
			t.Errorf("the account has %d users, want %d", got, want)
		}
	}
	testutil.MustGet(s.CLI("admin", "master-key", "rotate"))(t)
	signal("routine")
	a.await(stacks["routine"], "CREATE_COMPLETE")

	testutil.MustGet(s.CLI("admin", "master-key", "rotate", "--compromised"))(t)
	signal("honest")
	signal("planted")
	s.Kill()
	testutil.Must(t, s.Start())
	a.Close()
	a.create(short("W CloudFormation::WaitCondition: Timeout: 1"), "ROLLBACK_COMPLETE") // new work runs
	wantUsers(1)
	status, _ := s.Command("status").CombinedOutput()
	a.wantIn(string(status), "account "+a.id+" is suspended")

	a.delete(stacks["planted"])
	honest := a.must(tenant.REST("aureole", "GET", "/admin/v1/recovery/own", nil)).Text("resource")
	release := tenant.REST("aureole", "POST", "/admin/v1/recovery/own/release",
		fmt.Appendf(nil, `{"resources":[%q]}`, honest))
	user := a.ids(stacks["routine"])["U"]
	a.query("iam", "PutUserPolicy", "UserName", user, "PolicyName", "p",
		"PolicyDocument", `{"Statement":{"Effect":"Allow","Action":["*","aureole:*"],"Resource":"*"}}`)
	admin := a.as(a.query("iam", "CreateAccessKey", "UserName", user))
	admin.wantRefused(release, "root user")
	admin.wantRefused(a.operation("CancelUpdateStack", stacks["honest"], ""), "root user")
	newAccount(t, s).wantRefused(release, "is not suspended")
	a.must(release)
	a.await(stacks["honest"], "CREATE_COMPLETE")
	wantUsers(2)
}

func TestUnreadListingsAreLimitedByAccount(t *testing.T) {
	t.Parallel()
	a := newAccount(t, harness.Start(t, options()))
	a.must(tenant.REST("s3", "PUT", "/quotes", nil))
	for n := range 1000 { // a listing of 6 MB
		a.must(tenant.REST("s3", "PUT", fmt.Sprint("/quotes/", strings.Repeat("%22", 1020), n), nil))
	}
	target := a.Target
	target.Service = "s3"
	for range 20 {
		r := tenant.REST("s3", "GET", "/quotes", nil).Request
		r.Host = target.Host()
		target.Signer().SignV4(&r, time.Now())
		conn := testutil.MustGet(target.Dial())(t)
		defer conn.Close()
		testutil.MustGet(conn.Write(bytes.Repeat(r.AppendHead(nil), 8)))(t) // more than the sockets can buffer
		if testutil.MustGet(http.ReadResponse(bufio.NewReader(conn), nil))(t).StatusCode == 503 {
			a.must(tenant.REST("s3", "GET", "/quotes?max-keys=10", nil))
			return
		}
	}
	t.Error("the server holds 20 unread listings, want SlowDown")
}
