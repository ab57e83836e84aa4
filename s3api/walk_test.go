package s3api_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
)

const allowAll = `{"Effect":"Allow","Action":"*","Resource":"*"}`

// needs returns the actions that a call of prepare needs, according to the table of rights.
func needs(row s3api.Row, c call) []string {
	actions := []string{row.Action}
	for _, f := range row.Further {
		if f.With == "" ||
			slices.ContainsFunc(c.header, func(h string) bool { return strings.HasPrefix(h, f.With+":") }) {
			actions = append(actions, f.Action)
		}
	}
	if row.OnVersion != "" && strings.Contains(strings.ToLower(c.body+fmt.Sprint(c.query)), "versionid") {
		actions[0] = row.OnVersion
		if i := slices.Index(actions, "s3:GetObject"); i > 0 {
			actions[i] = "s3:GetObjectVersion"
		}
	}
	return actions
}

func TestEveryOperationNeedsExactlyItsRights(t *testing.T) {
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		variants := []string{""}
		if row.OnVersion != "" {
			variants = append(variants, "versionId")
		}
		for _, f := range row.Further {
			if !slices.Contains(variants, f.With) {
				variants = append(variants, f.With)
			}
		}
		for _, with := range variants {
			c := w.prepare(row, with)
			actions := needs(row, c)
			for _, action := range actions {
				w.grant("walker", allowAll+`,{"Effect":"Deny","Action":"`+action+`","Resource":"*"}`)
				if a := w.try(c); a.status != 403 {
					t.Errorf("with %q and everything but %s: got %d %s, want 403", with, action, a.status, a.body)
				}
			}
			list := testutil.MustGet(json.Marshal(actions))(t)
			w.grant("walker", `{"Effect":"Allow","Action":`+string(list)+`,"Resource":"*"}`)
			// A new bucket has few configurations, no bucket has sessions, and the key of the new encryption is
			// unknown.
			if a := w.try(c); a.status >= 300 && a.status != 404 && (row.Name != "CreateSession" || a.status != 405) &&
				(row.Name != "UpdateObjectEncryption" || a.status != 400) {
				t.Errorf("with %q and only %s: got %d %s, want success", with, list, a.status, a.body)
			}
		}
	})
}

// seen returns what policies and the audit have seen of a request.
func (w *walker) seen(a response) (keys map[string][]string, record string) {
	w.t.Helper()
	e := w.events.waitFor(w.t, a.header.Get("x-amz-request-id"))
	if e.Principal.ContextKeys == nil {
		w.t.Fatalf("the request was not authenticated: %d %s", a.status, a.body)
	}
	keys = e.Principal.ContextKeys.Conditions()
	delete(keys, "s3:signatureage")
	members := e.Input.Members()
	delete(members, "document") // a request that is refused for a header has none
	delete(members, "bucketPolicy")
	return keys, fmt.Sprint(e.Operation, " ", e.Bucket, " ", e.Key, " ", members)
}

