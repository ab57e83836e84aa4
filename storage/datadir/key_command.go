package datadir

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"
)

// NoKeyCommand turns the key command off, so that a directory's keys are stored in plaintext again. A key command is an
// operator-supplied shell command that prints the secret protecting the key files.
const NoKeyCommand = "off"

// Limits of a key command and of a recovery passphrase.
const (
	keyCommandTimeout = 2 * time.Minute
	minSecret         = 32 // bytes
	maxSecret         = 64 << 10
	minPassphrase     = 16 // characters
)

// ErrKeyCommand means that the key command failed or timed out.
var ErrKeyCommand = errors.New("the key command has failed")

var errOtherSecret = errors.New("the key command printed a different secret from the one that the keys are encrypted " +
	"with; nothing was changed. If that secret is lost, start once with the recovery passphrase and a new key command")

// limitedBuffer keeps the first maxSecret bytes, and one more if there are more.
type limitedBuffer struct{ data []byte }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), maxSecret+1-len(b.data))]...)
	return len(p), nil
}

// runKeyCommand returns what a command prints, without the whitespace around it.
func runKeyCommand(ctx context.Context, command string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, keyCommandTimeout, fmt.Errorf("no result after %v", keyCommandTimeout))
	defer cancel()
	var out, message limitedBuffer
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &message, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// The negative PID kills the whole process group, including the shell's children.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Run()
	secret := bytes.TrimSpace(out.data)
	switch {
	case err != nil:
		// Not wrapped: the command's exit status must not become this process's exit status.
		return nil, fmt.Errorf("%w (%s), so the keys cannot be read; nothing was changed: %.300s", ErrKeyCommand,
			cmp.Or(context.Cause(ctx), err).Error(), strings.Join(strings.Fields(string(message.data)), " "))
	case len(secret) < minSecret || len(out.data) > maxSecret:
		return nil, fmt.Errorf("the key command must print a random secret of %d to %d bytes; nothing was changed",
			minSecret, maxSecret)
	}
	return secret, nil
}

