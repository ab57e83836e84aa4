package stacks

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"encoding/xml"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func options() harness.Options { return harness.Options{Args: []string{"--hypervisor", "test"}} }

// account is an account of a server, with the files that templates need.
type account struct {
	*tenant.Client
	t      testing.TB
	id     string
	fault  string // begins the ClientRequestToken; see testdata/faults.go.txt
	values *strings.Replacer
}

// files has an authority's certificate, its key, and a revocation list.
var files = sync.OnceValue(func() map[string]string {
	key, _ := rsa.GenerateKey(rand.Reader, 2048)
	from, until := time.Now().AddDate(0, 0, -7), time.Now().AddDate(0, 0, 7) // valid in real and in virtual time
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: from, NotAfter: until, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}, DNSNames: []string{"a.test"},
	}
	ca.Subject.CommonName = "a.test"
	cert, _ := x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	crl, _ := x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(1), ThisUpdate: from, NextUpdate: until}, ca, key)
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return map[string]string{
		"cert": encode("CERTIFICATE", cert), "crl": encode("X509 CRL", crl),
		"key": encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)),
	}
})

func newAccount(t testing.TB, s cloudtest.Server) *account {
	var keys struct{ AccessKey, SecretKey string }
	out := testutil.MustGet(s.CLI("admin", "account", "create", "a"+strings.ToLower(rand.Text())))(t)
	testutil.Must(t, json.Unmarshal([]byte(out), &keys))
	a := &account{Client: &tenant.Client{Target: s.Target()}, t: t, fault: "none"}
	a.Target.Access, a.Target.Secret = keys.AccessKey, keys.SecretKey
	t.Cleanup(a.Close)
	a.id = a.query("sts", "GetCallerIdentity").Text("Account")
	a.must(tenant.REST("s3", "PUT", "/files"+a.id, nil))
	for _, name := range []string{"cert", "crl"} {
		a.must(tenant.REST("s3", "PUT", "/files"+a.id+"/"+name, []byte(files()[name])))
	}
	images := a.query("ec2", "DescribeImages")
	a.values = strings.NewReplacer("%account%", a.id, "%image%", images.Text("imageId"),
		"%root%", images.Text("rootDeviceName"),
		"%cert%", strconv.Quote(files()["cert"]), "%key%", strconv.Quote(files()["key"]))
	return a
}

func (a *account) must(call tenant.Call) tenant.Body {
	a.t.Helper()
	return testutil.MustGet(a.Do(call))(a.t)
}

func request(service, action string, params ...string) tenant.Call {
	form := url.Values{}
	for p := range slices.Chunk(params, 2) {
		form.Set(p[0], p[1])
	}
	return tenant.Query(service, action, "%s", form.Encode())
}

func (a *account) query(service, action string, params ...string) tenant.Body {
	a.t.Helper()
	return a.must(request(service, action, params...))
}

// item is a resource, an event, a drift or an identifier in a response.
type item struct {
	LogicalID  string `xml:"LogicalResourceId"`
	PhysicalID string `xml:"PhysicalResourceId"`

	ResourceType, ResourceStatus, ResourceStatusReason string
	StackResourceDriftStatus, DriftStatusReason        string

	Differences []struct{ PropertyPath, ExpectedValue, ActualValue string } `xml:"PropertyDifferences>member"`
	Identifiers []string                                                    `xml:"ResourceIdentifiers>member"`
}

// list returns the members of all lists in a response.
func (a *account) list(action string, params ...string) []item {
	var response struct {
		Result struct {
			List struct {
				Items []item `xml:"member"`
			} `xml:",any"`
		} `xml:",any"`
	}
	body := a.query("cloudformation", action, params...)
	testutil.Must(a.t, xml.Unmarshal(body, &response))
	if next := body.Text("NextToken"); next != "" {
		return append(response.Result.List.Items, a.list(action, append(params, "NextToken", next)...)...)
	}
	return response.Result.List.Items
}

// operation returns the call that begins an operation. body may be empty.
func (a *account) operation(action, stack, body string, params ...string) tenant.Call {
	if body != "" {
		params = append(params, "TemplateBody", a.values.Replace(body), "Capabilities.member.1", "CAPABILITY_NAMED_IAM")
	}
	if action != "CreateChangeSet" {
		params = append(params, "ClientRequestToken", a.fault+"-"+rand.Text())
	}
	return request("cloudformation", action, append(params, "StackName", stack)...)
}

