package s3api_test

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/s3api"
)

// walker makes a valid request for any row of the operation table. A new operation needs an entry here only if it has
// a document, or needs more than a bucket with the object k.
type walker struct {
	*fixture
	keyID, secret string // of the user walker
	buckets       int
}

func newWalker(t *testing.T) *walker {
	f := start(t)
	_, key, err := f.iam.CreateUser(t.Context(), "walker", iam.CreateUserOptions{AccountID: testAccount})
	testutil.Must(t, err)
	return &walker{fixture: f, keyID: key.ID, secret: key.Secret.Reveal()}
}

// walk calls test for every operation that needs a right.
func walk(t *testing.T, test func(t *testing.T, w *walker, row s3api.Row)) {
	w := newWalker(t)
	w.must("PUT", "/destination", "", "x-amz-bucket-object-lock-enabled: true")
	defer func() { w.t = t }()
	for _, row := range s3api.Rows() {
		switch {
		case !row.Built:
		case !row.HasRights || row.Action == "" && row.Method != "OPTIONS":
			t.Errorf("%s has no action in the table of rights", row.Name)
		case row.Action != "":
			t.Run(row.Name, func(t *testing.T) {
				w.t = t
				test(t, w, row)
			})
		}
	}
}

// must sends a request of the root, which has to succeed.
func (w *walker) must(method, target, body string, header ...string) response {
	w.t.Helper()
	a := w.do(method, target, body, header...)
	if a.status >= 300 {
		w.t.Fatalf("%s %s: got %d %s, want success", method, target, a.status, a.body)
	}
	return a
}

// call is a request of an operation.
type call struct {
	s3api.Row
	path, body string
	query      []string // name=value
	header     []string // name: value
}

func (c call) withHeaders(header ...string) call {
	c.header = slices.Concat(c.header, header)
	return c
}

func (c call) withParams(query ...string) call {
	c.query = slices.Concat(c.query, query)
	return c
}

const (
	etagOfX    = "9dd4e461268c8034f5c8564e155c67a6"
	oneTag     = `<Tag><Key>a</Key><Value>b</Value></Tag>`
	tagsOfWalk = `<Tagging><TagSet>` + oneTag + `</TagSet></Tagging>`
	blockAll   = `<PublicAccessBlockConfiguration><BlockPublicPolicy>false</BlockPublicPolicy></PublicAccessBlockConfiguration>`
)