// runRecorded runs the key command recorded in the manifest. It refuses if a user other than the caller or root may
// have written the manifest.
func runRecorded(ctx context.Context, path string, w *Wrapping) ([]byte, error) {
	manifest := filepath.Join(path, "aureole.json")
	for _, name := range []string{path, manifest, copyName(manifest)} {
		info, err := os.Stat(name)
		if err != nil {
			continue // the manifest or its copy may be missing
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok && st.Uid != 0 && int(st.Uid) != os.Geteuid() {
			return nil, fmt.Errorf("only user %d may run the key command that %s names: %w", st.Uid, path,
				fs.ErrPermission)
		}
	}
	return runKeyCommand(ctx, w.Command)
}

// KeyCommand is the result of [RunKeyCommand].
type KeyCommand struct {
	// Failure is the command's error if the keys were decrypted with the passphrase instead, and nil otherwise.
	Failure error

	key      wrappingKey // the key that the files are encrypted with, or a new key if they are not encrypted yet
	wrapping *Wrapping   // the desired manifest entry; nil without a key command
}

func passphraseKey(passphrase string, salt []byte) wrappingKey {
	return argon2.IDKey([]byte(passphrase), salt, 3, 64<<10, 4, 32) // RFC 9106's second recommended parameter set
}

// KeySettings are the settings of a server that concern its key command.
type KeySettings struct {
	Command       string // empty to use the command recorded in the manifest, if any; NoKeyCommand to turn it off
	Passphrase    string // recovery passphrase; required when a command is first set, and later verified if given
	NewPassphrase string // replaces the passphrase
}

// RunKeyCommand obtains the wrapping key, which encrypts a server's key files. It changes nothing on disk. The recovery
// passphrase unlocks the key if the recorded command fails, or if its secret is lost and a new command is taking over.
func RunKeyCommand(ctx context.Context, paths []string, s KeySettings) (k KeyCommand, err error) {
	home := Home(paths)
	m, _ := ReadManifest(home) // Open reports the problem with a directory
	old, off := m.Wrapping, s.Command == NoKeyCommand
	if old == nil && (s.Command == "" || off) {
		return k, nil
	}
	variable := "AUREOLE_NEW_RECOVERY_PASSPHRASE"
	// On first use there is no passphrase to verify, so the given one becomes the new one.
	if old == nil {
		if s.NewPassphrase == "" {
			s.NewPassphrase, variable = s.Passphrase, "AUREOLE_RECOVERY_PASSPHRASE"
		}
		s.Passphrase = ""
	}
	if (old == nil || s.NewPassphrase != "") && utf8.RuneCountInString(s.NewPassphrase) < minPassphrase {
		return k, fmt.Errorf("a key command needs a recovery passphrase of at least %d characters in %s; it decrypts "+
			"the keys if the command's secret is ever lost", minPassphrase, variable)
	}
	var secret []byte
	if s.Command != "" && !off {
		secret, err = runKeyCommand(ctx, s.Command)
	} else if !off || s.Passphrase == "" {
		secret, err = runRecorded(ctx, home, old)
	}
	// The passphrase may stand in for the recorded command, but a new command must succeed.
	if errors.Is(err, ErrKeyCommand) && old != nil && (off || cmp.Or(s.Command, old.Command) == old.Command) {
		if s.Passphrase == "" {
			return k, fmt.Errorf("%w. To start without the command, set AUREOLE_RECOVERY_PASSPHRASE", err)
		}
	} else if err != nil {
		return k, err
	}
	failure := err
	if k, err = unlock(old, secret, s.Passphrase); err != nil || off {
		return KeyCommand{key: k.key}, err
	}
	k.Failure = failure
	if failure == nil {
		k.wrapping.Command, k.wrapping.ByCommand = cmp.Or(s.Command,
			k.wrapping.Command), wrappingKey(secret).seal(k.key)
	}
	if s.NewPassphrase != "" {
		k.wrapping.Salt = []byte(rand.Text())
		k.wrapping.ByPassphrase = passphraseKey(s.NewPassphrase, k.wrapping.Salt).seal(k.key)
	}
	return k, nil
}

// unlock decrypts w's wrapping key with the secret or the passphrase, and returns it with a copy of w. If w is nil, it
// generates a new key.
func unlock(w *Wrapping, secret []byte, passphrase string) (KeyCommand, error) {
	if w == nil {
		key := make([]byte, 32)
		rand.Read(key) // never fails
		return KeyCommand{key: key, wrapping: new(Wrapping)}, nil
	}
	key, ok := wrappingKey(secret).open(w.ByCommand)
	if passphrase != "" { // check it even if the secret worked, so that recovery can be rehearsed
		if key, ok = passphraseKey(passphrase, w.Salt).open(w.ByPassphrase); !ok {
			return KeyCommand{}, errors.New("the recovery passphrase is wrong; nothing was changed")
		}
	} else if !ok {
		return KeyCommand{}, errOtherSecret
	}
	return KeyCommand{key: key, wrapping: new(*w)}, nil
}

// UseKeyCommand encrypts or decrypts the key files to match k. Call it before any key is read.
func (d *Dir) UseKeyCommand(k KeyCommand) error {
	from, to, old := Secrets{k.key}, Secrets{k.key}, d.manifest.Wrapping
	if k.wrapping == nil {
		to = Secrets{}
	}
	if old != nil && k.key == nil {
		return errors.New("a key command was set for the data directory during startup; start the server again")
	}
	d.secrets.Store(&to)
	// The files are in plaintext and stay that way.
	if k.key == nil {
		return nil
	}
	if old == nil && k.wrapping != nil {
		k.wrapping.RotationDue = exists(filepath.Join(d.Path(), masterKeyFile))
	}
	// The manifest must have the key for as long as any file needs it.
	if k.wrapping != nil && !reflect.DeepEqual(old, k.wrapping) {
		if err := d.update(func(m *Manifest) { m.Wrapping = k.wrapping }); err != nil {
			return err
		}
	}
	if err := d.save(func(path string) error { return convert(path, from, to) }); err != nil || k.wrapping != nil {
		return err
	}
	// The key command was turned off, and the files are now decrypted.
	return d.update(func(m *Manifest) { m.Wrapping = nil })
}

// RotationDue reports whether the master key has been on the disk in plaintext, although the directory has a key
// command now.
func (d *Dir) RotationDue() bool {
	d.saving.Lock()
	defer d.saving.Unlock()
	return d.manifest.Wrapping != nil && d.manifest.Wrapping.RotationDue
}

// SetRotated records that no rotation is due.
func (d *Dir) SetRotated() error {
	return d.update(func(m *Manifest) { m.Wrapping.RotationDue = false })
}
