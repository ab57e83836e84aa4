package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type status struct {
	Ready     bool
	Attention []struct{ Kind, What string }
	Backups   struct {
		Last *struct{ ID string }
	}
}

func statusOf(t *testing.T, s *harness.Server) (st status) {
	t.Helper()
	testutil.Must(t, json.Unmarshal([]byte(testutil.MustGet(s.CLI("status", "--json"))(t)), &st))
	return st
}

func (s status) backupProblems() (text string) {
	for _, p := range s.Attention {
		if p.Kind == "backup" {
			text += p.What + "\n"
		}
	}
	return text
}

// backupCommand runs "aureole backup" for a server, with the passphrase.
func backupCommand(t *testing.T, s *harness.Server, args ...string) (string, error) {
	t.Helper()
	return aureole(t, []string{passphrase, "AUREOLE_DATA=" + s.Data[0]}, append([]string{"backup"}, args...)...)
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

// wantUnreadable fails if a file below dir contains one of the texts.
func wantUnreadable(t *testing.T, dir string, texts ...string) {
	t.Helper()
	testutil.Must(t, filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil // a running server removes files
		}
		data, _ := os.ReadFile(name)
		for _, text := range texts {
			if bytes.Contains(data, []byte(text)) {
				t.Errorf("%s contains %.40q", name, text)
			}
		}
		return nil
	}))
}

func putObject(t *testing.T, c *s3.Client, bucket, key string, body []byte) *s3.PutObjectOutput {
	t.Helper()
	return testutil.MustGet(c.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: &bucket, Key: &key, Body: bytes.NewReader(body),
	}))(t)
}

func wantObject(t *testing.T, c *s3.Client, bucket, key string, want []byte) {
	t.Helper()
	out := testutil.MustGet(c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key}))(t)
	defer out.Body.Close()
	if got := testutil.MustGet(io.ReadAll(out.Body))(t); !bytes.Equal(got, want) {
		t.Errorf("%s/%s has %d bytes that differ from the %d that were written", bucket, key, len(got), len(want))
	}
}

// empty deletes all versions of a bucket that fill has made.
func empty(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	ctx := t.Context()
	remove := func(key, version *string) {
		in := &s3.DeleteObjectInput{Bucket: &bucket, Key: key, VersionId: version}
		if bucket == "locked" {
			in.BypassGovernanceRetention = aws.Bool(true)
		}
		testutil.MustGet(c.DeleteObject(ctx, in))(t)
	}
	list := testutil.MustGet(c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: &bucket}))(t)
	for _, v := range list.Versions {
		if strings.HasPrefix(*v.Key, "held/") {
			testutil.MustGet(c.PutObjectLegalHold(ctx, &s3.PutObjectLegalHoldInput{
				Bucket: &bucket, Key: v.Key, LegalHold: &types.ObjectLockLegalHold{Status: "OFF"},
			}))(t)
		}
		remove(v.Key, v.VersionId)
	}
	for _, m := range list.DeleteMarkers {
		remove(m.Key, m.VersionId)
	}
}