// documents are the bodies of operations. BUCKET and VERSION stand for the bucket and the element VersionId.
var documents = map[string]string{
	"TagResource":                 `<TagResourceRequest><Tags>` + oneTag + `</Tags></TagResourceRequest>`,
	"PutAccountPublicAccessBlock": blockAll,
	"PutPublicAccessBlock":        blockAll,
	"PutBucketTagging":            tagsOfWalk,
	"PutObjectTagging":            tagsOfWalk,
	"DeleteObjects":               `<Delete><Object><Key>k</Key>VERSION</Object></Delete>`,
	"PutBucketVersioning":         `<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>`,
	"PutBucketPolicy":             `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::BUCKET/x"}}`,
	"PutBucketCors":               `<CORSConfiguration><CORSRule><ID>i</ID><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>`,
	"PutBucketWebsite":            `<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument></WebsiteConfiguration>`,
	"PutBucketLogging":            `<BucketLoggingStatus></BucketLoggingStatus>`,
	"PutBucketAbac":               `<AbacStatus><Status>Enabled</Status></AbacStatus>`,
	"PutBucketRequestPayment":     `<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>`,
	"PutBucketOwnershipControls":  `<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>`,
	"PutObjectLockConfiguration":  `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>`,
	"PutObjectRetention":          `<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2098-01-01T00:00:00Z</RetainUntilDate></Retention>`,
	"PutObjectLegalHold":          `<LegalHold><Status>ON</Status></LegalHold>`,
	"RestoreObject":               `<RestoreRequest><Days>1</Days></RestoreRequest>`,
	"CompleteMultipartUpload": `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>` + etagOfX +
		`</ETag></Part></CompleteMultipartUpload>`,
	"UpdateObjectEncryption": `<ObjectEncryption><SSE-KMS><KMSKeyArn>arn:aws:kms:us-east-1:123456789012:key/00000000-0000-0000-0000-000000000000</KMSKeyArn></SSE-KMS></ObjectEncryption>`,
	"SelectObjectContent":    `<SelectObjectContentRequest><Expression>select * from s3object</Expression><ExpressionType>SQL</ExpressionType><InputSerialization><CSV/></InputSerialization><OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>`,
	"PutBucketEncryption":    `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`,
	"PutBucketReplication":   `<ReplicationConfiguration><Role>arn:aws:iam::123456789012:role/r</Role><Rule><ID>i</ID><Prefix>p</Prefix><Status>Enabled</Status><Destination><Bucket>arn:aws:s3:::destination</Bucket></Destination></Rule></ReplicationConfiguration>`,

	"PutBucketDefaultStorageClass":       `<DefaultStorageClassConfiguration><DefaultStorageClass>STANDARD</DefaultStorageClass></DefaultStorageClassConfiguration>`,
	"PutBucketAccelerateConfiguration":   `<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>`,
	"PutBucketNotificationConfiguration": `<NotificationConfiguration></NotificationConfiguration>`,
	"PutBucketLifecycleConfiguration":    `<LifecycleConfiguration><Rule><ID>i</ID><Filter><Prefix>p</Prefix></Filter><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>`,
	"PutBucketAnalyticsConfiguration":    `<AnalyticsConfiguration><Id>1</Id><Filter><Prefix>p</Prefix></Filter><StorageClassAnalysis/></AnalyticsConfiguration>`,
	"PutBucketMetricsConfiguration": `<MetricsConfiguration><Id>1</Id><Filter>` + oneTag +
		`</Filter></MetricsConfiguration>`,
	"PutBucketIntelligentTieringConfiguration": `<IntelligentTieringConfiguration><Id>1</Id><Status>Enabled</Status><Tiering><Days>90</Days><AccessTier>ARCHIVE_ACCESS</AccessTier></Tiering></IntelligentTieringConfiguration>`,
	"PutBucketInventoryConfiguration":          `<InventoryConfiguration><Destination><S3BucketDestination><Bucket>arn:aws:s3:::destination</Bucket><Format>CSV</Format></S3BucketDestination></Destination><IsEnabled>true</IsEnabled><Id>1</Id><IncludedObjectVersions>All</IncludedObjectVersions><Schedule><Frequency>Daily</Frequency></Schedule></InventoryConfiguration>`,
}

// validHeaders have a value for each header of the table of rights, and the headers that must accompany it.
var validHeaders = map[string][]string{
	"x-amz-acl":                         {"public-read", "x-amz-object-ownership: ObjectWriter"},
	"x-amz-tagging":                     {"a=b", "x-amz-tagging-directive: REPLACE"},
	"if-match":                          {etagOfX},
	"x-amz-object-ownership":            {"ObjectWriter"},
	"x-amz-bucket-object-lock-enabled":  {"true"},
	"x-amz-bypass-governance-retention": {"true"},
	"x-amz-replication-status":          {"REPLICA"},
	"x-amz-object-lock-legal-hold":      {"ON"},
	"x-amz-object-lock-mode":            {"GOVERNANCE", "x-amz-object-lock-retain-until-date: 2099-01-01T00:00:00Z"},
}