// await waits for the end of an operation, which must be one of some statuses.
func (a *account) await(stack string, want ...string) (status string) {
	a.t.Helper()
	err := testutil.Poll(testutil.Timeout, func() error {
		time.Sleep(20 * time.Millisecond) // faster polling only takes CPU time from the operation
		body, err := a.Do(request("cloudformation", "DescribeStacks", "StackName", stack))
		if status = body.Text("StackStatus"); strings.HasSuffix(status, "IN_PROGRESS") {
			return fmt.Errorf("still %s", status)
		}
		return err
	})
	if !slices.Contains(want, status) {
		busy := slices.DeleteFunc(a.list("ListStackResources", "StackName", stack), func(r item) bool {
			return !strings.HasSuffix(r.ResourceStatus, "IN_PROGRESS")
		})
		a.t.Fatalf("the stack is %s, want %s (%v %v):%s", status, want, err, busy, a.failures(stack, "FAILED"))
	}
	return status
}

// failures returns the reasons of the events with a status, also of the nested stacks that have failed.
func (a *account) failures(stack, status string) (text string) {
	embedded := map[string]bool{}
	for _, e := range a.list("DescribeStackEvents", "StackName", stack) {
		if strings.HasSuffix(e.ResourceStatus, status) && !strings.HasSuffix(e.ResourceStatusReason, "cancelled") {
			text += "\n" + e.LogicalID + " " + e.ResourceStatus + " " + e.ResourceStatusReason
			if f := strings.Fields(e.ResourceStatusReason); len(f) > 2 && f[0] == "Embedded" && !embedded[f[2]] {
				embedded[f[2]] = true
				text += a.failures(f[2], status)
			}
		}
	}
	return text
}

func (a *account) create(body, want string, params ...string) (stack string) {
	a.t.Helper()
	stack = a.must(a.operation("CreateStack", "s"+rand.Text()[:6], body, params...)).Text("StackId")
	a.await(stack, want)
	return stack
}

func (a *account) update(stack, body string, want ...string) string {
	a.t.Helper()
	a.must(a.operation("UpdateStack", stack, body))
	return a.await(stack, want...)
}

func (a *account) delete(stack string) {
	a.t.Helper()
	a.must(a.operation("DeleteStack", stack, ""))
	a.await(stack, "DELETE_COMPLETE")
	if failed := a.failures(stack, "DELETE_FAILED"); failed != "" {
		a.t.Errorf("a cleanup has left resources behind:%s", failed)
	}
}

func (a *account) ids(stack string) map[string]string {
	ids := map[string]string{}
	for _, r := range a.list("ListStackResources", "StackName", stack) {
		ids[r.LogicalID] = r.PhysicalID
	}
	return ids
}

func (a *account) drifts(stack string) []item {
	a.query("cloudformation", "DetectStackDrift", "StackName", stack)
	return a.list("DescribeStackResourceDrifts", "StackName", stack)
}

func (a *account) wantInSync(stack string) {
	a.t.Helper()
	for _, d := range a.drifts(stack) {
		if d.StackResourceDriftStatus != "IN_SYNC" {
			a.t.Errorf("got the drift %v, want none", d)
		}
	}
}

// inventory counts the resources that are no part of another, by their own services.
func (a *account) inventory() (counts []string) {
	count := func(call tenant.Call, mark string) {
		body := string(a.must(call))
		n := strings.Count(body, mark)
		if strings.HasSuffix(call.Name, "DescribeSecurityGroups") { // as at AWS, this group outlasts its balancers
			n -= strings.Count(body, "<groupName>default_elb_")
		}
		if n > 0 {
			counts = append(counts, fmt.Sprint(call.Name, "=", n))
		}
	}
	for line := range strings.Lines(string(testutil.MustGet(os.ReadFile("testdata/inventory.txt"))(a.t))) {
		if f := append(strings.Fields(line), ""); strings.Contains(f[1], ".") {
			count(tenant.JSON(f[0], f[1], "{%s}", f[3]), f[2])
		} else if f[1][0] == '/' {
			count(tenant.REST(f[0], "GET", f[1], nil), f[2])
		} else {
			count(tenant.Query(f[0], f[1], "%s", f[3]), f[2])
		}
	}
	for _, kind := range []string{"EBS_SNAPSHOT", "EC2_IMAGE"} {
		count(tenant.REST("rbin", "POST", "/list-rules", fmt.Appendf(nil, `{"ResourceType":%q}`, kind)), "Identifier")
	}
	keys := a.must(tenant.JSON("kms", "TrentService.ListKeys", "{}"))
	for _, id := range regexp.MustCompile(`"KeyId":"[^"]*"`).FindAll(keys, -1) {
		key := a.must(tenant.JSON("kms", "TrentService.DescribeKey", "{%s}", id))
		if key.Text("KeyManager") == "CUSTOMER" && key.Text("KeyState") != "PendingDeletion" {
			counts = append(counts, "key")
		}
	}
	return counts
}

