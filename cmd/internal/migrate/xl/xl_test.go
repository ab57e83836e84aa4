package xl

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const testKey = "test:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="

// recording is a copy of the drives d1 to d4, which testdata/record.py has had a real MinIO write.
type recording struct {
	dir  string
	want map[string][]string // what MinIO's API said about the versions of each key

	mu      sync.Mutex
	damaged []string
}

func unpack(t testing.TB) *recording {
	r := &recording{dir: t.TempDir() + "/"}
	packed := testutil.MustGet(os.ReadFile("testdata/drives.tar.gz"))(t)
	archive := tar.NewReader(testutil.MustGet(gzip.NewReader(bytes.NewReader(packed)))(t))
	for h, err := archive.Next(); !errors.Is(err, io.EOF); h, err = archive.Next() {
		testutil.Must(t, err)
		if h.Typeflag == tar.TypeReg {
			r.write(t, h.Name, testutil.MustGet(io.ReadAll(archive))(t))
		}
	}
	testutil.Must(t, json.Unmarshal(r.read(t, "want.json"), &r.want))
	return r
}

func (r *recording) read(t testing.TB, name string) []byte {
	return testutil.MustGet(os.ReadFile(r.dir + name))(t)
}

func (r *recording) write(t testing.TB, name string, data []byte) {
	testutil.Must(t, os.MkdirAll(filepath.Dir(r.dir+name), 0o700))
	testutil.Must(t, os.WriteFile(r.dir+name, data, 0o600))
}

// open opens the drives with the given digits.
func (r *recording) open(t testing.TB, key, drives string) (*Deployment, error) {
	c := Config{KMSKey: key, Damaged: func(path string, _ error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.damaged = append(r.damaged, path)
	}}
	for _, n := range drives {
		c.Drives = append(c.Drives, r.dir+"d"+string(n))
	}
	d, err := Open(c)
	if err == nil {
		t.Cleanup(func() { d.Close() })
	}
	return d, err
}

func describe(v *Version) (string, error) {
	if v.DeleteMarker {
		return v.ID + " marker", nil
	}
	c, err := v.Content()
	if err != nil {
		return "", err
	}
	body, sum := c.Body(), md5.New()
	defer body.Close()
	_, err = io.Copy(sum, body)
	return fmt.Sprintf("%s %d %s %x %s", v.ID, v.Size(), c.ETag, sum.Sum(nil),
		c.Header.Get("X-Amz-Checksum-Crc32")), err
}

// check reads all keys. The keys in failing must have an error, and the others must be as recorded.
func (r *recording) check(t *testing.T, key, drives string, failing ...string) {
	t.Helper()
	var seen sync.Map
	testutil.Must(t, testutil.MustGet(r.open(t, key, drives))(t).Walk("bucket", func(o *Object) error {
		var got []string
		err := o.Err
		for _, v := range o.Versions {
			line, failure := describe(v)
			got, err = append(got, line), errors.Join(err, failure)
		}
		fails := slices.Contains(failing, o.Key)
		if fails != (err != nil) || !fails && !slices.Equal(got, r.want[o.Key]) {
			t.Errorf("drives %s: %s is %q, %v; want %q, failure %t", drives, o.Key, got, err, r.want[o.Key], fails)
		}
		if _, twice := seen.LoadOrStore(o.Key, true); twice {
			t.Errorf("drives %s: %s was visited twice", drives, o.Key)
		}
		return nil
	}))
	for name := range r.want {
		if _, ok := seen.Load(name); !ok {
			t.Errorf("drives %s: %s was not visited", drives, name)
		}
	}
}

func TestAnyHalfOfTheDrivesGivesWhatMinIOServed(t *testing.T) {
	r := unpack(t)
	for _, drives := range strings.Fields("1234 4219 12 13 14 23 24 43") {
		r.check(t, testKey, drives)
	}
	if len(r.damaged) > 0 {
		t.Errorf("intact files were reported: %q", r.damaged)
	}
	r.write(t, "d5/.minio.sys/format.json", []byte(`{"format":"xl","id":"x","xl":{"this":"a","sets":[["a"]]}}`))
	for _, drives := range []string{"1", "11", "9", "12345"} {
		if _, err := r.open(t, testKey, drives); err == nil {
			t.Errorf("the drives %s were accepted", drives)
		}
	}
}

func TestEncryptedObjectsFailWithoutTheirKey(t *testing.T) {
	r := unpack(t)
	for _, key := range []string{"", strings.Replace(testKey, "A", "B", 1)} {
		r.check(t, key, "1234", "s3 <é>", "s3-empty", "kms.txt", "s3-parts.txt")
	}
}

