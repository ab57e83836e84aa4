package xl

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// FuzzJournal gives two drives a hostile xl.meta with a right checksum, and reads what they agree on.
func FuzzJournal(f *testing.F) {
	r := unpack(f)
	d := testutil.MustGet(r.open(f, testKey, "12"))(f)
	d.damaged = ignoreDamage
	for _, key := range []string{"a", "versions", "s3 <é>", "kms.txt", "s3-parts.txt", "blocks"} {
		f.Add(key, r.read(f, "d1/bucket/"+key+"/xl.meta"))
	}
	f.Add("a", []byte("XL2 1   \x81\xa8Versions\x91\x81\xa4Type\x02"))
	f.Fuzz(func(t *testing.T, key string, journal []byte) {
		journal = bytes.Clone(journal)
		if list, rest, err := msgp.ReadBytesZC(journal[min(8, len(journal)):]); err == nil && len(rest) >= 5 {
			binary.BigEndian.PutUint32(rest[1:], uint32(xxhash.Sum64(list)))
		}
		entries, err := readJournal(bytes.NewReader(journal), int64(len(journal)))
		if err != nil {
			return
		}
		o, writes := &Object{}, map[write][]*Version{}
		for _, dr := range d.drives {
			_ = o.add(writes, &Version{deployment: d, bucket: "bucket", key: key, dir: "bucket/" + key}, dr, entries)
			for i, e := range entries {
				entries[i].index = e.index%max(1, e.data+e.parity) + 1
			}
		}
		o.elect(writes)
		for _, v := range o.Versions {
			if c, err := v.Content(); err == nil && !v.DeleteMarker {
				body := c.Body()
				if n, err := io.Copy(io.Discard, body); n > v.Size() || err == nil && n != v.Size() {
					t.Errorf("a body of %d bytes gave %d and %v", v.Size(), n, err)
				}
				body.Close()
			}
		}
	})
}

// FuzzSystemFiles covers the parsers of all other files, and of checksums.
func FuzzSystemFiles(f *testing.F) {
	const user = "config/iam/users/alice/identity.json"
	r := unpack(f)
	d := testutil.MustGet(r.open(f, testKey, "12"))(f)
	for _, name := range []string{user, "pool.bin", "buckets/bucket/.metadata.bin"} {
		f.Add(testutil.MustGet(d.read(name))(f))
	}
	f.Add(r.read(f, "d1/.minio.sys/format.json"))
	f.Add([]byte(`{"meta":{"etag":"e"},"parts":[{"number":1,"size":3}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = parseSettings(data)
		countPools(data)
		addChecksum(http.Header{}, data)
		if format, err := parseFormat(data); err == nil && len(format.XL.Sets[0]) == 0 {
			t.Error("an empty set was accepted")
		}
		if e, err := parsePlain(data, 3); err == nil && e.parts[0].stored > 3 {
			t.Error("a part is larger than its file")
		}
		plain, err := d.key.decryptDocument(systemDir+"/"+user, data)
		if err == nil && !strings.Contains(string(plain), "alice-secret") {
			t.Errorf("a forged file was decrypted to %q", plain)
		}
	})
}
