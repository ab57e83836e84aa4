//go:build migration

package migration

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// startMinIOOn starts a MinIO without a KMS on pools, which are patterns below the returned directory.
func startMinIOOn(t *testing.T, variable string, pools ...string) (m *minioServer, dir string) {
	m, dir = &minioServer{store: connect("http://"+freeAddress(t), minioRoot, "old-root-password")}, t.TempDir()+"/"
	for _, pool := range pools {
		m.drives = append(m.drives, dir+pool)
	}
	m.variables = []string{
		"MINIO_ROOT_USER=" + m.access, "MINIO_ROOT_PASSWORD=" + m.secret, "MINIO_CI_CD=1", "MINIO_UPDATE=off",
		"MINIO_BROWSER=off", variable,
	}
	m.start(t)
	return m, dir
}

func TestDrivesOfOtherLayouts(t *testing.T) {
	for name, c := range map[string]struct {
		variable           string
		pools, lost, short []string // short are too few drives
	}{
		"one drive": {"MINIO_COMPRESSION_ENABLE=on", []string{"a"}, nil, nil},
		"two pools of 3+2": {
			"MINIO_ERASURE_SET_DRIVE_COUNT=5", []string{"a{1...10}", "b{1...5}"},
			[]string{"a1", "a2", "a8", "b3", "b5"}, []string{"a{1...10}", "b{1...5}", "a{1...5}"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, dir := startMinIOOn(t, c.variable, c.pools...)
			m.create(t, "bucket")
			m.setVersioning(t, "bucket", types.BucketVersioningStatusEnabled)
			inParallel(40, func(i int) { m.put(t, "bucket", fmt.Sprint(i%3, "/", i), i*i*i*37) })
			for i := range 200 { // too many to stay in memory
				m.put(t, "bucket", "versions", i)
			}
			testutil.MustGet(m.CreateMultipartUpload(t.Context(),
				&s3.CreateMultipartUploadInput{Bucket: new("bucket"), Key: new("begun")}))(t)
			m.stop()
			for _, drive := range c.lost {
				testutil.Must(t, os.Rename(dir+drive, dir+drive+".lost"))
			}
			server, to := startServer(t)
			before := harness.TreeSums(t, dir)
			for _, drives := range c.short {
				if _, err := server.CLI("migrate", "minio", dir+drives); !strings.Contains(fmt.Sprint(err), "too few") {
					t.Errorf("the migration of only %s returned %v, want too few drives", drives, err)
				}
			}
			migrate(t, server, m.variables, append([]string{"minio", trusted}, m.drives...)...).wantSkipped(t, "all")
			if !maps.Equal(harness.TreeSums(t, dir), before) {
				t.Error("the migration has changed the drives")
			}
			for _, drive := range c.lost {
				testutil.Must(t, os.Rename(dir+drive+".lost", dir+drive))
			}
			m.start(t)
			if n := (&comparison{source: m.store}).all(t, to); n != 240 {
				t.Errorf("compared %d versions, want 240", n)
			}
		})
	}
}

func TestHowToForDrives(t *testing.T) {
	m, dir := startMinIOOn(t, "MINIO_ADDRESS="+freeAddress(t), "disk{1...4}")
	m.create(t, "photos")
	m.put(t, "photos", "cat.jpg", 1000)
	m.stop()
	server, to := startServer(t)
	out := runHowTo(t, server, "migrate-minio-drives.md",
		append(m.variables, "DRIVES="+dir+"disk{1...4}", "AWS_ENDPOINT_URL="+to.url)...)
	if !strings.Contains(out, "PUT cat.jpg") || !strings.HasSuffix(out, "new\n") {
		t.Errorf("the commands have printed %s, want the old object in Aureole and the new object in MinIO", out)
	}
}

func TestMinIOsClientIsPointedToTheDifferences(t *testing.T) {
	_, to := startServer(t)
	for line, want := range map[string]string{
		"ready new": "is ready", "admin info new": "docs/reference/minio.md",
		"admin user add new ann ann-secret": "docs/reference/minio.md",
		"quota info new/bucket":             "docs/reference/minio.md",
	} {
		out, errOut, _ := harness.Try(t, harness.Command{
			Path: program(t, "mc"), Args: strings.Fields(line), Env: []string{to.alias("new")},
		})
		if !strings.Contains(out+errOut, want) {
			t.Errorf("mc %s has printed %s%s, want %q", line, out, errOut, want)
		}
	}
}
