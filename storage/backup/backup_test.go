package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const partitions = 16

// rig has devices with blobs, a file that stands for the store, and a repository.
type rig struct {
	t       *testing.T
	devices []blobpool.Device
	bodies  map[blobref.Ref][]byte
	table   string
	target  string
	repo    *backup.Repository
	clock   time.Time
}

func newRig(t *testing.T, devices int) *rig {
	r := &rig{t: t, bodies: map[blobref.Ref][]byte{}, target: filepath.Join(t.TempDir(), "backups"), clock: time.Now()}
	for i := range devices {
		d := testutil.MustGet(blob.Open(t.Context(), blob.Options{
			Dir: filepath.Join(t.TempDir(), "dev"), Device: blobref.DeviceID(i + 1), Reserve: -1, Preallocate: 1 << 20,
		}))(t)
		t.Cleanup(func() { testutil.Must(t, d.Close()) })
		r.devices = append(r.devices, blobpool.Local{Device: d})
	}
	r.table = filepath.Join(t.TempDir(), "000001.sst")
	testutil.Must(t, os.WriteFile(r.table, random(3<<20), 0o600))
	f := testutil.MustGet(backup.NewDirectory(r.target))(t)
	r.repo = backup.Open(f)
	return r
}

func random(n int) []byte {
	p := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n), byte(rand.Int()), byte(rand.Int()), byte(rand.Int())}).Read(p)
	return p
}

func owner(ref blobref.Ref) blobref.BackRef { return blobref.BackRef("owner of " + ref.ID.String()) }

// put writes blobs of a size to all devices.
func (r *rig) put(count, size int) (refs []blobref.Ref) {
	r.t.Helper()
	for range count {
		ref := blobref.Ref{ID: blobref.NewID(), Partition: blobref.Partition(rand.IntN(partitions)), Size: int64(size)}
		body := random(size)
		for _, d := range r.devices {
			w := testutil.MustGet(d.Create(r.t.Context(), ref, owner(ref)))(r.t)
			testutil.MustGet(w.Write(body))(r.t)
			testutil.Must(r.t, w.Commit(r.t.Context()))
		}
		r.bodies[ref] = body
		refs = append(refs, ref)
	}
	return refs
}

func (r *rig) begin() *backup.Writer {
	r.t.Helper()
	r.clock = r.clock.Add(time.Second)
	w, err := r.repo.Begin(r.t.Context(), backup.Options{Created: r.clock, Source: "test", Server: []byte(`{"a":1}`)})
	testutil.Must(r.t, err)
	return w
}

func good(context.Context, string) error { return nil }

func (r *rig) backup() *backup.Manifest {
	r.t.Helper()
	w := r.begin()
	testutil.Must(r.t, w.AddFile("000001.sst", r.table, good))
	testutil.Must(r.t, w.AddBodies(r.devices, partitions))
	m := testutil.MustGet(w.Finish(nil))(r.t)
	testutil.Must(r.t, w.Close())
	return m
}

// check restores a backup and compares it with want.
func (r *rig) check(m *backup.Manifest, want map[blobref.Ref][]byte) {
	r.t.Helper()
	var mu sync.Mutex
	have := map[blobref.Ref][]byte{}
	testutil.Must(r.t, r.repo.RestoreBodies(r.t.Context(), m, func(_ context.Context, b *backup.Blob) error {
		mu.Lock()
		defer mu.Unlock()
		have[b.Ref] = bytes.Join(b.Body, nil)
		if !bytes.Equal(b.Owner, owner(b.Ref)) {
			r.t.Errorf("owner %q", b.Owner)
		}
		return nil
	}))
	if len(have) != len(want) {
		r.t.Errorf("%d blobs came back, want %d", len(have), len(want))
	}
	for ref, body := range want {
		if !bytes.Equal(have[ref], body) {
			r.t.Errorf("blob %v differs", ref)
		}
	}
	dir := filepath.Join(r.t.TempDir(), "store")
	testutil.Must(r.t, r.repo.RestoreFiles(r.t.Context(), m, dir))
	a := testutil.MustGet(os.ReadFile(r.table))(r.t)
	b := testutil.MustGet(os.ReadFile(filepath.Join(dir, "000001.sst")))(r.t)
	if !bytes.Equal(a, b) {
		r.t.Error("the table differs")
	}
}

