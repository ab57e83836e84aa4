//go:build migration

package migration

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// policyFile writes statements such as "Deny Action GetObject Resource data/*", with semicolons between them.
func policyFile(t *testing.T, statements, principal string) string {
	var all []string
	for s := range strings.SplitSeq(statements, ";") {
		w := strings.Fields(s)
		all = append(all, fmt.Sprintf(`{%s"Effect":%q,%q:["s3:%s"],%q:["arn:aws:s3:::%s"]}`,
			principal, w[0], w[1], w[2], w[3], w[4]))
	}
	file, text := filepath.Join(t.TempDir(), "p.json"), strings.Join(all, ",")
	testutil.Must(t, os.WriteFile(file, []byte(`{"Version":"2012-10-17","Statement":[`+text+`]}`), 0o600))
	return file
}

// comparedPolicies has no NotAction: this release of MinIO accepts such a policy, and then cannot export any.
func comparedPolicies() (all []string) {
	const everything = "Allow Action * Resource *;"
	for name := range strings.FieldsSeq(`DeleteObject DeleteObjectVersion GetObject GetObjectVersion PutObject
		PutObjectTagging PutObjectVersionTagging GetObjectTagging DeleteObjectTagging ListBucket ListBucketVersions
		PutBucketPolicy GetBucketPolicy PutBucketTagging *Object *Version* Get* Put* Delete*`) {
		all = append(all, "Allow Action "+name+" Resource *", everything+"Deny Action "+name+" Resource data/*",
			everything+"Deny Action "+name+" NotResource data")
	}
	for resource := range strings.FieldsSeq("data data/ data/* d*/* */* data/k* data/key *ta dat? data?*") {
		all = append(all, "Allow Action * Resource "+resource, everything+"Deny Action * Resource "+resource,
			"Allow Action * NotResource "+resource, everything+"Deny Action * NotResource "+resource)
	}
	return all
}

// comparedRequests returns requests as "METHOD TARGET BODY". None changes the decision of another.
func comparedRequests(version string) []string {
	const (
		tags   = " <Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
		absent = "11111111-2222-4333-8444-555555555555"
	)
	all := []string{
		"GET /", "HEAD /data", "DELETE /data", "PUT /data/key x", "PUT /data/key/", "POST /data/key?uploads",
		"DELETE /data/k2", "DELETE /data/key?versionId=" + absent, "PUT /data?tagging" + tags, "PUT /data?acl",
		"POST /data?delete <Delete><Object><Key>k2</Key></Object></Delete>",
		"POST /data?delete <Delete><Object><Key>key</Key><VersionId>" + absent + "</VersionId></Object></Delete>",
		"PUT /data?versioning <VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
		"PUT /data?lifecycle <LifecycleConfiguration><Rule><Status>Enabled</Status><Filter></Filter>" +
			"<Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>",
	}
	for query := range strings.FieldsSeq(`list-type=2 prefix=key versions uploads location policy policyStatus acl cors
		tagging lifecycle encryption versioning notification replication object-lock website logging accelerate
		requestPayment`) {
		all = append(all, "GET /data?"+query)
	}
	for query := range strings.FieldsSeq("tagging lifecycle encryption replication policy") {
		all = append(all, "DELETE /data?"+query)
	}
	for _, key := range []string{" /data/key?", " /data/key?versionId=" + version + "&"} {
		all = append(all, "GET"+key, "HEAD"+key, "GET"+key+"tagging", "PUT"+key+"tagging"+tags, "DELETE"+key+"tagging",
			"GET"+key+"retention", "GET"+key+"legal-hold", "GET"+key+"attributes")
	}
	return all
}

// refuses sends a request of comparedRequests. An empty key means no signature.
func (s *store) refuses(t *testing.T, key, request string) bool {
	w := append(strings.SplitN(request, " ", 3), "")
	path, query, _ := strings.Cut(strings.TrimSuffix(w[1], "&"), "?")
	target := wire.Target{Endpoint: s.url, Region: "us-east-1", Access: key, Secret: key + "-secret"}
	r := &wire.Request{Method: w[0], Host: target.Host(), Path: path, Query: query, Body: []byte(w[2])}
	switch sum := md5.Sum(r.Body); {
	case len(r.Body) > 0:
		r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	case request == "PUT /data?acl":
		r.Set("x-amz-acl", "private")
	case strings.HasSuffix(query, "attributes"):
		r.Set("x-amz-object-attributes", "ETag")
	}
	send := target.Do
	if key == "" {
		send = target.Send
	}
	reply := testutil.MustGet(send(r))(t)
	return reply.Status == 403 || bytes.Contains(reply.Body, []byte("<Code>AccessDenied"))
}

func TestNoKeyMayDoMoreThanInMinIO(t *testing.T) {
	m := startMinIO(t)
	m.create(t, "data")
	m.setVersioning(t, "data", "Enabled")
	requests := comparedRequests(m.put(t, "data", "key", 1))
	policies := map[string]string{"parent": "readwrite", "suspended": "readwrite, in a disabled group"}
	for key := range policies {
		m.mc(t, "admin user add old "+key+" "+key+"-secret", "admin policy attach old readwrite --user "+key)
	}
	m.mc(t, "admin group add old off suspended", "admin group disable old off")
	for n, statements := range comparedPolicies() {
		key, file := fmt.Sprint("key", n), policyFile(t, statements, "")
		user, create := "admin user add old "+key+" "+key+"-secret", "admin policy create old "+key+" "+file
		switch policies[key] = statements; n % 7 {
		case 0:
			m.mc(t, user, create, "admin group add old g"+key+" "+key, "admin policy attach old "+key+" --group g"+key)
		case 1:
			m.mc(t, user, create, "admin policy attach old "+key+" --user "+key)
		default:
			m.mc(t, "admin user svcacct add old parent --access-key "+key+" --secret-key "+key+"-secret --policy "+file)
		}
	}
	server, to := startServer(t)
	compare := func(key, policy string) {
		for _, request := range requests {
			before, after := m.refuses(t, key, request), to.refuses(t, key, request)
			if before && !after || key == "parent" && after {
				t.Errorf("%s: %.70s: MinIO refuses: %t, the target: %t", policy, request, before, after)
			}
		}
	}
	migrate(t, server, m.variables, "minio", trusted, m.url).wantSkipped(t)
	for key, policy := range policies {
		compare(key, policy)
	}
	for _, name := range []string{"DeleteObject", "PutObjectTagging", "GetObjectVersion"} {
		policy := "Allow Action * Resource data/*;Deny Action " + name + " Resource data/*"
		m.mc(t, "anonymous set-json "+policyFile(t, policy, `"Principal":"*",`)+" old/data")
		migrate(t, server, m.variables, "minio", trusted, m.url)
		if compare("", "everybody: "+policy); to.refuses(t, "", "PUT /data/key x") {
			t.Errorf("%s: the target refuses an unsigned upload", policy)
		}
	}
}