func (a *account) wantInventory(want []string) {
	a.t.Helper()
	testutil.EventuallySucceeds(a.t, "the resources of the account", func() error {
		if got := a.inventory(); !slices.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// resource is a resource in the short form of the package's comment.
type resource struct{ name, kind, options, properties string }

type resources []resource

func parse(text string) (all resources) {
	text = strings.ReplaceAll(text, "%tags%", "Tags: [{Key: a, Value: <x|z>}, <|{Key: b, Value: c}>]")
	for line := range strings.Lines(strings.ReplaceAll(strings.TrimSpace(text), "\n  ", " ")) {
		head, properties, _ := strings.Cut(strings.TrimSpace(line)+" ", ": ")
		f := strings.SplitN(head+" ", " ", 3)
		if !strings.HasPrefix(f[1], "Custom::") {
			f[1] = "AWS::" + f[1]
		}
		all = append(all, resource{f[0], f[1], f[2], properties})
	}
	return all
}

var (
	choice    = regexp.MustCompile(`<[^<>]*>`)
	attribute = regexp.MustCompile(`\$(\w+)\.([\w.]+)`)
	reference = regexp.MustCompile(`\$([\w:]+)`)
)

// chosen returns the value that a choice has in a version. A default is spelled out only in version 2.
func chosen(choice string, version int) string {
	values := strings.Split(choice[1:len(choice)-1], "|")
	if isDefault(choice) {
		values = []string{"", values[0][1:], ""}
	}
	return cmp.Or(values[min(version, len(values))-1], "$AWS::NoValue")
}

func isDefault(choice string) bool { return strings.HasPrefix(choice, "<=") }

// version leaves out the defaults.
func (r resource) version(n int) string {
	text := choice.ReplaceAllStringFunc(r.properties, func(s string) string {
		if isDefault(s) {
			return chosen(s, 1)
		}
		return chosen(s, n)
	})
	return reference.ReplaceAllString(attribute.ReplaceAllString(text, `{"Fn::GetAtt": [$1, $2]}`), `{Ref: "$1"}`)
}

// template returns a version. A capitalized option is a DeletionPolicy.
func (all resources) template(version int) string {
	text := "Resources:\n"
	for _, r := range all {
		policy, after := "Delete", ""
		for option := range strings.FieldsSeq(r.options) {
			if names, ok := strings.CutPrefix(option, "after="); ok {
				after = names
			} else if unicode.IsUpper(rune(option[0])) {
				policy = option
			}
		}
		text += fmt.Sprintf("  %s: {Type: %q, DeletionPolicy: %s, DependsOn: [%s], Properties: {%s}}\n", r.name, r.kind,
			policy, after, r.version(version))
	}
	return text
}

// failing adds a resource that fails after all others.
func (all resources) failing() resources {
	after := "after="
	for _, r := range all {
		after += r.name + ","
	}
	return append(slices.Clip(all), resource{"Failing", "AWS::EC2::VPC", after, "CidrBlock: none"})
}

func readCases(t *testing.T) map[string]resources { return readCasesIn(t, "testdata") }

func readCasesIn(t *testing.T, dir string) map[string]resources {
	cases := map[string]resources{}
	for _, file := range testutil.MustGet(filepath.Glob(dir + "/*.stack"))(t) {
		cases[strings.TrimSuffix(filepath.Base(file), ".stack")] = parse(string(testutil.MustGet(os.ReadFile(file))(t)))
	}
	return cases
}

// inVirtualTime runs a test with its own server, in parallel with other tests.
func inVirtualTime(t *testing.T, test func(*testing.T, *cloudtest.Node)) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) { test(t, c.Start()) })
}

// runScenario runs a subtest with a new account, in virtual time.
func runScenario(t *testing.T, name string, scenario func(*account)) {
	t.Run(name, func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, s *cloudtest.Node) { scenario(newAccount(t, s)) })
	})
}

// together runs scenarios in parallel.
func together(t *testing.T, scenarios map[string]func(*account)) {
	for name, scenario := range scenarios {
		runScenario(t, name, scenario)
	}
}

// eachCase runs a subtest for each file.
func eachCase(t *testing.T, test func(*account, resources)) {
	for name, all := range readCases(t) {
		runScenario(t, name, func(a *account) { a.runCase(test, all) })
	}
}

// runCase checks that a test leaves nothing in the account.
func (a *account) runCase(test func(*account, resources), all resources) {
	before := a.inventory()
	test(a, all)
	a.wantInventory(before)
}
