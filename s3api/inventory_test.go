package s3api_test

import (
	"compress/gzip"
	"crypto/md5"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/aureole-cloud/aureole/core/s3/inventory"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// inventoryOf returns the configuration "i" of a report in the bucket dst, with pairs of texts replaced.
func inventoryOf(replacements ...string) string {
	return strings.NewReplacer(replacements...).Replace(`<InventoryConfiguration><Id>i</Id><IsEnabled>true</IsEnabled>
		<Destination><S3BucketDestination><Bucket>arn:aws:s3:::dst</Bucket><Format>CSV</Format><Prefix>r</Prefix>
		</S3BucketDestination></Destination><IncludedObjectVersions>All</IncludedObjectVersions>
		<Filter><Prefix>k</Prefix></Filter><Schedule><Frequency>Daily</Frequency></Schedule>
		<OptionalFields><Field>EncryptionStatus</Field><Field>Size</Field></OptionalFields></InventoryConfiguration>`)
}

func (f *fixture) acceptInventories(t *testing.T, source string) {
	wantBody(t, f.do("PUT", "/dst?policy", `{"Statement": {"Effect": "Allow", "Action": "s3:PutObject",
		"Principal": {"Service": "s3.amazonaws.com"}, "Resource": "arn:aws:s3:::dst/*", "Condition": {"StringEquals": {
		"aws:SourceArn": "arn:aws:s3:::`+source+`", "aws:SourceAccount": "`+testAccount+`",
		"s3:x-amz-acl": "bucket-owner-full-control"}}}}`), 204)
}

// stepInventory takes each step with a new Service, as after a restart. Each page of the bucket src becomes a file.
func (f *fixture) stepInventory(steps int) (st inventory.Status) {
	for ; steps > 0 && st.Manifest == ""; steps-- {
		s := inventory.Service{Store: f.store, Objects: f.objects, FileBytes: 1}
		_, err := s.Step(f.t.Context(), object.InventoryName{Bucket: "src", ID: "i"})
		st = testutil.MustGet(s.Status(f.t.Context(), testAccount, "src"))(f.t)[0]
		if (err != nil) != (st.Failure != "") {
			f.t.Fatalf("the step returned %v, but the status is %+v", err, st)
		}
	}
	return st
}

// inventoryFiles finishes the report, checks its manifests, and returns its schema and the contents of its files.
func (f *fixture) inventoryFiles(t *testing.T) (schema string, contents []string) {
	st := f.stepInventory(10)
	directory := "/dst/r/src/i/" + st.Last.Format("2006-01-02T15-04Z")
	text := f.do("GET", directory+"/manifest.json", "").body
	wantBody(t, f.do("GET", directory+"/manifest.checksum", ""), 200, fmt.Sprintf("%x\n", md5.Sum([]byte(text))))
	var m struct {
		FileSchema string
		Files      []struct {
			Key, MD5checksum string
			Size             int
		}
	}
	testutil.Must(t, json.Unmarshal([]byte(text), &m))
	links := f.do("GET", "/dst/r/src/i/hive/dt%3D"+st.Last.Format("2006-01-02-15-04")+"/symlink.txt", "")
	for _, file := range m.Files {
		wantBody(t, links, 200, "s3://dst/"+file.Key)
		data := f.do("GET", "/dst/"+file.Key, "").body
		if len(data) != file.Size || fmt.Sprintf("%x", md5.Sum([]byte(data))) != file.MD5checksum {
			t.Errorf("the manifest's %+v does not describe the file of %d bytes", file, len(data))
		}
		contents = append(contents, data)
	}
	return m.FileSchema, contents
}

func TestInventoryContinuesBehindADeletedVersion(t *testing.T) {
	f := start(t)
	f.bucket("src")
	f.bucket("dst")
	f.acceptInventories(t, "src")
	_, root := f.iam.Root()
	put := func(key string) string {
		in := &object.PutInput{Bucket: "src", Key: key, Body: strings.NewReader("x"), Size: 1}
		return testutil.MustGet(f.objects.Put(t.Context(), root.Principal, in))(t).VersionID
	}
	var want []string
	for i := range 998 {
		put(fmt.Sprintf("k%03d", i))
		want = append(want, fmt.Sprintf("src,k%03d,,true,false,1,NOT-SSE", i))
	}
	versioning := func(status string) {
		f.do("PUT", "/src?versioning", enclose("VersioningConfiguration", enclose("Status", status)))
	}
	versioning("Enabled")
	oldest := put("kv")
	versioning("Suspended")
	put("kv") // the last entry of the first page
	versioning("Enabled")
	marker := testutil.MustGet(f.objects.Delete(t.Context(), root.Principal,
		&object.DeleteInput{Bucket: "src", Key: "kv"}))(t).VersionID
	const odd = "kz/a b+\",\né"
	want = append(want, "src,kv,"+marker+",true,true,,", "src,kv,,false,false,1,NOT-SSE",
		"src,kv,"+oldest+",false,false,1,NOT-SSE", "src,kz/a+b%2B%22%2C%0A%C3%A9,"+put(odd)+",true,false,1,NOT-SSE")
	put("outside")

	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf("CSV", "Parquet")), 204)
	f.stepInventory(1) // the next configuration must not inherit this file
	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf()), 204)
	f.stepInventory(1)
	if list := f.do("GET", "/dst", "").body; strings.Contains(list, "manifest") {
		t.Errorf("an unfinished report has a manifest: %s", list)
	}
	wantBody(t, f.do("DELETE", "/src/kv?versionId=null", ""), 204)
	schema, files := f.inventoryFiles(t)
	var got []string
	for _, data := range files {
		text := testutil.MustGet(gzip.NewReader(strings.NewReader(data)))(t)
		for _, row := range testutil.MustGet(csv.NewReader(text).ReadAll())(t) {
			got = append(got, strings.Join(row, ","))
		}
	}
	if schema != "Bucket, Key, VersionId, IsLatest, IsDeleteMarker, Size, EncryptionStatus" || len(files) != 2 ||
		!slices.Equal(got, want) {
		t.Errorf("got %d files of %s that end with %q, want 2 with %q", len(files), schema, got[997:], want[997:])
	}

	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf("CSV", "Parquet", "All", "Current")), 204)
	_, files = f.inventoryFiles(t)
	type row struct {
		Key  string `parquet:"key"`
		Size int64  `parquet:"size,optional"`
	}
	rows := testutil.MustGet(parquet.Read[row](strings.NewReader(files[0]), int64(len(files[0]))))(t)
	if len(rows) != 999 || rows[998] != (row{odd, 1}) {
		t.Errorf("the current versions end with %v, want k997 and %q", rows[997:], odd)
	}
}

