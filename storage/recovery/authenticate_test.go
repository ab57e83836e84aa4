package recovery

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

const passphrase = "correct horse"

// place has the backups of a server whose store is one table.
type place struct {
	t         *testing.T
	data, dir string
	repo      *backup.Repository
	clock     time.Time
}

func newPlace(t *testing.T) *place {
	p := &place{t: t, data: t.TempDir(), dir: filepath.Join(t.TempDir(), "backups"), clock: time.Now()}
	p.repo = backup.Open(testutil.MustGet(backup.NewDirectory(p.dir))(t))
	testutil.Must(t, os.WriteFile(p.data+"/1.sst", []byte("records"), 0o600))
	p.setKeys(1)
	return p
}

// setKeys gives the server as many versions of the master key, and returns its node.key.
func (p *place) setKeys(versions int) []byte {
	var keys [][]byte
	for v := range versions {
		keys = append(keys, bytes.Repeat([]byte{byte(v)}, 32))
	}
	file := datadir.FormatMasterKeys(keys)
	testutil.Must(p.t, os.WriteFile(p.data+"/node.key", file, 0o600))
	return file
}

// backup makes a backup. change, if not nil, may change the keys first.
func (p *place) backup(method string, change func(*backupKeys, *backup.Options)) *backup.Manifest {
	keys := testutil.MustGet(newBackupKeys(p.data, method))(p.t)
	p.clock = p.clock.Add(time.Second)
	o := backup.Options{Created: p.clock, Server: []byte("{}"), Signers: keys.signers, Trusted: keys.signed}
	if change != nil {
		change(&keys, &o)
	}
	w := testutil.MustGet(p.repo.Begin(p.t.Context(), o))(p.t)
	defer w.Close()
	testutil.Must(p.t, keys.addTo(w, method, passphrase))
	testutil.Must(p.t, w.AddFile("1.sst", p.data+"/1.sst", func(context.Context, string) error { return nil }))
	testutil.MustGet(w.Finish(nil))(p.t)
	return testutil.MustGet(p.repo.Find(p.t.Context(), ""))(p.t)
}

// edit replaces the only manifest, and renames it to its new hash.
func (p *place) edit(change func([]byte) []byte) *backup.Manifest {
	name := testutil.MustGet(filepath.Glob(p.dir + "/backups/*.json"))(p.t)[0]
	text := change(testutil.MustGet(os.ReadFile(name))(p.t))
	renamed := fmt.Sprintf("%s%x.json", name[:len(name)-64-len(".json")], sha256.Sum256(text))
	testutil.Must(p.t, errors.Join(os.Remove(name), os.WriteFile(renamed, text, 0o600)))
	return testutil.MustGet(p.repo.Find(p.t.Context(), ""))(p.t)
}

func (p *place) wantRestore(what string, m *backup.Manifest, o RestoreOptions, want error) {
	p.t.Helper()
	if _, err := restoreKeys(p.t.Context(), p.repo, m, &o); !errors.Is(err, want) {
		p.t.Errorf("restoring %s returned %v, want %v", what, err, want)
	}
}

func withoutSignatures(text []byte) []byte {
	return append([]byte("{"), text[bytes.IndexByte(text, '\n'):]...)
}

func TestChangedBackupIsNotRestored(t *testing.T) {
	p := newPlace(t)
	byPassphrase := RestoreOptions{Secrets: Secrets{Passphrase: passphrase}, Unsigned: true}
	byKey := RestoreOptions{Secrets: Secrets{NodeKey: p.setKeys(1)}}
	m := p.backup(backup.KeysSealed, nil)
	p.wantRestore("by the passphrase", m, byPassphrase, nil)
	p.wantRestore("by node.key", m, byKey, nil)

	m = p.edit(func(text []byte) []byte { return bytes.Replace(text, []byte("1.sst"), []byte("2.sst"), 1) })
	p.wantRestore("an edited backup by the passphrase", m, byPassphrase, ErrForged)
	p.wantRestore("an edited backup by node.key", m, byKey, ErrForged)

	m = p.edit(withoutSignatures)
	p.wantRestore("a backup without its signatures by the passphrase", m, byPassphrase, ErrForged)
	p.wantRestore("a backup without its signatures by node.key", m, byKey, ErrUnsigned)
}

func TestPassphraseAcceptsNoBackupThatOnlyTheMasterKeySigns(t *testing.T) {
	p, o := newPlace(t), RestoreOptions{Secrets: Secrets{Passphrase: passphrase}}
	p.wantRestore("a backup with keys in the clear", p.backup(backup.KeysClear, nil), o, ErrUnsigned)
	m := p.backup(backup.KeysSealed, func(k *backupKeys, _ *backup.Options) {
		k.signers[byPassphrase] = k.signers[byMasterKey]
	})
	p.wantRestore("a backup with the sealed keys of another", m, o, ErrForged)
}

func TestBackupOfAnOlderProgramIsRestoredOnRequest(t *testing.T) {
	p := newPlace(t)
	m := p.backup(backup.KeysSealed, func(k *backupKeys, o *backup.Options) {
		delete(k.files, signingKey)
		o.Signers = nil
	})
	o := RestoreOptions{Secrets: Secrets{Passphrase: passphrase}}
	p.wantRestore("an unsigned backup", m, o, ErrUnsigned)
	o.Unsigned = true
	p.wantRestore("an unsigned backup on request", m, o, nil)
}

func TestNewestNodeKeyRestoresEveryBackup(t *testing.T) {
	p := newPlace(t)
	older, before := p.setKeys(1), p.backup(backup.KeysNone, nil)
	newer, after := p.setKeys(2), p.backup(backup.KeysNone, nil)
	p.wantRestore("a backup from before a rotation", before, RestoreOptions{Secrets: Secrets{NodeKey: newer}}, nil)
	p.wantRestore("with a key from before a rotation", after, RestoreOptions{Secrets: Secrets{NodeKey: older}},
		ErrOtherKey)
}

// A backup takes the pieces of unchanged tables from the manifest before it, and signs them.
func TestNextBackupTakesNothingFromAForgedOne(t *testing.T) {
	p := newPlace(t)
	m := p.backup(backup.KeysClear, nil)
	table, other := m.Files[0].Pieces[0], m.Keys.Pieces[0]
	p.edit(func(text []byte) []byte {
		return bytes.Replace(text, []byte(table.String()), []byte(other.String()), 1)
	})
	if got := p.backup(backup.KeysClear, nil).Files[0].Pieces[0]; got != table {
		t.Errorf("the next backup has the piece %s for the table, want %s", got, table)
	}
}

func TestOlderProgramsCanDecodeASignedManifest(t *testing.T) {
	p := newPlace(t)
	p.backup(backup.KeysNone, nil)
	p.edit(func(text []byte) []byte {
		var m backup.Manifest
		if err := json.Unmarshal(text, &m); err != nil || len(m.Files) != 1 {
			t.Errorf("decoding the whole file returned %d files, %v; want 1", len(m.Files), err)
		}
		return text
	})
}