// TestSecondBackupWritesOnlyNewData checks that the second backup writes only new data, that each backup is complete,
// and that removing the first does not affect the second.
func TestSecondBackupWritesOnlyNewData(t *testing.T) {
	r := newRig(t, 2)
	r.put(300, 20_000)
	r.put(2, 5<<20)
	big := r.put(1, 37<<20) // needs several pieces
	first := r.backup()
	before := maps(r.bodies)
	for _, d := range r.devices {
		testutil.Must(t, d.Delete(t.Context(), big...))
	}
	delete(r.bodies, big[0])
	r.put(3, 20_000)
	second := r.backup()
	if first.NewBytes < 50<<20 || second.NewBytes > 200_000 {
		t.Errorf("the first backup wrote %d bytes, the second %d", first.NewBytes, second.NewBytes)
	}
	third := r.backup()
	if third.NewBytes != 0 {
		t.Errorf("a backup without changes wrote %d bytes", third.NewBytes)
	}
	r.check(first, before)
	r.check(second, r.bodies)

	p := testutil.MustGet(r.repo.Prune(t.Context(), func(l backup.Listed) bool { return l.ID != first.ID() }))(t)
	if len(p.Backups) != 1 || p.Bytes < 37<<20 || p.Bytes > 40<<20 {
		t.Errorf("pruned %+v, want the body that only the first had", p)
	}
	r.check(second, r.bodies)
	if rep, err := r.repo.Verify(t.Context(), "", nil); err != nil || rep.Backups != 2 || len(rep.Damage) != 0 {
		t.Errorf("verify: %+v %v", rep, err)
	}
}

func maps(m map[blobref.Ref][]byte) map[blobref.Ref][]byte {
	c := map[blobref.Ref][]byte{}
	for k, v := range m {
		c[k] = v
	}
	return c
}

// TestInterruptedBackupIsHarmless checks that the files of an interrupted backup do not count as a backup, damage no
// other backup, and are not written again.
func TestInterruptedBackupIsHarmless(t *testing.T) {
	r := newRig(t, 1)
	r.put(20, 5<<20)
	w := r.begin()
	testutil.Must(t, w.AddBodies(r.devices, partitions))
	testutil.Must(t, w.Close())
	if _, err := r.repo.Find(t.Context(), ""); !errors.Is(err, backup.ErrNoBackup) {
		t.Errorf("half a backup is listed: %v", err)
	}
	r.put(1, 5<<20)
	m := r.backup()
	if m.NewBytes > 10<<20 {
		t.Errorf("the second try wrote %d bytes again", m.NewBytes)
	}
	r.check(m, r.bodies)
	w = r.begin()
	defer w.Close()
	if _, err := r.repo.Begin(t.Context(), backup.Options{}); !errors.Is(err, backup.ErrInUse) {
		t.Errorf("two at once: %v", err)
	}
}

