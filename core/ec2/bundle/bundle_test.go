package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

type files map[string][]byte

func (f files) read(m *Manifest, s Secret) ([]byte, error) {
	r := m.Open(s, func(name string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(f[name])), nil })
	defer r.Close()
	return io.ReadAll(r)
}

func write(t testing.TB, size int) (image []byte, f files, m *Manifest, key *rsa.PrivateKey) {
	image, f, key = make([]byte, size), files{}, testutil.MustGet(rsa.GenerateKey(rand.Reader, 1024))(t)
	rand.Read(image)
	testutil.Must(t, Write(Manifest{Name: "a", Type: Machine, Size: int64(size)}, bytes.NewReader(image),
		&key.PublicKey,
		func(name string, data []byte) error { f[name] = bytes.Clone(data); return nil }))
	return image, f, testutil.MustGet(Parse(bytes.NewReader(f["a"+Suffix])))(t), key
}

func TestPartsAreJoinedAndTheirFaultsComeFirst(t *testing.T) {
	image, f, m, key := write(t, partSize+5)
	if got, err := f.read(m, m.CloudSecret(key)); err != nil || !bytes.Equal(got, image) {
		t.Fatalf("read %d bytes and %v, want the image", len(got), err)
	}
	f["a.part.01"] = f["a.part.01"][1:]
	for _, s := range []Secret{m.CloudSecret(key), {}} {
		if _, err := f.read(m, s); err == nil || !strings.Contains(err.Error(), "a.part.01") {
			t.Errorf("a cut part gave %v, want its name whatever the key", err)
		}
	}
}

func TestFaultsOfDecryptedBytesLookAlike(t *testing.T) {
	_, f, m, key := write(t, 1000)
	for name, change := range map[string]func(*Manifest){
		"bad RSA padding":  func(m *Manifest) { m.CloudKey.Hex = strings.Repeat("01", key.Size()) },
		"good RSA padding": func(m *Manifest) { m.CloudKey = m.CloudIV },
		"no hex":           func(m *Manifest) { m.CloudIV.Hex = "x" },
		"another digest":   func(m *Manifest) { m.Digest.Hex = "00" },
		"a larger image":   func(m *Manifest) { m.Size-- },
	} {
		changed := *m
		change(&changed)
		if _, err := f.read(&changed, changed.CloudSecret(key)); !errors.Is(err, ErrContent) {
			t.Errorf("%s gave %v, want ErrContent", name, err)
		}
	}
}

func TestHostileManifestsAreRefused(t *testing.T) {
	_, f, _, _ := write(t, 1000)
	for _, change := range [][2]string{
		{"a.part.00", "../a"}, {"a.part.00", ".."}, {`index="0"`, `index="-1"`}, {`count="1"`, `count="99999999999"`},
		{">1000<", ">9223372036854775807<"}, {">machine<", ">other<"}, {"</manifest>", ""},
		{"UNSIGNED", strings.Repeat("<a>", 9) + strings.Repeat("</a>", 9)}, {"UNSIGNED", strings.Repeat("a", 1<<16)},
		{"UNSIGNED", strings.Repeat("<part/>", maxParts)},
	} {
		_, err := Parse(strings.NewReader(strings.Replace(string(f["a"+Suffix]), change[0], change[1], 1)))
		if _, ok := errors.AsType[Error](err); !ok {
			t.Errorf("%.40q gave %v, want a fault of the bundle", change, err)
		}
	}
}

func TestOnlyABareFileSystemGetsAPartitionTable(t *testing.T) {
	image := make([]byte, 4096)
	copy(image[1080:], "\x53\xef")
	disk := testutil.MustGet(io.ReadAll(AsDisk(bytes.NewReader(image), 4096)))(t)
	if entry := fmt.Sprintf("%x", disk[454:462]); entry != "0008000008000000" || !bytes.Equal(disk[2048*512:], image) {
		t.Errorf("the partition is %s, want the image in 8 sectors from 2048 on", entry)
	}
	if again := testutil.MustGet(io.ReadAll(AsDisk(bytes.NewReader(disk), 0)))(t); !bytes.Equal(again, disk) {
		t.Error("a disk with a partition table was changed")
	}
}

func FuzzParse(f *testing.F) {
	_, all, _, key := write(f, 10)
	f.Add(all["a"+Suffix])
	f.Add([]byte(`<manifest><import><parts><part><key>a</key><byte-range end="1"/></part></parts></import></manifest>`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if m, err := Parse(bytes.NewReader(text)); err == nil {
			m.CloudSecret(key)
			for _, p := range m.Parts.List {
				if filepath.Dir(filepath.Join("dir", p.Name)) != "dir" {
					t.Errorf("the part %q is outside of the directory", p.Name)
				}
			}
		}
		parts, _ := ParseImport(bytes.NewReader(text))
		for _, p := range parts {
			if p.Size() < 1 || p.Size() > MaxSize {
				t.Errorf("a part has %d bytes", p.Size())
			}
		}
	})
}

// FuzzOpen packs any bytes as the archive of a bundle whose digests are right.
func FuzzOpen(f *testing.F) {
	var seed bytes.Buffer
	testutil.Must(f, tar.NewWriter(&seed).WriteHeader(&tar.Header{Name: "a", Size: 4}))
	f.Add(append(seed.Bytes(), "disk"...), uint16(4))
	f.Fuzz(func(t *testing.T, archive []byte, size uint16) {
		var packed bytes.Buffer
		z := gzip.NewWriter(&packed)
		testutil.MustGet(z.Write(archive))(t)
		testutil.Must(t, z.Close())
		part, zeros := append(packed.Bytes(), make([]byte, 16-packed.Len()%16)...), make([]byte, 16)
		cipher.NewCBCEncrypter(testutil.MustGet(aes.NewCipher(zeros))(t), zeros).CryptBlocks(part, part)
		digest := func(b []byte) Value { return Value{Hex: fmt.Sprintf("%x", sha1.Sum(b))} }
		m := &Manifest{Size: int64(size), BundledSize: int64(len(part)), Digest: digest(archive)}
		m.Parts.List = []Part{{Name: "a", Digest: digest(part)}}
		got, err := files{"a": part}.read(m, Secret{})
		if len(got) > int(size) || !errors.Is(err, ErrContent) && (err != nil || len(got) != int(size)) {
			t.Errorf("read %d bytes and %v, want %d bytes or ErrContent", len(got), err, size)
		}
	})
}
