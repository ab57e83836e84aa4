//go:build migration

package migration

import (
	"crypto/md5"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	smallObjects = flag.Int("bench.small", 4000, "objects of 4 KiB")
	largeObjects = flag.Int("bench.large", 16, "objects of 64 MiB")
	manyObjects  = flag.Int("bench.many", 1_000_000, "objects for the measurement of memory")
)

// rcloneRemote returns the variables by which rclone knows a store.
func (s *store) rcloneRemote(name string) (env []string) {
	for _, setting := range []string{
		"TYPE=s3", "PROVIDER=Minio", "ENDPOINT=" + s.url, "ACCESS_KEY_ID=" + s.access, "SECRET_ACCESS_KEY=" + s.secret,
	} {
		env = append(env, "RCLONE_CONFIG_"+name+"_"+setting)
	}
	return env
}

// TestMeasureSpeed prints how long each tool takes to copy one bucket of one MinIO into an empty server.
func TestMeasureSpeed(t *testing.T) {
	m := startMinIO(t)
	for _, load := range []struct {
		bucket      string
		count, size int
	}{{"small", *smallObjects, 4 << 10}, {"large", *largeObjects, 64 << 20}} {
		b := load.bucket
		m.create(t, b)
		inParallel(load.count, func(i int) { m.put(t, b, fmt.Sprintf("%d/%d", i/500, i), load.size) })
		for _, tool := range []string{"mc", "rclone", "live", "drives"} {
			t.Run(b+"/"+tool, func(t *testing.T) {
				server, to := startServer(t)
				to.create(t, b)
				flags := []string{"minio", "--overwrite", "--no-users", "--bucket", b}
				syscall.Sync()
				start := time.Now()
				switch tool {
				case "mc":
					harness.Run(t,
						harness.Command{Path: program(t, tool), Env: []string{m.alias("old"), to.alias("new")},
							Args: []string{"mirror", "--quiet", "old/" + b, "new/" + b}})
				case "rclone": // with as many transfers as the migration, and without requests that it can do without
					harness.Run(t, harness.Command{
						Path: program(t, tool), Env: append(m.rcloneRemote("OLD"), to.rcloneRemote("NEW")...),
						Args: []string{"sync", "--transfers=16", "--checksum", "--fast-list", "old:" + b, "new:" + b},
					})
				case "live":
					migrate(t, server, m.variables, append(flags, m.url)...)
				case "drives":
					migrate(t, server, m.variables, append(flags, m.drives...)...)
				}
				seconds := time.Since(start).Seconds()
				t.Logf("%.2f s, %.0f objects/s, %.0f MiB/s", seconds, float64(load.count)/seconds,
					float64(load.count*load.size>>20)/seconds)
				if n := len(to.list(t, b, 1000)); n != load.count {
					t.Errorf("the target has %d objects, want %d", n, load.count)
				}
			})
		}
	}
}

// TestMeasureMemory migrates one bucket from an endpoint that computes its objects.
func TestMeasureMemory(t *testing.T) {
	body := []byte("the content")
	sum := md5.Sum(body)
	from := fakeS3(t, func(w http.ResponseWriter, r *http.Request) {
		first, _ := strconv.Atoi(r.FormValue("continuation-token"))
		end := min(first+1000, *manyObjects)
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>", end < *manyObjects)
		for i := first; i < end; i++ {
			fmt.Fprintf(w, fakeEntry, fmt.Sprintf("photos/2020/%040d.jpg", i), 2020, sum)
		}
		fmt.Fprintf(w, "<NextContinuationToken>%d</NextContinuationToken></ListBucketResult>", end)
	}, func(w http.ResponseWriter, _ string) {
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum))
		w.Write(body)
	})
	measureMemory(t, from.env(), "s3", from.url)
}

// TestMeasureMemoryWithMinIO migrates one bucket from a drive, and from the MinIO on that drive. Uploads would take an
// hour, so the keys are links to the file of one small object, which does not have its own name in it.
func TestMeasureMemoryWithMinIO(t *testing.T) {
	m, dir := startMinIOOn(t, "MINIO_SCANNER_SPEED=slowest", "drive")
	m.create(t, "many")
	m.put(t, "many", "first", 11)
	m.stop()
	journal := testutil.MustGet(os.ReadFile(dir + "drive/many/first/xl.meta"))(t)
	original := dir + "drive/many/first/xl.meta"
	for i := 1; i < *manyObjects; i++ {
		file := fmt.Sprintf("%sdrive/many/%d/%040d.jpg/xl.meta", dir, i/1000, i)
		testutil.Must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		if i%1000 == 0 { // a file has a limited number of links
			original = file
			testutil.Must(t, os.WriteFile(file, journal, 0o600))
		} else {
			testutil.Must(t, os.Link(original, file))
		}
	}
	t.Run("drives", func(t *testing.T) { measureMemory(t, m.variables, "minio", trusted, dir+"drive") })
	t.Run("live", func(t *testing.T) {
		m.start(t)
		measureMemory(t, m.variables, "minio", trusted, m.url)
	})
}

func measureMemory(t *testing.T, env []string, args ...string) {
	server, _ := startServer(t)
	cmd := startMigration(t, server, env, args...)
	r := awaitReport(t, cmd)
	peak := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10
	t.Logf("%d MiB for %v", peak, r.Counts)
	if peak >= 300 || r.Counts["versions"] != int64(*manyObjects) {
		t.Errorf("want less than 300 MiB for %d versions", *manyObjects)
	}
}
