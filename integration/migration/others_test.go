//go:build migration

package migration

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// written has the version IDs of each key, oldest first. It stands in for listings, which these stores get wrong. The
// ID is empty without versioning, and that of a delete marker begins with "-".
type written map[string][]string

// fillWithTraps writes more than a page of keys in one directory, and the keys that sort around a directory.
func (s *store) fillWithTraps(t *testing.T, bucket string, versioned bool) written {
	keys := []string{"data.csv", "data-1/x", "data0", "odd/a b+c%20&=", "odd/ü"}
	for i := range 1010 {
		keys = append(keys, fmt.Sprint("data/", i))
	}
	ids := make([]string, len(keys))
	inParallel(len(keys), func(i int) { ids[i] = s.put(t, bucket, keys[i], i, withPlainHeaders) })
	for key, numbers := range map[string][]int32{"parts": {1, 2, 3}, "gaps": {2, 5, 9}} {
		in := s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key, ContentType: new("a/b")}
		keys, ids = append(keys, key), append(ids, s.upload(t, in, numbers...))
	}
	if !versioned {
		clear(ids)
	}
	w := written{}
	for i, key := range keys {
		w[key] = []string{ids[i]}
	}
	return w
}

func withPlainHeaders(in *s3.PutObjectInput) { withHeaders(in); in.ContentEncoding = nil }

func (w written) check(t *testing.T, from, to *store, bucket string) {
	got, same := to.list(t, bucket, 1000), &comparison{source: from}
	for key, ids := range w {
		var versions, markers []listed
		for i, id := range slices.Backward(ids) {
			if id, marker := strings.CutPrefix(id, "-"); marker {
				markers = append(markers, listed{id: id, marker: true, latest: i == len(ids)-1})
			} else {
				versions = append(versions, listed{id: cmp.Or(id, "null"), latest: i == len(ids)-1})
				same.version(t, to, bucket, key, id)
			}
		}
		want := append(versions, markers...)
		if !slices.EqualFunc(got[key], want, func(a, b listed) bool { a.modified = 0; return a == b }) {
			t.Errorf("%s/%s has the versions %v, want %v", bucket, key, got[key], want)
		}
		delete(got, key)
	}
	if len(got) > 0 {
		t.Errorf("only the target's %s has %v", bucket, got)
	}
	to.wantParts(t, bucket, "parts", 1, 2, 3)
}

func migrateAndCheck(t *testing.T, from *store, buckets map[string]written) {
	server, to := startServer(t)
	r := migrate(t, server, from.env(), "s3", from.url)
	r.wantSkipped(t)
	if r.Counts["versions verified by checksum"] != r.Counts["versions"] || len(r.Findings) > 0 {
		t.Errorf("the report has %v and %v, want all verified and unchanged", r.Counts,
			r.Findings[:min(9, len(r.Findings))])
	}
	from.remove(t, "plain", "data0", "")
	delete(buckets["plain"], "data0")
	from.put(t, "plain", "data/7", 9, withPlainHeaders)
	migrate(t, server, from.env(), "s3", from.url).wantWork(t,
		map[string]int64{"versions deleted": 1, "versions copied": 1, "bytes copied": 9})
	for bucket, w := range buckets {
		w.check(t, from, to, bucket)
	}
}

func TestGarage(t *testing.T) {
	dir, address := t.TempDir(), freeAddress(t)
	from := connect("http://"+address, "GK"+strings.Repeat("1", 24), strings.Repeat("2", 64))
	config := filepath.Join(dir, "garage.toml")
	testutil.Must(t, os.WriteFile(config, fmt.Appendf(nil, `metadata_dir = "%s/meta"
data_dir = "%[1]s/data"
replication_factor = 1
rpc_bind_addr = %q
rpc_public_addr = %[2]q
rpc_secret = %q
[s3_api]
s3_region = "us-east-1"
api_bind_addr = %q
`, dir, freeAddress(t), from.secret, address), 0o600))
	garage := func(line string) harness.Command {
		return harness.Command{Path: program(t, "garage"), Args: strings.Fields("-c " + config + " " + line)}
	}
	ready := func() error { _, _, err := harness.Try(t, garage("status")); return err }
	daemon(t, ready, nil, "garage", garage("server").Args...)
	for _, line := range []string{
		"layout assign -z a -c 1G " + harness.Run(t, garage("node id -q"))[:16], "layout apply --version 1",
		"key import --yes " + from.access + " " + from.secret, "key allow --create-bucket " + from.access,
	} {
		harness.Run(t, garage(line))
	}
	from.create(t, "plain")
	migrateAndCheck(t, from, map[string]written{"plain": from.fillWithTraps(t, "plain", false)})
}

func TestSeaweedFS(t *testing.T) {
	args := []string{
		"server", "-s3", "-ip=127.0.0.1", "-dir=" + t.TempDir(), "-volume.max=100", "-master.volumeSizeLimitMB=64",
		"-master.telemetry=false", "-s3.port.iceberg=0",
	}
	var port int
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		for _, name := range []string{"port.grpc", "port"} {
			port = testutil.MustGet(testutil.FreePort())(t)
			args = append(args, fmt.Sprintf("-%s.%s=%d", service, name, port))
		}
	}
	from := connect(fmt.Sprint("http://127.0.0.1:", port), "weed", "weed-secret")
	daemon(t, from.responds(t), from.env(), "weed", args...)
	from.create(t, "plain", "versioned")
	for _, key := range []string{"m", "m/n", "old", "old-deleted"} {
		from.put(t, "plain", key, 10, withPlainHeaders, withTags)
		from.put(t, "versioned", key, 10, withPlainHeaders)
	}
	from.setVersioning(t, "versioned", "Enabled")
	plain, versioned := from.fillWithTraps(t, "plain", false), from.fillWithTraps(t, "versioned", true)
	for _, key := range []string{"m", "m/n", "old", "old-deleted"} {
		plain[key], versioned[key] = []string{""}, []string{"null"}
	}
	versioned["m"] = []string{""}
	for _, key := range []string{"old", "data.csv", "data.csv", "data.deleted", "data/5"} {
		versioned[key] = append(versioned[key], from.put(t, "versioned", key, 20, withPlainHeaders, withTags))
	}
	for _, key := range []string{"old-deleted", "data.deleted", "data/5"} {
		versioned[key] = append(versioned[key], "-"+from.remove(t, "versioned", key, ""))
	}
	versioned["data/5"] = append(versioned["data/5"], from.put(t, "versioned", "data/5", 30, withPlainHeaders))
	migrateAndCheck(t, from, map[string]written{"plain": plain, "versioned": versioned})
}