// prepare creates a bucket for an operation, and returns a request. with is "versionId", a header that needs a further
// right, or "".
func (w *walker) prepare(row s3api.Row, with string) call {
	w.t.Helper()
	w.buckets++
	bucket := fmt.Sprint("/walk-", w.buckets)
	c := call{Row: row, path: "/"}
	if v := validHeaders[with]; v != nil {
		c.header = append([]string{with + ": " + v[0]}, v[1:]...)
	}
	if row.Name == "CreateBucket" {
		c.path = bucket
		return c
	}
	bypass := strings.Contains(with, "bypass")
	locked := with == "versionId" || bypass ||
		slices.ContainsFunc([]string{"lock", "retention", "legalhold", "replication"},
			func(word string) bool { return strings.Contains(strings.ToLower(row.Name+with), word) })
	w.must("PUT", bucket, "", "x-amz-object-ownership: ObjectWriter",
		fmt.Sprint("x-amz-bucket-object-lock-enabled: ", locked))
	version := ""
	if row.OnObject || row.Name == "DeleteObjects" {
		header := []string{md5Header("x")}
		switch {
		case bypass:
			header = append(header, "x-amz-object-lock-mode: GOVERNANCE", validHeaders["x-amz-object-lock-mode"][1])
		case row.Name == "RestoreObject":
			header = append(header, "x-amz-storage-class: GLACIER")
		}
		a := w.must("PUT", bucket+"/k", "x", header...)
		if with == "versionId" || bypass {
			version = a.header.Get("x-amz-version-id")
		}
	}
	switch {
	case row.OnObject:
		c.path = bucket + "/k"
	case row.OnBucket:
		c.path = bucket
	case row.OnControl:
		c.path = "/v20180820/tags/" + url.QueryEscape("arn:aws:s3:::"+bucket[1:])
	case row.OnAccount:
		c.path = "/v20180820/configuration/publicAccessBlock"
	}
	if row.OnControl || row.OnAccount {
		c.header = append(c.header, "x-amz-account-id: "+testAccount)
	}
	if version != "" && row.OnObject {
		c.query = append(c.query, "versionId="+version)
	} else if version != "" {
		version = "<VersionId>" + version + "</VersionId>"
	}
	c.body = strings.NewReplacer("BUCKET", bucket[1:], "VERSION", version).Replace(documents[row.Name])
	w.complete(&c, bucket)
	return c
}

// complete adds the parameters and headers that an operation requires.
func (w *walker) complete(c *call, bucket string) {
	values := map[string]string{"list-type": "2", "partNumber": "1", "id": "1", "annotationName": "n", "tagKeys": "a",
		"select-type": "2"}
	if c.Sub == "uploadId" || c.Sub == "part" {
		values["uploadId"] = element(w.must("POST", c.path+"?uploads", "").body, "UploadId")
		w.must("PUT", c.path+"?partNumber=1&uploadId="+values["uploadId"], "x")
	}
	names := []string{c.Sub, c.Query}
	for _, name := range c.Params {
		if values[name] != "" && (name != "partNumber" || c.Sub == "part") {
			names = append(names, name)
		}
	}
	for i, name := range names {
		if name != "" && !slices.Contains(names[:i], name) {
			c.query = append(c.query, name+"="+values[name])
		}
	}
	if c.Header != "" {
		w.must("PUT", bucket+"/source", "x")
		c.header = append(c.header, c.Header+": "+bucket+"/source")
	}
	switch c.Name {
	case "PutObject", "UploadPart", "PutObjectAnnotation":
		c.body = "x"
	case "PutObjectAcl", "PutBucketAcl":
		c.header = append(c.header, "x-amz-acl: private")
	case "GetObjectAnnotation", "DeleteObjectAnnotation":
		w.must("PUT", c.path+"?annotation&annotationName=n", "x")
	case "GetObjectAttributes":
		c.header = append(c.header, "x-amz-object-attributes: ETag")
	case "RenameObject":
		w.must("PUT", bucket+"/source", "x")
		c.header = append(c.header, "x-amz-rename-source: source")
	}
}