func TestServerBacksItselfUp(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{Standalone: true})
	c, place, body := client(t, s), filepath.Join(t.TempDir(), "backups"), harness.Bytes(1, 5<<20)
	testutil.MustGet(c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("confidential")}))(t)
	putObject(t, c, "confidential", "large", body)
	if st := statusOf(t, s); st.Backups.Last != nil || st.backupProblems() != "" {
		t.Fatalf("a new server has the status %+v, want no backup and no problem", st)
	}
	wantText(t, testutil.MustGet(s.CLI("status"))(t), "none   (no schedule")
	awaitProblem := func(want string) {
		t.Helper()
		testutil.EventuallySucceeds(t, "the problem is "+want, func() error {
			st := statusOf(t, s)
			if got := st.backupProblems(); !st.Ready || !strings.Contains(got, want) || want == "" && got != "" {
				return fmt.Errorf("%+v", st)
			}
			return nil
		})
	}
	files := func(pattern string) []string { return testutil.MustGet(filepath.Glob(place + pattern))(t) }
	schedule := func(flag, value string) {
		testutil.MustGet(backupCommand(t, s, "schedule", place, flag, value, "--keep", "1", "--rate", "0"))(t)
	}

	testutil.MustGet(backupCommand(t, s, place, "--encrypt", "--rate", "0"))(t)
	manual := statusOf(t, s).Backups.Last.ID
	wantUnreadable(t, place, "confidential", string(body[:32]), `"format"`)
	out, _ := aureole(t, nil, "backup", "list", place)
	wantText(t, out, "no passphrase was given")

	// The verification finds damage, and the next backup repairs that.
	for _, name := range files("/data/*/*") {
		if data := testutil.MustGet(os.ReadFile(name))(t); len(data) > len(body) {
			data[100]++
			testutil.Must(t, os.WriteFile(name, data, 0o600))
		}
	}
	schedule("--at", time.Now().UTC().Add(12*time.Hour).Format("15:04"))
	awaitProblem("1 files of the backups")
	first := statusOf(t, s).Backups.Last.ID
	schedule("--every", "1s")
	awaitProblem("")
	testutil.Eventually(t, "the first scheduled backup is removed", func() bool {
		return len(files("/backups/"+first+"*")) == 0
	})
	if len(files("/backups/"+manual+"*")) != 1 {
		t.Error("the schedule has removed a backup that was made by hand")
	}

	testutil.Must(t, os.Rename(place+"/key", place+".key"))
	awaitProblem("has failed")
	testutil.MustGet(s.CLI("admin", "master-key", "rotate"))(t)
	s.Kill()
	testutil.Must(t, os.Rename(place+".key", place+"/key"))
	testutil.Must(t, s.Start())
	awaitProblem("")
	s.Kill()
	wantUnreadable(t, filepath.Dir(s.LogFile), "battery staple")

	restored := directories(t, 1)
	testutil.MustGet(aureole(t, []string{passphrase}, "restore", place, "--data", restored[0]))(t)
	before := files("/backups/*")
	restart(t, s, restored...)
	wantObject(t, client(t, s), "confidential", "large", body)
	_, refusal := backupCommand(t, s, place)
	wantText(t, fmt.Sprint(refusal), "unconfirmed copy")
	testutil.MustGet(backupCommand(t, s, "verify", place))(t)
	testutil.MustGet(backupCommand(t, s, "unschedule"))(t)
	awaitProblem("")
	if after := files("/backups/*"); !slices.Equal(before, after) {
		t.Errorf("the restored server has changed the backups from %q to %q", before, after)
	}
}

func TestBucketIsRestoredIntoARunningServer(t *testing.T) {
	t.Parallel()
	s, vault := harness.Start(t, harness.Options{TLS: true}), harness.Start(t, harness.Options{Standalone: true})
	ctx, c := t.Context(), client(t, s)
	fill(t, s)
	want := describe(t, c)
	testutil.MustGet(client(t, vault).CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String("vault")}))(t)
	testutil.MustGet(aureole(t, append(vault.AWSEnv(), passphrase), "backup", "schedule", "s3://vault/a", "--rate", "0",
		"--data", s.Data[0], "--endpoint-url", vault.Endpoint))(t)
	testutil.Eventually(t, "a backup is complete", func() bool { return statusOf(t, s).Backups.Last != nil })
	id := statusOf(t, s).Backups.Last.ID
	restore := func(args ...string) string {
		out, _ := backupCommand(t, s, append([]string{"restore-bucket", "--id", id}, args...)...)
		return out
	}

	empty(t, c, "plain")
	empty(t, c, "locked")
	testutil.MustGet(c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: aws.String("locked")}))(t)
	wantText(t, restore("locked", "--to", "plain"), "needs Object Lock")
	wantText(t, restore("plain/tagged/"), ": 6 versions restored")
	wantText(t, restore("plain"), " 6 already existed")
	wantText(t, restore("locked"), "The bucket is new")
	same(t, want, describe(t, c))

	putObject(t, c, "plain", "tagged/100", []byte("newer"))
	wantText(t, restore("plain"), "1 were skipped")
	wantObject(t, c, "plain", "tagged/100", []byte("newer"))
	wantText(t, restore("plain/tagged/100", "--to", "former"), ": 1 versions restored")
	wantObject(t, c, "former", "tagged/100", harness.Bytes(uint64(100+len("tagged/100")), 100))
	noSnapshots(t, s)
}
