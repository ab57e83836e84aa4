//go:build migration

package migration

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var objects = flag.Int("migration.objects", 20_000, "versions in the MinIO of TestMinIO")

const (
	minioRoot = "old-root"
	trusted   = "--operator-account"
)

// minioServer is a MinIO with four drives, a KMS, and compression of *.txt.
type minioServer struct {
	*store
	drives    []string
	variables []string
	stop      func()
}

func startMinIO(t *testing.T) *minioServer {
	m := &minioServer{store: connect("http://"+freeAddress(t), minioRoot, "old-root-password")}
	m.drives = []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
	m.variables = []string{
		"MINIO_ROOT_USER=" + m.access, "MINIO_ROOT_PASSWORD=" + m.secret, "MINIO_CI_CD=1", "MINIO_UPDATE=off",
		"MINIO_BROWSER=off", "MINIO_KMS_SECRET_KEY=key:" + strings.Repeat("A", 43) + "=", "MINIO_COMPRESSION_ENABLE=on",
		"MINIO_COMPRESSION_EXTENSIONS=.txt", "MINIO_SCANNER_SPEED=slowest", m.alias("old"),
	}
	m.start(t)
	return m
}

func (m *minioServer) start(t *testing.T) {
	m.stop = daemon(t, m.responds(t), m.variables, "minio",
		append([]string{"server", "--address", strings.TrimPrefix(m.url, "http://")}, m.drives...)...)
}

// alias returns the variable by which mc knows a store.
func (s *store) alias(name string) string {
	return "MC_HOST_" + name + "=" + strings.Replace(s.url, "//", "//"+s.access+":"+s.secret+"@", 1)
}

func (m *minioServer) mc(t *testing.T, lines ...string) {
	for _, line := range lines {
		harness.Run(t, harness.Command{Path: program(t, "mc"), Args: strings.Fields(line), Env: m.variables})
	}
}

// accessKeys are those that addUsers makes. Each has the secret KEY-secret.
var accessKeys = []string{"ann", "bob", "off", "backup", "ann-app", "ann-reader", "root-app"}

func (m *minioServer) addUsers(t *testing.T) {
	policy := func(statements string) string {
		file := filepath.Join(t.TempDir(), "policy.json")
		testutil.Must(t, os.WriteFile(file, []byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), 0o600))
		return file
	}
	for _, user := range accessKeys[:4] {
		m.mc(t, "admin user add old "+user+" "+user+"-secret")
	}
	account := func(parent, key string) string {
		return fmt.Sprintf("admin user svcacct add old %s --access-key %s --secret-key %[2]s-secret", parent, key)
	}
	m.mc(t, "admin policy create old home "+policy(`{"Effect":"Allow","Action":["admin:ServerInfo"]},`+
		`{"Effect":"Allow","Action":["s3:GetObject","s3:DeleteObject"],`+
		`"Resource":["arn:aws:s3:::homes/${aws:username}/*"]},`+
		`{"Effect":"Allow","Action":["s3:ListBucket"],"Resource":["arn:aws:s3:::homes"]}`),
		"admin policy attach old home --user ann", "admin group add old readers bob off",
		"admin policy attach old readonly --group readers", "admin user disable old off",
		"admin policy attach old readwrite --user backup", account("ann", "ann-app"),
		account(m.access, "root-app")+" --expiry "+time.Now().AddDate(0, 0, 9).Format(time.DateOnly),
		account("ann", "ann-reader")+" --policy "+
			policy(`{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::*"]}`))
	m.create(t, "homes")
	m.put(t, "homes", "ann/file", 1)
	m.put(t, "homes", "bob/file", 1)
}

// rights returns which of some requests succeed with each key.
func rights(t *testing.T, url string) map[string]string {
	all := map[string]string{}
	for _, key := range accessKeys {
		s, bucket := connect(url, key, key+"-secret"), new("homes")
		note := func(_ any, err error) { all[key] += map[bool]string{true: "+", false: "-"}[err == nil] }
		note(s.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: bucket, Key: new("ann/file")}))
		note(s.HeadObject(t.Context(),
			&s3.HeadObjectInput{Bucket: bucket, Key: new("bob/file"), VersionId: new("null")}))
		note(s.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: bucket, Key: new("ann/none")}))
		note(s.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: bucket}))
	}
	return all
}

func restic(t *testing.T, url string, args ...string) {
	harness.Run(t, harness.Command{
		Path: harness.Tool(t, "restic"), Args: append([]string{"--no-cache", "-r", "s3:" + url + "/restic"}, args...),
		Env: append(connect(url, "backup", "backup-secret").env(), "RESTIC_PASSWORD=password"),
	})
}