// raw returns the bytes of a call, without a signature unless the call is a form.
func (w *walker) raw(c call) *rawRequest {
	r := newRequest(c.Method, c.path, c.body, c.header...)
	if len(c.query) > 0 {
		r.target += "?" + strings.Join(c.query, "&")
	}
	if c.Signed {
		if c.body != "" {
			r.header = append(r.header, md5Header(c.body))
		}
		return r
	}
	// In a form, fields stand for the headers.
	posted := form{file: "x", fields: [][2]string{{"key", "k"}}}
	conditions := `["starts-with","$bucket",""],["starts-with","$key",""]`
	for _, h := range c.header {
		name, value, _ := strings.Cut(h, ": ")
		if name == "x-amz-tagging" && value == "a=b" {
			value = tagsOfWalk
		}
		name = cmp.Or(map[string]string{"x-amz-acl": "acl", "x-amz-tagging": "tagging"}[name], name)
		posted.fields, conditions = append(posted.fields, [2]string{name, value}),
			conditions+`,["starts-with","$`+name+`",""]`
	}
	policy := formPolicy(conditions)
	signature := hmac.New(sha1.New, []byte(w.secret))
	signature.Write([]byte(policy))
	posted.fields = append(posted.fields, [2]string{"AWSAccessKeyId", w.keyID}, [2]string{"policy", policy},
		[2]string{"signature", base64.StdEncoding.EncodeToString(signature.Sum(nil))})
	body, contentType := posted.encode(w.t.(*testing.T))
	r.body, r.header = body, []string{contentType, "Host: " + w.addr}
	return r
}

// signedFor returns a call with a signature for a service in its headers.
func (w *walker) signedFor(c call, service string) *rawRequest {
	r := w.raw(c)
	r.service = service
	r.sign(w.addr, w.keyID, w.secret)
	return r
}

func (w *walker) signer(service string) *wire.Signer {
	return &wire.Signer{Access: w.keyID, Secret: w.secret, Region: "us-east-1", Service: service}
}

// presignedFor returns a call with a signature for a service in its query.
func (w *walker) presignedFor(c call, service string) *rawRequest {
	r := w.raw(c)
	link := &wire.Request{Method: c.Method, Host: w.addr, Path: c.path, Query: strings.Join(c.query, "&")}
	for _, h := range r.header {
		name, value, _ := strings.Cut(h, ": ")
		link.Set(name, value)
	}
	w.signer(service).PresignV4(link, time.Now(), time.Minute)
	r.target, r.header = c.path+"?"+link.Query, append(r.header, "Host: "+w.addr)
	return r
}

// formFor returns a form with a signature of Version 4 for a service.
func (w *walker) formFor(c call, service string) *rawRequest {
	who, now := w.signer(service), time.Now().UTC()
	posted := form{file: "x", fields: [][2]string{
		{"key", "k"}, {"x-amz-algorithm", "AWS4-HMAC-SHA256"}, {"x-amz-credential", who.Credential(now)},
		{"x-amz-date", now.Format("20060102T150405Z")},
	}}
	conditions := `["starts-with","$bucket",""]`
	for _, field := range posted.fields {
		conditions += `,["starts-with","$` + field[0] + `",""]`
	}
	policy := formPolicy(conditions)
	posted.fields = append(posted.fields, [2]string{"policy", policy},
		[2]string{"x-amz-signature", who.String(policy, now)})
	body, contentType := posted.encode(w.t.(*testing.T))
	return newRequest(c.Method, c.path, body, contentType, "Host: "+w.addr)
}

func formPolicy(conditions string) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"expiration":%q,"conditions":[%s]}`,
		time.Now().Add(time.Hour).UTC().Format(time.RFC3339), conditions))
}

// try sends a call as the user walker. For DeleteObjects, the refusal of the key counts as that of the request.
func (w *walker) try(c call) response {
	w.t.Helper()
	r := w.raw(c)
	if c.Signed {
		r.sign(w.addr, w.keyID, w.secret)
	}
	a := w.exchange(r)
	if a.status == 200 && a.code() == "AccessDenied" {
		a.status = 403
	}
	return a
}

func (w *walker) exchange(r *rawRequest) response {
	w.t.Helper()
	conn := w.dial()
	defer conn.Close()
	go func() { _, _ = io.WriteString(conn, r.wire()) }() // the server may refuse the request without reading it
	return conn.read(r.method)
}