func TestInventoryNeedsTheConsentOfItsDestination(t *testing.T) {
	f := start(t)
	f.bucket("src")
	fails := func(want string, replacements ...string) {
		t.Helper()
		wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf(replacements...)), 204)
		if st := f.stepInventory(2); !strings.Contains(st.Failure, want) || st.Manifest != "" {
			t.Errorf("the status is %+v, want no report, and the failure %q", st, want)
		}
	}
	fails("does not exist")
	f.bucket("dst")
	fails("must allow s3.amazonaws.com")
	f.acceptInventories(t, "src")
	fails("does not belong", "<Format>", "<AccountId>111122223333</AccountId><Format>")
	fails("KMS key", "<Format>", "<Encryption><SSE-KMS><KeyId>alias/aws/s3</KeyId></SSE-KMS></Encryption><Format>")
	fails("must exist", "<Format>", "<Encryption><SSE-KMS><KeyId>alias/none</KeyId></SSE-KMS></Encryption><Format>")
	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf(">r<", ">r\nr<")), 400, "control character")
	fails("", "true", "false")
	f.acceptInventories(t, "other")
	fails("must allow", "<Format>", "<Encryption><SSE-S3/></Encryption><Format>")
	f.acceptInventories(t, "src")
	manifest := f.do("GET", strings.TrimPrefix(f.stepInventory(2).Manifest, "s3:/"), "")
	wantBody(t, manifest, 200, `"files": []`)
	if manifest.header.Get("x-amz-server-side-encryption") != "AES256" {
		t.Errorf("the manifest has the headers %v, want SSE-S3", manifest.header)
	}

	s := inventory.Service{Store: f.store, Objects: f.objects}
	if all, err := s.Status(t.Context(), "111122223333", "src"); err == nil {
		t.Errorf("another account got the status %v", all)
	}
	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf("CSV", "ORC")), 501, "ORC")
	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf("Size", "ObjectLockEventHoldStatus")), 501, "EventHold")
	wantBody(t, f.do("PUT", "/src?policy", `{"Statement": {"Effect": "Deny", "Principal": "*",
		"Action": "s3:PutInventoryConfiguration", "Resource": "arn:aws:s3:::src",
		"Condition": {"ForAnyValue:StringEquals": {"s3:InventoryAccessibleOptionalFields": "ObjectOwner"}}}}`), 204)
	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf("Size", "ObjectOwner")), 403)
	wantBody(t, f.do("PUT", "/src?inventory&id=i", inventoryOf()), 204)
}