// TestDamagedFilesAreFoundAndWrittenAgain checks that a flipped bit, a truncation and a missing file are found and
// reported for every kind of file, and that the next backup writes the missing data again.
func TestDamagedFilesAreFoundAndWrittenAgain(t *testing.T) {
	r := newRig(t, 1)
	r.put(50, 20_000)
	m := r.backup()
	var files []string
	testutil.Must(t, filepath.WalkDir(r.target, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != "LOCK" {
			files = append(files, path)
		}
		return err
	}))
	if len(files) < 4 { // manifest, index, table, bodies
		t.Fatalf("files: %q", files)
	}
	for _, path := range files {
		content := testutil.MustGet(os.ReadFile(path))(t)
		flipped := bytes.Clone(content)
		flipped[rand.IntN(len(content))] ^= 1 << rand.IntN(8)
		needed := true // by the latest backup
		for _, bad := range [][]byte{flipped, content[:len(content)-1], nil} {
			testutil.Must(t, os.Remove(path))
			if bad == nil && strings.Contains(path, "/backups/2") {
				break // the backup no longer exists
			}
			if bad != nil {
				testutil.Must(t, os.WriteFile(path, bad, 0o600))
			}
			rep := testutil.MustGet(r.repo.Verify(t.Context(), "", nil))(t)
			if len(rep.Damage) != 1 || !errors.Is(rep.Damage[0], backup.ErrDamaged) ||
				!strings.Contains(rep.Damage[0].Error(), filepath.Base(path)) {
				t.Errorf("%s, now of %d bytes: %v", path, len(bad), rep.Damage)
			}
			if strings.Contains(path, "/backups/2") {
				continue
			}
			again := r.backup()
			if needed && again.NewBytes < int64(len(content)) {
				t.Errorf("a missing or damaged file was not written again: %d bytes", again.NewBytes)
			}
			// The random ids may divide the index. The blobs of a later chunk then move to another piece and chunk.
			now, _ := os.ReadFile(path)
			needed = bytes.Equal(now, content)
			r.check(again, r.bodies)
		}
		testutil.Must(t, os.WriteFile(path, content, 0o600))
	}
	r.check(m, r.bodies)
}

// TestBackupFallsBackToAGoodReplica checks that a damaged replica is replaced by the replica on another device. A blob
// without a good replica is reported, and the other blobs are backed up.
func TestBackupFallsBackToAGoodReplica(t *testing.T) {
	r := newRig(t, 2)
	refs := r.put(8, 1<<20)
	for i, d := range r.devices {
		for _, ref := range refs[i : i+2] { // refs[1] is damaged on both
			damage(t, d.(blobpool.Local).Device, ref)
		}
	}
	w := r.begin()
	testutil.Must(t, w.AddFile("000001.sst", r.table, good))
	testutil.Must(t, w.AddBodies(r.devices, partitions))
	for i, ref := range refs {
		if lost := w.Lost(ref.ID); (lost != nil) != (i == 1) {
			t.Errorf("blob %d: %v", i, lost)
		}
	}
	m := testutil.MustGet(w.Finish([]string{"bucket/key"}))(t)
	testutil.Must(t, w.Close())
	if m.Complete() {
		t.Error("it calls itself complete")
	}
	delete(r.bodies, refs[1])
	r.check(m, r.bodies)
}

// damage flips a bit in the middle of a blob's body.
func damage(t *testing.T, d *blob.Device, ref blobref.Ref) {
	t.Helper()
	in := testutil.MustGet(d.Stat(t.Context(), ref))(t)
	h := testutil.MustGet(d.Hold())(t)
	dir, err := h.Snapshot("damage") // its hard links refer to the device's own files
	h.Release()
	testutil.Must(t, err)
	files := testutil.MustGet(filepath.Glob(filepath.Join(dir, "segments", "*")))(t)
	f := testutil.MustGet(os.OpenFile(files[in.Segment-1], os.O_RDWR, 0))(t)
	var b [1]byte
	at := in.Offset + in.Length/2
	testutil.MustGet(f.ReadAt(b[:], at))(t)
	b[0] ^= 4
	_, err = f.WriteAt(b[:], at)
	testutil.Must(t, errors.Join(err, f.Close(), os.RemoveAll(dir)))
}

