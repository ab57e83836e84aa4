// Package apparmor adds rules to the AppArmor profiles that libvirt generates for its VMs.
//
// libvirt keeps two files for each VM. It makes the profile from a template only if there is none, so the profile is
// the place for lasting rules. The profile includes a list of the VM's files, which libvirt extends when the VM gets a
// disk or a layer, and rewrites when the VM starts or loses a disk or a layer. libvirt loads both after each change.
//
// The package changes only those two files of a VM, and loads nothing. It needs root.
package apparmor

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// Profiles is libvirt's directory of profiles.
type Profiles string

// OfLibvirt is the directory that distributions use.
const OfLibvirt Profiles = "/etc/apparmor.d/libvirt"

// mark is the trailing comment that identifies the rules which this package has written.
const mark = " # aureole\n"

func name(uuid string) string { return "libvirt-" + uuid }

func (p Profiles) file(name string) string { return filepath.Join(string(p), name) }

// Set lets a VM read and write some files or sockets besides those that libvirt knows, and no others.
func (p Profiles) Set(uuid string, paths ...string) error { return p.change(uuid, false, paths) }

// Add is like Set, but keeps the earlier paths.
func (p Profiles) Add(uuid string, paths ...string) error { return p.change(uuid, true, paths) }

func (p Profiles) change(uuid string, keep bool, paths []string) error {
	before, err := p.read(uuid)
	if err != nil {
		return err
	}
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(before)), func(line string) bool {
		return !keep && strings.HasSuffix(line, mark)
	})
	for _, path := range paths {
		// Insert the rule before the profile's closing brace.
		rule, end := `  "`+literal(resolve(path))+`" rw,`+mark, len(lines)-1
		for end >= 0 && !strings.HasPrefix(lines[end], "}") {
			end--
		}
		if end < 0 {
			return fmt.Errorf("the AppArmor profile %s has no closing brace", p.file(name(uuid)))
		}
		if !slices.Contains(lines, rule) {
			lines = slices.Insert(lines, end, rule)
		}
	}
	after := strings.Join(lines, "")
	if after == before {
		return nil
	}
	if err := p.write(name(uuid), after); err != nil {
		return fmt.Errorf("write the AppArmor profile: %w", err)
	}
	return nil
}

// read returns the profile of a VM, or, if there is none, the one that libvirt would generate from its template.
func (p Profiles) read(uuid string) (string, error) {
	text, err := os.ReadFile(p.file(name(uuid)))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 { // a power failure can leave it empty
		text, err = os.ReadFile(p.file("TEMPLATE.qemu"))
		if end := bytes.LastIndex(text, []byte("\n}")); end >= 0 {
			text = slices.Insert(text, end, []byte("\n  #include if exists <libvirt/"+name(uuid)+".files>")...)
		}
		text = bytes.ReplaceAll(text, []byte("LIBVIRT_TEMPLATE"), []byte(name(uuid)))
	}
	if err != nil {
		return "", fmt.Errorf("read the AppArmor profile: %w", err)
	}
	return string(text), nil
}

func (p Profiles) write(name, text string) error {
	f, err := os.CreateTemp(string(p), "."+name)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.WriteString(text)
	if err := errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), p.file(name))
}

// Remove removes the profile of a VM that is off. libvirt leaves it behind.
func (p Profiles) Remove(uuid string) error {
	for _, file := range []string{name(uuid), name(uuid) + ".files"} {
		if err := os.Remove(p.file(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove the AppArmor profile: %w", err)
		}
	}
	return nil
}

// Unfreeze lets a running VM write to some of its backing files, until libvirt writes the list of its files again.
//
// That list denies writes to every backing file. For a block commit libvirt adds a rule that allows them, but leaves
// the denial, which wins over every other rule.
func (p Profiles) Unfreeze(uuid string, paths ...string) error {
	f, err := os.OpenFile(p.file(name(uuid)+".files"), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) { // the VM is not confined
		return nil
	} else if err != nil {
		return fmt.Errorf("open the AppArmor rules: %w", err)
	}
	defer f.Close()
	if err := lease(f); err != nil {
		return fmt.Errorf("lease %s: %w", f.Name(), err)
	}
	// Closing is not enough while a child process between fork and exec shares the descriptor.
	defer func() { _, _ = unix.FcntlInt(f.Fd(), platform.SetLease, unix.F_UNLCK) }()
	text, err := io.ReadAll(f)
	if err != nil {
		return fmt.Errorf("read the AppArmor rules: %w", err)
	}
	for _, path := range paths {
		rule := `"` + resolve(path) + `" w,`
		// Pad with spaces, so that the file can be overwritten in place.
		text = bytes.ReplaceAll(text, []byte("deny "+rule), []byte("     "+rule))
	}
	if _, err := f.WriteAt(text, 0); err != nil {
		return fmt.Errorf("write the AppArmor rules: %w", err)
	}
	return nil
}

// lease takes a write lease (F_SETLEASE) on f, which blocks other processes from opening it. libvirt takes no lock, and
// may write the list of files at any time, as when a guest ejects a disk.
func lease(f *os.File) error {
	for tries := 0; ; tries++ {
		_, err := unix.FcntlInt(f.Fd(), platform.SetLease, unix.F_WRLCK)
		if !errors.Is(err, unix.EAGAIN) || tries == 200 { // EAGAIN: another process has the file open
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// resolve returns a path as AppArmor sees it: without symbolic links. The file need not exist yet.
func resolve(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(resolve(dir), filepath.Base(path))
	}
	return path
}

// literal returns a pattern that matches only the given path.
func literal(path string) string {
	var b strings.Builder
	for _, c := range []byte(path) {
		switch {
		case strings.IndexByte(`\"*?[]{}^`, c) >= 0:
			b.Write([]byte{'\\', c})
		case c < ' ':
			fmt.Fprintf(&b, `\%03o`, c)
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}