func TestIgnoredInputChangesNeitherDecisionNorRecord(t *testing.T) {
	var headers, params []string // of any operation, without those that select an operation or are refused at once
	for _, row := range s3api.Rows() {
		headers, params = append(headers, row.Headers...), append(params, row.Params...)
	}
	headers = slices.Compact(slices.Sorted(slices.Values(append(headers, "x-amz-pad"))))
	params = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(append(params, "X-Amz-Pad")))),
		func(p string) bool {
			return slices.Contains([]string{
				"versionId", "partNumber", "uploadId", "annotationName", "id", "response-*",
			}, p)
		})
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		c := w.prepare(row, "")
		ignored, empty := c.withParams("x-id="+row.Name), c.withParams("x-id=")
		for _, name := range headers {
			if name == "x-amz-copy-source" && row.Method == "PUT" && (row.Sub == "" || row.Sub == "uploadId") ||
				strings.Contains(fmt.Sprint(c.header), name+":") {
				continue
			}
			empty = empty.withHeaders(name + ": ")
			if !slices.Contains(row.Headers, name) {
				ignored = ignored.withHeaders(name + ": a/b=c")
			}
		}
		for _, name := range params {
			if !strings.Contains(fmt.Sprint(c.query), name+"=") {
				empty = empty.withParams(name + "=")
				if !slices.Contains(row.Params, name) {
					ignored = ignored.withParams(name + "=1")
				}
			}
		}
		base := w.try(c) // the user has no rights, so nothing changes
		wantKeys, wantRecord := w.seen(base)
		for what, other := range map[string]call{
			"ignored": ignored, "empty": empty, "repeated": c.withParams(c.query...),
			"vacuous": c.withHeaders(`if-match: ""`, `if-none-match: W/`, `x-amz-object-if-match: ""`),
		} {
			a := w.try(other)
			if a.status != base.status && a.status != 400 {
				t.Errorf("with %s input: got %d %s, want %d as without it, or 400", what, a.status, a.body, base.status)
			}
			if keys, record := w.seen(a); fmt.Sprint(keys) != fmt.Sprint(wantKeys) || record != wantRecord {
				t.Errorf("with %s input: got the keys %v and the record %s, want %v and %s", what, keys, record,
					wantKeys, wantRecord)
			}
		}
		if !row.Signed || row.OnControl {
			return // a form has no parameters, and tagKeys is a list
		}
		// A signature of Version 4 refuses a second value. Without a signature, the first value counts everywhere.
		second := c
		for _, p := range c.query {
			second = second.withParams(p + "2")
		}
		if a := w.try(second); len(c.query) > 0 && a.status != 400 {
			t.Errorf("with a second value of each parameter: got %d %s, want 400", a.status, a.body)
		}
		if _, record := w.seen(w.exchange(w.raw(second.withHeaders("Host: " + w.addr)))); record != wantRecord {
			t.Errorf("anonymous, with a second value of each parameter: got the record %s, want %s", record, wantRecord)
		}
	})
}

func TestRecordNamesTheBucketAndHasTheDocument(t *testing.T) {
	text := regexp.MustCompile(`>([^<]+)</`)
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		if !row.OnControl && documents[row.Name] == "" ||
			row.Name == "CompleteMultipartUpload" || row.Name == "SelectObjectContent" {
			return
		}
		w.grant("walker", allowAll)
		c := w.prepare(row, "")
		e := w.events.waitFor(t, w.try(c).header.Get("x-amz-request-id"))
		if !strings.Contains(row.Name, "Account") && (e.Bucket == "" || !strings.Contains(c.path, e.Bucket)) {
			t.Errorf("the record of %s has the bucket %q", c.path, e.Bucket)
		}
		document := fmt.Sprint(e.Input.Members()["document"])
		for _, value := range text.FindAllStringSubmatch(c.body, -1) {
			if !strings.Contains(document, ":"+value[1]) {
				t.Errorf("the record has the document %s, want %s in it", document, value[1])
			}
		}
	})
}

// The same request is sent with each signature, and last with one for S3, which shows that only the scope was wrong.
func TestSignatureForAnotherServiceIsRefused(t *testing.T) {
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		w.grant("walker", allowAll)
		signers := map[string]func(call, string) *rawRequest{"a header": w.signedFor, "a link": w.presignedFor}
		if !row.Signed {
			signers = map[string]func(call, string) *rawRequest{"a form": w.formFor}
		}
		for what, sign := range signers {
			c := w.prepare(row, "")
			for _, service := range testutil.Size([]string{"ec2", "s3"}, []string{"ec2", "s3express", "S3", "s3"}) {
				a := w.exchange(sign(c, service))
				e := w.events.waitFor(t, a.header.Get("x-amz-request-id"))
				if taken := e.Principal.UserName == "walker"; taken != (service == "s3") || !taken && a.status != 400 {
					t.Errorf("with %s signed for %s: got %d %.300s as the user %q, want the user for s3 and else 400",
						what, service, a.status, a.body, e.Principal.UserName)
				}
			}
		}
	})
}