// addTraps adds what S3's calls alone get wrong, and returns the hidden keys.
func (m *minioServer) addTraps(t *testing.T) map[string]int {
	hidden := map[string]int{
		"plain/0/0.txt/below/deep": 1, "plain/odd/[x]*/below": 1, "plain/gaps/below": 1, "versioned/1/1/below": 2,
	}
	for key, method := range map[string]types.ServerSideEncryption{"gaps": "", "gaps.txt": "",
		"gaps-encrypted": "AES256"} {
		m.upload(t, s3.CreateMultipartUploadInput{
			Bucket: new("plain"), Key: &key, ServerSideEncryption: method, ContentType: new("a/b"),
		}, 2, 5, 9)
	}
	for name, versions := range hidden {
		for range versions {
			bucket, key, _ := strings.Cut(name, "/")
			m.put(t, bucket, key, 50)
		}
	}
	m.mc(t, "quota set old/plain --size 10GiB", "tag set old/plain team=red", "encrypt set sse-s3 old/homes",
		"ilm rule add old/versioned --noncurrent-expire-days 30", "retention set --default governance 3d old/locked")
	return hidden
}

// write changes objects until stop is called.
func (m *minioServer) write(t *testing.T) (stop func()) {
	var stopped atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		previous := ""
		for i := 0; !stopped.Load(); i++ {
			m.put(t, "plain", fmt.Sprint("busy/", i%10), i)
			m.remove(t, "plain", fmt.Sprint("busy/", (i+5)%10), "")
			if i%2 == 1 {
				m.remove(t, "versioned", "busy", previous)
			}
			previous = m.put(t, "versioned", "busy", i)
			time.Sleep(50 * time.Millisecond)
		}
	})
	return func() { stopped.Store(true); writing.Wait() }
}

func TestMinIO(t *testing.T) {
	m := startMinIO(t)
	m.fill(t, *objects)
	m.addUsers(t)
	same := &comparison{source: m.store, hidden: m.addTraps(t)}
	restic(t, m.url, "init")
	restic(t, m.url, "backup", "../../docs")
	check := func(t *testing.T, server *harness.Server, to *store, r report) {
		r.wantSkipped(t)
		if n := same.all(t, to); n != r.Counts["versions"] || n < int64(*objects) {
			t.Errorf("compared %d versions, want at least %d and those of the report", n, *objects)
		}
		t.Log(r.Counts)
		to.checkFilled(t)
		for _, key := range []string{"gaps", "gaps.txt", "gaps-encrypted"} {
			to.wantParts(t, "plain", key, 2, 5, 9)
		}
		if got, want := rights(t, to.url), rights(t, m.url); !maps.Equal(got, want) || want["ann-reader"] != "+---" {
			t.Errorf("the keys have the rights %v, want %v", got, want)
		}
		checkSettings(t, server, to)
		restic(t, to.url, "check", "--read-data")
	}
	var live report
	t.Run("live", func(t *testing.T) {
		server, to := startServer(t)
		stop := m.write(t)
		defer stop()
		migrate(t, server, m.variables, "minio", trusted, m.url)
		stop()
		live = migrate(t, server, m.variables, "minio", trusted, m.url)
		for name := range live.Work {
			if name == "changes in IAM" || name == "versions updated" || name == "bucket settings changed" {
				t.Errorf("the second run has done %v, want only the changed objects", live.Work)
			}
		}
		check(t, server, to, live)
	})
	t.Run("kills", func(t *testing.T) {
		server, to := startServer(t)
		r := migrateWithKills(t, server, live.Counts, m.variables, "minio", trusted, m.url)
		if !maps.Equal(r.Counts, live.Counts) || !slices.Equal(r.Findings, live.Findings) {
			t.Errorf("after the kills, the report is\n%v\nwant\n%v", r, live)
		}
		check(t, server, to, r)
	})
	t.Run("drives", func(t *testing.T) {
		server, to := startServer(t)
		m.stop()
		r := migrate(t, server, m.variables, append([]string{"minio", trusted}, m.drives[1:]...)...)
		m.start(t)
		check(t, server, to, r)
		if next := migrate(t, server, m.variables, "minio", trusted, m.url); next.Work["versions copied"] != 0 ||
			next.ID != r.ID {
			t.Errorf("a live run after that from the drives has done %v, want no copies", next.Work)
		}
	})
}