func TestSealedKeysNeedThePassphrase(t *testing.T) {
	sealed := testutil.MustGet(backup.Seal("correct horse", []byte("secret")))(t)
	if bytes.Contains(sealed, []byte("secret")) {
		t.Error("not sealed")
	}
	if plain, err := backup.Unseal("correct horse", sealed); err != nil || string(plain) != "secret" {
		t.Errorf("Unseal = %q, %v; want the secret", plain, err)
	}
	if _, err := backup.Unseal("wrong", sealed); !errors.Is(err, backup.ErrPassphrase) {
		t.Errorf("wrong passphrase: %v", err)
	}
	for _, i := range []int{0, 4, 6, 20} {
		bad := bytes.Clone(sealed)
		bad[i] ^= 0x80
		if _, err := backup.Unseal("correct horse", bad); err == nil {
			t.Errorf("byte %d was changed and nobody noticed", i)
		}
	}
}

func TestForeignDirectoryIsRefused(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "holiday.jpg"), nil, 0o600))
	if _, err := backup.NewDirectory(dir); err == nil || !strings.Contains(err.Error(), "holiday.jpg") {
		t.Errorf("NewDirectory with a foreign file: %v, want an error that names the file", err)
	}
}

// TestNewerFormatIsRefused checks that a repository with backups of a newer version is not changed.
func TestNewerFormatIsRefused(t *testing.T) {
	r := newRig(t, 1)
	m := r.backup()
	f := testutil.MustGet(backup.NewDirectory(r.target))(t)
	testutil.Must(t,
		backup.PutManifest(t.Context(), f, m.Created.Add(time.Hour), []byte(`{"format": 99, "created": 7}`)))
	if _, err := r.repo.Find(t.Context(), ""); !errors.Is(err, backup.ErrNewerFormat) {
		t.Errorf("find: %v", err)
	}
	if _, err := r.repo.Begin(t.Context(), backup.Options{}); !errors.Is(err, backup.ErrNewerFormat) {
		t.Errorf("begin: %v", err)
	}
	if _, err := r.repo.Prune(t.Context(), func(backup.Listed) bool { return true }); !errors.Is(err,
		backup.ErrNewerFormat) {
		t.Errorf("prune: %v", err)
	}
}

func TestLastBackupIsTheNewestWhateverTheClockSays(t *testing.T) {
	r := newRig(t, 1)
	r.backup()
	r.clock = r.clock.AddDate(-1, 0, 0)
	want := r.backup().ID()
	if got := testutil.MustGet(r.repo.Find(t.Context(), ""))(t).ID(); got != want {
		t.Errorf("the newest backup is %s, want %s", got, want)
	}
}

// A directory of the operator with only "tmp" and "backups" in it looks like a repository.
func TestLockRemovesOnlyItsOwnTemporaryFiles(t *testing.T) {
	tmp := filepath.Join(t.TempDir(), "tmp")
	testutil.Must(t, os.Mkdir(tmp, 0o700))
	for _, name := range []string{"notes", "piece-123"} {
		testutil.Must(t, os.WriteFile(filepath.Join(tmp, name), nil, 0o600))
	}
	_, unlock, err := testutil.MustGet(backup.NewDirectory(filepath.Dir(tmp)))(t).Lock(t.Context())
	testutil.Must(t, err)
	testutil.Must(t, unlock())
	if left, err := os.ReadDir(tmp); len(left) != 1 || left[0].Name() != "notes" {
		t.Errorf("after Lock, tmp has %v (%v), want only notes", left, err)
	}
}

func TestUnchangedTablesAndBlobFilesAreNotReadAgain(t *testing.T) {
	r := newRig(t, 1)
	for _, want := range []int{3, 1} {
		read, w := 0, r.begin()
		for _, name := range []string{"000001.sst", "000002.blob", "000003.log"} {
			testutil.Must(t, w.AddFile(name, r.table, func(context.Context, string) error { read++; return nil }))
		}
		testutil.MustGet(w.Finish(nil))(t)
		testutil.Must(t, w.Close())
		if read != want {
			t.Errorf("the backup has read %d files, want %d", read, want)
		}
	}
}
