package libvirt

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// object is an object of QMP, the protocol of the emulator's monitor.
type object map[string]any

// monitor sends a command to the emulator, and decodes its result unless result is nil.
func (d *Driver) monitor(ctx context.Context, name, command string, arguments object, result any) error {
	request, err := json.Marshal(object{"execute": command, "arguments": arguments})
	if err != nil {
		return err
	}
	var text string
	err = d.withDomain(ctx, command, name, func(l *lv.Libvirt, dom lv.Domain) (err error) {
		text, err = l.QEMUDomainMonitorCommand(dom, string(request), 0)
		return err
	})
	if err != nil {
		return err
	}
	response := struct {
		Return any
		Error  *struct{ Desc string }
	}{Return: result}
	if err := json.Unmarshal([]byte(text), &response); err != nil || response.Error == nil {
		return err
	}
	return fmt.Errorf("%s %s: %s", command, name, response.Error.Desc)
}

// awaitMigration waits until no migration is under way, and returns how the last one ended, if there was one.
func (d *Driver) awaitMigration(ctx context.Context, name string) (string, error) {
	return d.awaitStatus(ctx, name, "query-migrate", "setup", "active", "device", "cancelling")
}

// awaitStatus repeats a query until its status is none of busy, and returns it.
func (d *Driver) awaitStatus(ctx context.Context, name, query string, busy ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.CallLimit)
	defer cancel()
	for {
		var got struct{ Status string }
		if err := d.monitor(ctx, name, query, object{}, &got); err != nil || !slices.Contains(busy, got.Status) {
			return got.Status, err
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// prepareMigration makes migrations leave out a memory file, and returns the path for the migration socket. With
// lateDisks, the destination activates its disks only on resume. The path is beside the monitor's socket, in a
// directory that the emulator may use and that the daemon removes when the emulator ends.
func (d *Driver) prepareMigration(ctx context.Context, name string, lateDisks bool) (*net.UnixAddr, error) {
	dir, err := d.emulatorDir(ctx, name)
	if err != nil {
		return nil, err
	}
	return &net.UnixAddr{Net: "unix", Name: filepath.Join(dir, "memory.sock")},
		d.monitor(ctx, name, "migrate-set-capabilities", object{"capabilities": []object{
			{"capability": "x-ignore-shared", "state": true},
			{"capability": "auto-converge", "state": true},
			{"capability": "late-block-activate", "state": lateDisks},
		}}, nil)
}

// emulatorDir returns the directory in which the emulator of a VM may make files. The daemon removes it with the
// emulator. emulatorDir removes the group's access to it, because other emulators are in that group.
//
// The path comes from the daemon's status file, because an emulator that its guest controls could name any directory.
func (d *Driver) emulatorDir(ctx context.Context, name string) (string, error) {
	switch m, err := d.Get(ctx, name); {
	case err != nil:
		return "", err
	case !m.State.On():
		return "", fmt.Errorf("%w: %s is off", hypervisor.ErrState, name)
	}
	text, err := os.ReadFile(d.runFile(name + ".xml"))
	if err != nil {
		return "", err
	}
	var status struct {
		Monitor struct {
			Path string `xml:"path,attr"`
		} `xml:"monitor"`
	}
	if err := xml.Unmarshal(text, &status); err != nil {
		return "", fmt.Errorf("read the status of %s: %w", name, err)
	}
	if !filepath.IsAbs(status.Monitor.Path) {
		return "", fmt.Errorf("%w: the monitor of %s has no socket", hypervisor.ErrUnsupported, name)
	}
	// The daemon's default user for emulators owns the directory above, and could put a link there.
	dir, err := os.OpenFile(filepath.Dir(status.Monitor.Path), os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	return dir.Name(), dir.Chmod(0o700)
}

// chownToEmulator changes the owner of a file in an emulator's directory to that directory's owner.
func chownToEmulator(path string) error {
	var dir syscall.Stat_t
	if err := syscall.Stat(filepath.Dir(path), &dir); err != nil {
		return os.NewSyscallError("stat", err)
	}
	return os.Lchown(path, int(dir.Uid), int(dir.Gid))
}

// transfer copies from or to conn, and closes it. It fails if ctx is done or the emulator stalls.
func (d *Driver) transfer(ctx context.Context, conn net.Conn, to io.Writer, from io.Reader) (err error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// Copy in chunks, so that the deadline detects a stall without limiting the whole transfer.
	for err == nil {
		if err = conn.SetDeadline(time.Now().Add(d.cfg.CallLimit)); err == nil {
			_, err = io.CopyN(to, from, 16<<20)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return cmp.Or(ctx.Err(), err)
}