func checkSettings(t *testing.T, server *harness.Server, to *store) {
	ctx := t.Context()
	lifecycle := testutil.MustGet(to.GetBucketLifecycleConfiguration(ctx,
		&s3.GetBucketLifecycleConfigurationInput{Bucket: new("versioned")}))(t)
	lock := testutil.MustGet(to.GetObjectLockConfiguration(ctx,
		&s3.GetObjectLockConfigurationInput{Bucket: new("locked")}))(t)
	tags := testutil.MustGet(to.GetBucketTagging(ctx, &s3.GetBucketTaggingInput{Bucket: new("plain")}))(t)
	if got := fmt.Sprintln(*lifecycle.Rules[0].NoncurrentVersionExpiration.NoncurrentDays,
		*lock.ObjectLockConfiguration.Rule.DefaultRetention.Days, *tags.TagSet[0].Value); got != "30 3 red\n" {
		t.Errorf("the lifecycle, the default retention and the tag are %q, want 30 3 red", got)
	}
	if out, err := server.CLI("admin", "quota", "list"); !strings.Contains(out, fmt.Sprint(10<<30)) {
		t.Errorf("the quotas are %s, %v, want 10 GiB", out, err)
	}
}

// migrateWithKills kills the command ten times and the server ten times, each time after the target has grown. counts
// are those of a whole migration.
func migrateWithKills(
	t *testing.T, server *harness.Server, counts map[string]int64, env []string, args ...string,
) report {
	// The rate keeps a run from ending between two kills.
	args = append(args, "--rate", fmt.Sprint(counts["bytes"]/10))
	operator := connect(server.Endpoint, server.AccessKey, server.SecretKey)
	stored := func() (versions int64) {
		for _, b := range testutil.MustGet(operator.ListBuckets(t.Context(), nil))(t).Buckets {
			var q struct{ UsedObjects int64 }
			out := testutil.MustGet(server.CLI("admin", "quota", "get", "--bucket", *b.Name))(t)
			testutil.Must(t, json.Unmarshal([]byte(out), &q))
			versions += q.UsedObjects
		}
		return versions
	}
	begun := func(after time.Time) bool {
		var runs []struct{ Started time.Time }
		testutil.Must(t, json.Unmarshal([]byte(testutil.MustGet(server.CLI("migrate", "report"))(t)), &runs))
		return len(runs) > 0 && runs[0].Started.After(after)
	}
	started, cmd := time.Now(), startMigration(t, server, env, args...)
	var at []int64
	for kill := range int64(20) {
		var n int64
		for due, deadline := false, time.Now().Add(5*time.Minute); !due; time.Sleep(300 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("the migration stays at %d versions", n)
			}
			testutil.Must(t, cmd.Process.Signal(syscall.SIGSTOP)) // a slow count must not let the run reach its end
			n = stored()
			due = n > counts["versions"]*kill/25 && begun(started)
			testutil.Must(t, cmd.Process.Signal(syscall.SIGCONT))
		}
		at = append(at, n)
		if kill%2 == 0 {
			server.Kill()
			testutil.Must(t, server.Start())
			continue
		}
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if cmd.ProcessState.Exited() {
			t.Fatalf("the migration has ended before kill %d: %s", kill, cmd.Stderr)
		}
		started, cmd = time.Now(), startMigration(t, server, env, args...)
	}
	t.Logf("killed at %v versions", at)
	return awaitReport(t, cmd)
}

func TestChangedUsersOfMinIO(t *testing.T) {
	m := startMinIO(t)
	m.addUsers(t)
	server, to := startServer(t)
	dry := migrate(t, server, m.variables, "minio", trusted, "--dry-run", m.url)
	first := migrate(t, server, m.variables, "minio", trusted, m.url)
	first.wantSkipped(t)
	if got, want := dry.Work["changes in IAM"], first.Work["changes in IAM"]; got != want {
		t.Errorf("the dry run has counted %d changes in IAM, want the %d of the run", got, want)
	}
	m.mc(t, "admin user enable old off", "admin group rm old readers bob", "admin user rm old backup",
		"admin user svcacct edit old root-app --secret-key another-secret",
		"admin policy attach old readonly --user ann",
		"admin policy detach old home --user ann")
	migrate(t, server, m.variables, "minio", trusted, m.url).wantSkipped(t)
	if got, want := rights(t, to.url), rights(t, m.url); !maps.Equal(got, want) {
		t.Errorf("the keys have the rights %v, want %v", got, want)
	}
	testutil.Must(t, connect(to.url, "root-app", "another-secret").responds(t)())
}

func TestHowTosForMinIOAndS3(t *testing.T) {
	for _, page := range []string{"migrate-minio.md", "migrate-s3.md"} {
		m := startMinIO(t)
		m.create(t, "photos")
		m.put(t, "photos", "cat.jpg", 1000)
		server, to := startServer(t)
		runHowTo(t, server, page, "OLD="+m.url, "NEW="+to.url, "OLD_KEY="+m.access, "OLD_SECRET="+m.secret)
		if page == "migrate-minio.md" { // the buckets are in a new account
			to = connect(to.url, m.access, m.secret)
		}
		(&comparison{source: m.store}).version(t, to, "photos", "cat.jpg", "")
		m.describe(t, "photos", "after-the-switch.txt", "") // by the way back
	}
}
