package server_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

func TestOwnBucketsShowOnlyWhatListingsWould(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	root, other := s.operator(), s.newResident("tenant", 1)
	user := s.newUser(root, "user")
	for _, name := range []string{"denied", "hidden", "plain", "top", "versioned"} {
		root.must(tenant.REST("s3", "PUT", "/"+name, nil))
		root.must(tenant.REST("s3", "PUT", "/"+name+"/a/b", []byte("12345")))
	}
	root.must(tenant.REST("s3", "PUT", "/versioned?versioning",
		[]byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")))
	root.must(tenant.REST("s3", "PUT", "/denied?policy", []byte(
		`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::denied"}}`)))
	expect := func(r *resident, query, want string) {
		t.Helper()
		got := strings.TrimSpace(string(r.must(adminCall("GET", "buckets"+query, ""))))
		if want = `{"buckets":[` + want + `]}`; got != want {
			t.Errorf("buckets%s: got %s, want %s", query, got, want)
		}
	}
	expect(user, "", "")
	expect(other, "?prefix=plain", "")

	const list = `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::%s"%s}`
	root.setPolicy("user", fmt.Sprintf(list, "denied", ""), fmt.Sprintf(list, "plain", ""),
		fmt.Sprintf(list, "versioned", ""),
		fmt.Sprintf(list, "top", `,"Condition":{"StringEquals":{"s3:delimiter":"/","s3:prefix":""}}`),
		fmt.Sprintf(list, "hidden", `,"Condition":{"StringLike":{"s3:prefix":"home/*"}}`))
	expect(user, "", `{"name":"plain","objects":1,"bytes":5},{"name":"top"},{"name":"versioned"}`)
	expect(user, "?prefix=t", `{"name":"top"}`)
	expect(user, "?after=top", `{"name":"versioned"}`)

	root.setPolicy("user", allow("Action", "s3:ListAllMyBuckets"))
	for i := range 21 {
		root.must(tenant.REST("s3", "PUT", fmt.Sprint("/more-", i), nil))
	}
	got := user.must(adminCall("GET", "buckets", ""))
	if strings.Count(string(got), "created") != 25 || strings.Contains(string(got), "bytes") ||
		got.Text("next") != "top" {
		t.Errorf("with ListAllMyBuckets: got %s, want a page of 25 buckets without sizes", got)
	}
}

func TestOwnAccessNamesTheReadingCallsThatWouldBeAllowed(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	root, other := s.operator(), s.newResident("tenant", 1)
	user := s.newUser(root, "user")
	root.setPolicy("user", `{"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam::*:user/*"}`)
	ask := func(checks string) tenant.Call {
		return adminCall("GET", "access?checks="+strings.ReplaceAll(url.QueryEscape(checks), "+", "%20"), "")
	}
	const users = "iam:ListUsers arn:aws:iam::1:user/"
	for r, want := range map[*resident]string{
		user: users, other: users + ",ec2:DescribeVpcs", root: users + ",ec2:DescribeVpcs,aureole:GetStatus",
	} {
		got := string(r.must(ask(users + ",ec2:DescribeVpcs,aureole:GetStatus,aureole:ListImages")))
		if !strings.Contains(strings.ReplaceAll(got, `"`, ""), "["+want+"]") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, checks := range []string{"iam:CreateUser", "iam:List*", strings.Repeat("a:GetB,", 201)} {
		if reply := user.send(ask(checks)); reply.Status != 400 {
			t.Errorf("%.30s: got %d %s, want 400", checks, reply.Status, reply.Body)
		}
	}
}

func TestOwnAccessDeniesOnlyActionsThatNoResourceWouldAllow(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	root := s.operator()
	user := s.newUser(root, "user")
	root.setPolicy("user",
		`{"Effect":"Allow","Action":"s3:Put*","Resource":"arn:aws:s3:::reports/*"}`,
		`{"Effect":"Allow","Action":"ec2:*","Resource":"*","Condition":{"Null":{"aws:ResourceTag/team":"false"}}}`,
		`{"Effect":"Deny","Action":"ec2:DeleteVpc","Resource":"*"}`,
		`{"Effect":"Deny","Action":"ec2:CreateVpc","Resource":"*","Condition":{"Null":{"aws:TagKeys":"true"}}}`)
	actions := url.QueryEscape("s3:PutObject,s3:DeleteBucket,ec2:StopInstances,ec2:DeleteVpc,ec2:CreateVpc")
	for r, want := range map[*resident]string{
		user: `"denied":["s3:DeleteBucket","ec2:DeleteVpc"]`, root: `"denied":[]`,
	} {
		got := string(r.must(adminCall("GET", "access?actions="+actions, "")))
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, invalid := range []string{"s3:*", strings.Repeat("a:B,", 201)} {
		reply := user.send(adminCall("GET", "access?actions="+url.QueryEscape(invalid), ""))
		if reply.Status != 400 {
			t.Errorf("%.30s: got %d %s, want 400", invalid, reply.Status, reply.Body)
		}
	}
}
