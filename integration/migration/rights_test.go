//go:build migration

package migration

import (
	"archive/zip"
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// policyFile writes statements such as "Deny Action GetObject Resource data/*", with semicolons between them. An
// operator, a key and a value may follow.
func policyFile(t *testing.T, statements, principal string) string {
	var all []string
	for s := range strings.SplitSeq(statements, ";") {
		w := strings.Fields(s)
		condition := ""
		if len(w) > 5 {
			condition = fmt.Sprintf(`,"Condition":{%q:{%q:%q}}`, w[5], w[6], w[7])
		}
		all = append(all, fmt.Sprintf(`{%s"Effect":%q,%q:["s3:%s"],%q:["arn:aws:s3:::%s"]%s}`,
			principal, w[0], w[1], w[2], w[3], w[4], condition))
	}
	file, text := filepath.Join(t.TempDir(), "p.json"), strings.Join(all, ",")
	testutil.Must(t, os.WriteFile(file, []byte(`{"Version":"2012-10-17","Statement":[`+text+`]}`), 0o600))
	return file
}

// besideReads allows what a copy and GetObjectAttributes need beside s3:GetObject.
const besideReads = "Allow Action PutObject Resource data/*;Allow Action GetObjectAttributes Resource data/*;"

// tagConditions are met by the object "kept", by objects without tags, or by both.
var tagConditions = [...]string{
	"StringEquals s3:ExistingObjectTag/c d", "StringNotEquals s3:ExistingObjectTag/c d",
	"StringLike s3:ExistingObjectTag/c *", "StringNotLike s3:ExistingObjectTag/c x*",
	"Null s3:ExistingObjectTag/c true", "Null s3:ExistingObjectTag/c false",
}

// comparedPolicies has no NotAction: this release of MinIO accepts such a policy, and then cannot export any.
func comparedPolicies() (all []string) {
	const everything = "Allow Action * Resource *;"
	names := strings.Fields(`DeleteObject DeleteObjectVersion GetObject GetObjectVersion PutObject
		PutObjectTagging PutObjectVersionTagging GetObjectTagging DeleteObjectTagging ListBucket ListBucketVersions
		PutBucketPolicy GetBucketPolicy PutBucketTagging *Object *Version* Get* Put* Delete*`)
	for _, name := range names {
		all = append(all, "Allow Action "+name+" Resource *", everything+"Deny Action "+name+" Resource data/*",
			everything+"Deny Action "+name+" NotResource data")
	}
	resources := strings.Fields("data data/ data/* d*/* */* data/k* data/key *ta dat? data?* *ta/*")
	for _, resource := range resources {
		all = append(all, "Allow Action * Resource "+resource, everything+"Deny Action * Resource "+resource,
			"Allow Action * NotResource "+resource, everything+"Deny Action * NotResource "+resource)
	}
	all = append(all, everything+"Deny Action * Resource data/k3 StringEquals s3:ExistingObjectTag/a b",
		everything+"Deny Action * Resource data/* Bool aws:SecureTransport false",
		"Allow Action * Resource data/* StringEquals s3:ExistingObjectTag/a b",
		"Allow Action * Resource data/kept StringEquals s3:ExistingObjectTag/c d;Allow Action * Resource data/k3",
		everything+"Deny Action * Resource data/kept StringNotEquals s3:ExistingObjectTag/c d",
		"Allow Action ListBucket Resource data/* StringLike s3:prefix k*",
		"Allow Action * Resource data/* IpAddress aws:SourceIp 10.0.0.0/8",
		"Allow Action GetObject Resource data/*;Allow Action PutObject Resource data/*")
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	statement := func(effect string) string {
		return effect + " Action " + pick("*", pick(names...), pick(names...)) +
			pick(" Resource ", " Resource ", " NotResource ") + pick(resources...)
	}
	onTags := func(effect string) string {
		return effect + " Action " + pick("*", "Get*", "GetObject", "GetObject", "*Object", "GetObjectTagging") +
			" Resource " + pick("*", "data/*", "data/kept") + " " + pick(tagConditions[:]...)
	}
	for range 10 {
		all = append(all, everything+onTags("Deny"), onTags("Allow")+";"+onTags("Deny")+";"+statement("Allow"),
			besideReads+onTags("Allow"))
	}
	for len(all) < 200 {
		all = append(all, statement("Allow")+";"+statement("Allow")+";"+statement(pick("Allow", "Deny", "Deny")))
	}
	return all
}

// comparedRequests returns the operations of S3 that MinIO has, as "METHOD TARGET BODY|HEADER: VALUE". None changes the
// decision of another, so some have a fault that is found after the decision.
func comparedRequests(version string) []string {
	const (
		tags   = " <Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
		absent = "11111111-2222-4333-8444-555555555555"
		upload = " /data/key?uploadId=" + absent
		source = "|x-amz-copy-source: /data/kept"
		sql    = "?select&select-type=2 <SelectObjectContentRequest><Expression>select * from s3object" +
			"</Expression><ExpressionType>SQL</ExpressionType><InputSerialization><CSV/></InputSerialization>" +
			"<OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>"
	)
	all := []string{
		"GET /data/kept", "GET /data/kept?acl", "GET /data/kept?legal-hold", "GET /data/kept?tagging",
		"GET /", "HEAD /data", "DELETE /data", "PUT /data", "PUT /data/k3 x", "PUT /data/key/", "GET /data/k4",
		"POST /data/key?uploads", "PUT /data/k3 x|x-amz-tagging: a=b", "POST /data/key?uploads|x-amz-tagging: a=b",
		`PUT /data/key x|If-Match: "0"`, "PUT /data/k3" + source, "GET" + upload, "DELETE" + upload,
		"PUT" + upload + "&partNumber=1 x", "PUT /data/key?uploadId=BEGUN&partNumber=1" + source,
		"POST" + upload + " <CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>0</ETag></Part>" +
			"</CompleteMultipartUpload>",
		"DELETE /data/k2", "DELETE /data/key?versionId=" + absent, "PUT /data?tagging" + tags,
		"PUT /data?acl|x-amz-acl: private", "PUT /data?policy {}",
		"PUT /data?notification <NotificationConfiguration/>",
		"POST /data?delete <Delete><Object><Key>k2</Key></Object></Delete>",
		"POST /data?delete <Delete><Object><Key>key</Key><VersionId>" + absent + "</VersionId></Object></Delete>",
		"PUT /data?versioning <VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
		"PUT /data?lifecycle <LifecycleConfiguration><Rule><Status>Enabled</Status><Filter></Filter>" +
			"<Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>",
		"PUT /data?object-lock <ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>" +
			"</ObjectLockConfiguration>",
		"PUT /data?encryption <ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>" +
			"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>" +
			"</ServerSideEncryptionConfiguration>",
		"PUT /data?replication <ReplicationConfiguration><Role>r</Role><Rule><Status>Enabled</Status><Prefix/>" +
			"<Destination><Bucket>arn:aws:s3:::none</Bucket></Destination></Rule></ReplicationConfiguration>",
		"POST /data/key" + sql, "POST /data/kept" + sql, "HEAD /data/kept",
		"GET /data/kept?attributes|x-amz-object-attributes: ETag",
	}
	for query := range strings.FieldsSeq(`list-type=2 prefix=key versions uploads location policy policyStatus acl cors
		tagging lifecycle encryption versioning notification replication object-lock website logging accelerate
		requestPayment`) {
		all = append(all, "GET /data?"+query)
	}
	for query := range strings.FieldsSeq("tagging lifecycle encryption replication policy") {
		all = append(all, "DELETE /data?"+query)
	}
	retention := " <Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>" +
		time.Now().AddDate(1, 0, 0).UTC().Format(time.RFC3339) + "</RetainUntilDate></Retention>"
	for _, key := range []string{" /data/key?", " /data/key?versionId=" + version + "&"} {
		all = append(all, "GET"+key, "HEAD"+key, "GET"+key+"tagging", "PUT"+key+"tagging"+tags, "DELETE"+key+"tagging",
			"GET"+key+"retention", "GET"+key+"legal-hold", "GET"+key+"attributes|x-amz-object-attributes: ETag",
			"GET"+key+"acl", "PUT"+key+"acl|x-amz-acl: private", "PUT"+key+"retention"+retention,
			"PUT"+key+"legal-hold <LegalHold><Status>OFF</Status></LegalHold>",
			"POST"+key+"restore <RestoreRequest><Days>1</Days></RestoreRequest>")
	}
	return all
}

// send sends a request of comparedRequests, and returns the status. An empty key means no signature.
func (s *store) send(t *testing.T, key, request string) int {
	request, header, _ := strings.Cut(request, "|")
	w := append(strings.SplitN(request, " ", 3), "")
	path, query, _ := strings.Cut(strings.TrimSuffix(w[1], "&"), "?")
	target := wire.Target{Endpoint: s.url, Region: "us-east-1", Access: key, Secret: key + "-secret"}
	r := &wire.Request{Method: w[0], Host: target.Host(), Path: path, Query: query, Body: []byte(w[2])}
	sum := md5.Sum(r.Body)
	if len(r.Body) > 0 {
		r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	if name, value, ok := strings.Cut(header, ": "); ok {
		r.Set(name, value)
	}
	send := target.Do
	if key == "" {
		send = target.Send
	}
	reply := testutil.MustGet(send(r))(t)
	if bytes.Contains(reply.Body, []byte("<Code>AccessDenied")) {
		return http.StatusForbidden
	}
	return reply.Status
}

// names reports whether the report names the request as a difference, for the policy of a key or for all clients.
func (r report) names(key, request string) bool {
	for pattern, words := range map[string]string{
		`^GET /$`: "ListBuckets", "If-Match": "If-Match", `\?versions`: "ListObjectVersions", "/k4": "missing key",
		"&attributes": "GetObjectAttributes", "/ke.*acl": "ObjectAcl", "amz-tagging|k3.x-amz-copy": "with tags",
		"/key.upload": "multipart", "copy-source|kept.(select|attributes)": "ExistingObjectTag",
	} {
		if regexp.MustCompile(pattern).MatchString(request) && slices.ContainsFunc(r.Findings, func(f finding) bool {
			name := strings.TrimPrefix(f.Name, "service-account-")
			return (name == cmp.Or(key, "data?policy") || name == "for all clients") &&
				strings.Contains(f.Reason, words)
		}) {
			return true
		}
	}
	return false
}

// importUsers adds a user for each policy, by one call of mc.
func (m *minioServer) importUsers(t *testing.T, policies map[string]json.RawMessage) {
	users := map[string]any{}
	for key := range policies {
		users[key] = map[string]string{"secretKey": key + "-secret", "status": "enabled", "policy": key}
	}
	file := testutil.MustGet(os.Create(filepath.Join(t.TempDir(), "iam.zip")))(t)
	defer file.Close()
	archive := zip.NewWriter(file)
	for name, content := range map[string]any{"policies": policies, "users": users, "user_mappings": users} {
		w := testutil.MustGet(archive.Create("iam-assets/" + name + ".json"))(t)
		testutil.Must(t, json.NewEncoder(w).Encode(content))
	}
	testutil.Must(t, archive.Close())
	m.mc(t, "admin cluster iam import old "+file.Name())
}

func TestKeysGainNoRightAndLoseOnlyWhatTheReportNames(t *testing.T) {
	m := startMinIO(t)
	m.mc(t, "mb --with-lock old/data")
	m.put(t, "data", "kept", 1, func(in *s3.PutObjectInput) { in.Tagging = new("c=d") })
	requests := comparedRequests(m.put(t, "data", "key", 1))
	policies := map[string]string{"parent": "readwrite", "suspended": "readwrite, in a disabled group"}
	for key := range policies {
		m.mc(t, "admin user add old "+key+" "+key+"-secret", "admin policy attach old readwrite --user "+key)
	}
	m.mc(t, "admin group add old off suspended", "admin group disable old off")
	imported := map[string]json.RawMessage{}
	for n, statements := range comparedPolicies() {
		key, file := fmt.Sprint("key", n), policyFile(t, statements, "")
		user, create := "admin user add old "+key+" "+key+"-secret", "admin policy create old "+key+" "+file
		policies[key] = statements
		switch n % 41 {
		case 0:
			m.mc(t, user, create, "admin group add old g"+key+" "+key, "admin policy attach old "+key+" --group g"+key)
		case 1, 2:
			m.mc(t, "admin user svcacct add old parent --access-key "+key+" --secret-key "+key+"-secret --policy "+file)
		default:
			imported[key] = testutil.MustGet(os.ReadFile(file))(t)
		}
	}
	m.importUsers(t, imported)
	server, to := startServer(t)
	r, lost := migrate(t, server, m.variables, "minio", trusted, "--dry-run", m.url), 0
	uploads := map[*store]string{}
	send := func(s *store, key, request string) int {
		if uploads[s] == "" {
			uploads[s] = *testutil.MustGet(s.CreateMultipartUpload(t.Context(),
				&s3.CreateMultipartUploadInput{Bucket: new("data"), Key: new("key")}))(t).UploadId
		}
		return s.send(t, key, strings.Replace(request, "BEGUN", uploads[s], 1))
	}
	compare := func(key, policy string) {
		for _, request := range requests {
			before, after := send(m.store, key, request), send(to, key, request)
			switch {
			case (before == http.StatusForbidden) == (after == http.StatusForbidden):
			case after == http.StatusNotFound && strings.HasSuffix(request, "/k4"): // the key may list the bucket
			case after == http.StatusForbidden && r.names(key, request):
				lost++
			default:
				t.Errorf("%s: %.80s: MinIO responds with %d, the target with %d", policy, request, before, after)
			}
		}
	}
	migrate(t, server, m.variables, "minio", trusted, m.url).wantSkipped(t)
	for key, policy := range policies {
		compare(key, policy)
	}
	t.Logf("%d keys, %d requests: %d pairs are newly denied, and reported", len(policies), len(requests), lost)
	testutil.MustGet(server.CLI("admin", "kms", "create-key", "--alias", "key"))(t)
	connect(to.url, "parent", "parent-secret").put(t, "data", "named", 1, func(in *s3.PutObjectInput) {
		in.ServerSideEncryption, in.SSEKMSKeyId = "aws:kms", new("key")
	})
	var public []string
	for _, name := range []string{"DeleteObject", "PutObjectTagging", "GetObjectVersion"} {
		public = append(public, "Allow Action * Resource data/*;Deny Action "+name+" Resource data/*")
	}
	for _, condition := range tagConditions[:2] {
		public = append(public, besideReads+"Allow Action GetObject Resource data/* "+condition,
			"Allow Action * Resource data/*;Deny Action GetObject Resource data/* "+condition)
	}
	for _, policy := range public {
		m.mc(t, "anonymous set-json "+policyFile(t, policy, `"Principal":"*",`)+" old/data")
		r = migrate(t, server, m.variables, "minio", trusted, m.url)
		compare("", "everybody: "+policy)
		if to.send(t, "", "PUT /data/k3 x") != http.StatusOK {
			t.Errorf("%s: the target refuses an unsigned upload", policy)
		}
		compare("key0", "a narrow key beside "+policy)
	}
}
