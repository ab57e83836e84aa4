package backup

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// filesWith returns the files of a server's directories that contain one of the texts.
func filesWith(t *testing.T, s *harness.Server, texts ...string) (found []string) {
	for _, dir := range s.Data {
		testutil.Must(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			data, err := os.ReadFile(name)
			if slices.ContainsFunc(texts, func(text string) bool { return bytes.Contains(data, []byte(text)) }) {
				found = append(found, name)
			}
			return err
		}))
	}
	return found
}

// keysIn returns what identifies the keys of a directory in the clear.
func keysIn(t *testing.T, dir string) []string {
	texts := []string{"PRIVATE KEY"}
	for line := range strings.FieldsSeq(string(testutil.MustGet(os.ReadFile(filepath.Join(dir, "node.key")))(t))) {
		texts = append(texts, line, string(testutil.MustGet(hex.DecodeString(line))(t)))
	}
	if identity, err := os.ReadFile(filepath.Join(dir, "identity.key")); err == nil {
		texts = append(texts, string(identity))
	}
	return texts
}

func TestKeyCommandLeavesNoKeyInTheDataDirectories(t *testing.T) {
	const passphrase = "six words that nobody would guess"
	s := harness.Start(t, harness.Options{Standalone: true, Devices: 2, Args: []string{"--hypervisor", "test"}})
	const access, secret = "AKIAKEYCOMMAND000001", "a-secret-that-the-master-key-has-sealed0"
	account := regexp.MustCompile(`iam::(\d{12}):`).FindStringSubmatch(testutil.MustGet(s.IAM("GetUser"))(t))[1]
	testutil.MustGet(s.CreateUser(account, "ann", access, secret))(t)
	restart := func(command, passphrase string) error {
		s.Kill()
		s.SetEnv("AUREOLE_KEY_COMMAND", command)
		s.SetEnv("AUREOLE_RECOVERY_PASSPHRASE", passphrase)
		return s.Start()
	}
	serves := func(command, passphrase string) {
		t.Helper()
		testutil.Must(t, restart(command, passphrase))
		ann := s.Target()
		ann.Access, ann.Secret = access, secret
		if r := testutil.MustGet(ann.Query("sts", "Action=GetCallerIdentity&Version=2011-06-15"))(t); r.Status != 200 {
			t.Fatalf("with the key command %q a user's key got %d %s", command, r.Status, r.Body)
		}
		if env := testutil.MustGet(s.CLI("env"))(t); !strings.Contains(env, s.SecretKey) {
			t.Errorf("with the key command %q, aureole env printed %s, want the root's key", command, env)
		}
	}
	refuses := func(command, passphrase, want string) {
		t.Helper()
		s.Kill()
		before := harness.TreeSums(t, s.Data[0])
		if err := restart(command, passphrase); err == nil || !strings.Contains(s.LogTail(600), want) {
			t.Fatalf("with the key command %q the start returned %v, want a failure with %q", command, err, want)
		}
		if !maps.Equal(harness.TreeSums(t, s.Data[0]), before) {
			t.Errorf("the refused start with the key command %q has changed the data directory", command)
		}
	}
	vault := t.TempDir()
	tpm, other := "cat "+filepath.Join(vault, "tpm"), "cat "+filepath.Join(vault, "other")
	for _, name := range []string{"tpm", "other"} {
		testutil.Must(t, os.WriteFile(filepath.Join(vault, name), []byte(rand.Text()+rand.Text()), 0o600))
	}

	refuses(tpm, "", "needs a recovery passphrase")
	refuses("echo short", passphrase, "must print a random secret")
	exposed := keysIn(t, s.Data[0])
	serves(tpm, passphrase)
	serves("", "") // the directory remembers the command
	if status := testutil.MustGet(s.CLI("admin", "master-key",
		"status"))(t); !regexp.MustCompile(`"version": *2\b`).MatchString(status) {
		t.Errorf("after two starts with a key command the master key is %s, want version 2", status)
	}

	// A backup has the keys, so its restore shows what to search for.
	place, restored := t.TempDir(), filepath.Join(t.TempDir(), "data")
	testutil.MustGet(s.CLI("backup", place, "--keys", "clear"))(t)
	testutil.MustGet(aureole(t, nil, "restore", place, "--data", restored, "--unsigned"))(t)
	keys := slices.Concat(exposed, keysIn(t, restored), []string{s.SecretKey, passphrase})
	s.Kill()
	if found := filesWith(t, s, keys...); len(found) > 0 {
		t.Errorf("with a key command, these files have a key: %v", found)
	}

	refuses("", "six words that nobody would gess", "passphrase is wrong")
	testutil.Must(t, os.Remove(filepath.Join(vault, "tpm")))
	refuses("", "", "To start without the command, set AUREOLE_RECOVERY_PASSPHRASE")
	const next = "another six words for the safe"
	s.SetEnv("AUREOLE_NEW_RECOVERY_PASSPHRASE", "short")
	refuses("", passphrase, "characters in AUREOLE_NEW_RECOVERY_PASSPHRASE")
	s.SetEnv("AUREOLE_NEW_RECOVERY_PASSPHRASE", next)
	testutil.Must(t, restart("", passphrase))
	if log := s.LogTail(4 << 10); !strings.Contains(log, "the next start without it will fail") {
		t.Errorf("a start by the passphrase has logged %s, want the failure of the key command", log)
	}
	if out, _ := s.CLI("status"); !strings.Contains(out, "the next start needs the recovery passphrase") {
		t.Errorf("the status after a start by the passphrase is %s, want the failure of the key command", out)
	}
	s.SetEnv("AUREOLE_NEW_RECOVERY_PASSPHRASE", "")
	for _, command := range []string{"doctor", "sign-in"} {
		if out, err := s.CLI(command); !strings.Contains(fmt.Sprint(out, err), "the key command has failed") {
			t.Errorf("aureole %s printed %s (%v), want the failure of the key command", command, out, err)
		}
	}
	refuses(other, "", "a different secret")
	refuses(other, passphrase, "passphrase is wrong")
	serves(other, next)
	serves("", "")
	serves("off", "")
	s.Kill()
	if found := filesWith(t, s, "aureole-wrapped:"); len(found) > 0 || len(filesWith(t, s, keys[1:]...)) == 0 {
		t.Errorf("without a key command, these files are still encrypted: %v", found)
	}
	serves("", "")
}