// A header that the handler did not read would satisfy policies without having an effect.
func TestEveryHeaderWithAConditionKeyIsRead(t *testing.T) {
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		w.grant("walker", allowAll)
		for _, name := range row.Headers {
			c := w.prepare(row, "")
			c.header = slices.DeleteFunc(c.header, func(h string) bool { return strings.HasPrefix(h, name+":") })
			a := w.try(c.withHeaders(name + ": =nonsense"))
			if keys, _ := w.seen(a); a.status < 400 && strings.Contains(fmt.Sprint(keys), "nonsense") {
				t.Errorf("with nonsense in %s: got %d and the keys %v, want a refusal", name, a.status, keys)
			}
		}
	})
}

func TestEveryInputHasABound(t *testing.T) {
	text := regexp.MustCompile(`>[^<]+<`)
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		w.grant("walker", allowAll)
		c := w.prepare(row, "")
		refused := func(what string, a response) {
			t.Helper()
			if a.status != 400 {
				t.Errorf("with %s: got %d %.300s, want 400", what, a.status, a.body)
			}
		}
		refused("a header of 21 KiB", w.try(c.withHeaders("x-amz-meta-a: "+strings.Repeat("a", 21<<10))))
		refused("a parameter of 17 KiB", w.try(c.withParams("a="+strings.Repeat("a", 17<<10))))
		refused("257 parameters", w.try(c.withParams(slices.Repeat([]string{"a=1"}, 257)...)))
		if row.OnObject {
			long := c
			long.path += strings.Repeat("k", 1024)
			if a := w.try(long); a.status != 400 && a.status != 404 {
				t.Errorf("with a key of 1,025 bytes: got %d %.300s, want 400 or 404", a.status, a.body)
			}
		}
		for _, at := range text.FindAllStringIndex(c.body, -1) {
			long := c
			long.body = c.body[:at[0]+1] + strings.Repeat("1", 257<<10) + c.body[at[1]-1:]
			refused("a text of 257 KiB after "+c.body[:at[0]+1], w.try(long))
		}
		if c.body != "" {
			r := w.raw(c)
			r.header, r.noLength = append(r.header, "Content-Length: 6000000000"), true
			r.body += strings.Repeat(" ", 9<<10) // the server reads 8 KiB with the headers
			r.sign(w.addr, w.keyID, w.secret)
			refused("a body of 6 GB", w.exchange(r))
		}
		for _, name := range row.Params {
			if strings.HasPrefix(name, "max-") || strings.Contains(strings.ToLower(name), "number") {
				huge := c
				huge.query = slices.DeleteFunc(slices.Clone(c.query), func(p string) bool {
					return strings.HasPrefix(p, name)
				})
				refused(name+" of 2^32", w.try(huge.withParams(name+"=4294967296")))
			}
		}
	})
}

var update = flag.Bool("update", false, "rewrite the table in docs/reference/s3-rights.md")

func TestDocumentedRightsAreThoseOfTheTable(t *testing.T) {
	const page, head = "../docs/reference/s3-rights.md",
		"| operation | action | for a version | also | headers with condition keys |\n"
	short := strings.NewReplacer("s3:", "", "x-amz-", "", "server-side-encryption", "sse")
	table := head + "|---|---|---|---|---|\n"
	for _, row := range s3api.Rows() {
		if !row.Built || row.Action == "" {
			continue
		}
		var also []string
		for _, f := range row.Further {
			also = append(also, strings.TrimSuffix(f.Action+" with "+f.With, " with "))
		}
		table += short.Replace(fmt.Sprintf("| %s | %s | %s | %s | %s |\n", row.Name, row.Action, row.OnVersion,
			strings.Join(also, ", "), strings.Join(row.Headers, ", ")))
	}
	before, got, _ := strings.Cut(string(testutil.MustGet(os.ReadFile(page))(t)), head)
	if *update {
		testutil.Must(t, os.WriteFile(page, []byte(before+table), 0o644))
	} else if head+got != table {
		t.Errorf("the table in %s is not that of rights.go; run go test ./s3api -run %s -update", page, t.Name())
	}
}