func TestDamageIsRepairedUpToTheParityAndNamedBeyond(t *testing.T) {
	for name, damage := range map[string]func(file string, data []byte) error{
		"flipped": func(file string, data []byte) error {
			data[len(data)/2] ^= 1
			return os.WriteFile(file, data, 0o600)
		},
		"cut":  func(file string, data []byte) error { return os.WriteFile(file, data[:len(data)/2], 0o600) },
		"pipe": func(file string, _ []byte) error { return unix.Mkfifo(file, 0o600) },
		"huge": func(file string, _ []byte) error {
			return errors.Join(os.WriteFile(file, []byte("XL2 \x01\x00\x03\x00\xc6\xff\xff\xff\xff"), 0o600),
				os.Truncate(file, 1<<33))
		},
		"link": func(file string, data []byte) error { // to an intact copy, which must not be read
			outside := filepath.Join(t.TempDir(), "copy")
			return errors.Join(os.WriteFile(outside, data, 0o600), os.Symlink(outside, file))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := unpack(t)
			apply := func(drives string) (files []string) {
				for _, file := range []string{"a/xl.meta", "inline/xl.meta", "blocks/*/part.1"} {
					files = append(files, testutil.MustGet(filepath.Glob(r.dir+drives+"/bucket/"+file))(t)...)
				}
				for _, file := range files {
					data := testutil.MustGet(os.ReadFile(file))(t)
					testutil.Must(t, errors.Join(os.Remove(file), damage(file, data)))
				}
				return files
			}
			apply("d[12]")
			r.check(t, testKey, "1234")
			last := apply("d3")
			r.check(t, testKey, "1234", "a", "inline", "blocks")
			if !slices.Contains(r.damaged, last[0]) || !slices.Contains(r.damaged, last[2]) {
				t.Errorf("the files %q were reported, want %s and %s among them", r.damaged, last[0], last[2])
			}
		})
	}
}

func TestOutdatedDriveIsOutvoted(t *testing.T) {
	r := unpack(t)
	older := r.read(t, "d1/bucket/a/xl.meta")
	r.write(t, "d1/bucket/inline/xl.meta", older)
	r.write(t, "d1/bucket/deleted/xl.meta", older)
	r.write(t, "d1/bucket/legacy/xl.json", nil)
	r.want["deleted"], r.want["legacy"] = nil, nil
	testutil.Must(t, errors.Join(os.RemoveAll(r.dir+"d1/bucket/blocks"), os.Symlink(".", r.dir+"d1/bucket/loop")))
	r.check(t, testKey, "1234", "deleted", "legacy")
}

func TestConfigurationIsRead(t *testing.T) {
	d := testutil.MustGet(unpack(t).open(t, testKey, "24"))(t)
	var files sync.Map
	testutil.Must(t, d.WalkIAM(func(name string, document []byte, err error) error {
		files.Store(name, string(document))
		return err
	}))
	if alice, _ := files.Load("users/alice/identity.json"); !strings.Contains(fmt.Sprint(alice), "alice-secret") {
		t.Errorf("the user is %v, want her secret", alice)
	}
	if s := testutil.MustGet(d.Settings("bucket"))(t); !bytes.Contains(s["versioning.xml"], []byte("Enabled")) {
		t.Errorf("the settings are %q, want versioning", s)
	}
	if n := countPools(testutil.MustGet(d.read("pool.bin"))(t)); n != 1 {
		t.Errorf("pool.bin has %d pools, want 1", n)
	}
}

func TestPlainFilesOfOldServersAreObjects(t *testing.T) {
	const abc = " 900150983cd24fb0d6963f7d28e17f72 "
	r := &recording{dir: t.TempDir() + "/", want: map[string][]string{
		"x/parts": {"null 3 e-2" + abc}, "dropped": {"null 3 " + abc}, "cut": nil, "link": nil,
		"dir/": {"null 0  d41d8cd98f00b204e9800998ecf8427e "},
	}}
	const meta = `{"meta":{"etag":"e-2"},"parts":[{"number":1,"size":2},{"number":2,"size":1}]}`
	for name, text := range map[string]string{
		".minio.sys/format.json": `{"format":"fs","id":"x"}`, "bucket/dropped": "abc",
		"bucket/x/parts": "abc", ".minio.sys/buckets/bucket/x/parts/fs.json": meta,
		"bucket/cut": "ab", ".minio.sys/buckets/bucket/cut/fs.json": meta,
	} {
		r.write(t, "d1/"+name, []byte(text))
	}
	testutil.Must(t, errors.Join(os.Mkdir(r.dir+"d1/bucket/dir", 0o700), os.Symlink("dropped", r.dir+"d1/bucket/link")))
	r.check(t, "", "1", "cut", "link")
}

func TestSpecialFileIsNotEvenOpened(t *testing.T) {
	r := unpack(t)
	file := r.dir + "d1/bucket/a/xl.meta"
	testutil.Must(t, errors.Join(os.Remove(file), unix.Mkfifo(file, 0o600)))
	events := testutil.MustGet(unix.InotifyInit1(unix.IN_NONBLOCK))(t)
	defer unix.Close(events)
	testutil.MustGet(unix.InotifyAddWatch(events, file, unix.IN_OPEN))(t)
	r.check(t, testKey, "1234")
	if _, err := unix.Read(events, make([]byte, 1024)); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("reading the events of the file gave %v, want no event", err)
	}
}
