package libvirt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// A VM's UEFI variable store is a raw file that only the firmware in the guest interprets. It has the daemon's
// default path, so the daemon lets the emulator use the file, and removes it with the VM.

func variablesPath(name string) string {
	return filepath.Join("/var/lib/libvirt/qemu/nvram", name+"_VARS.fd")
}

// Variables returns a VM's UEFI variable store; see hypervisor.Driver.
func (d *Driver) Variables(ctx context.Context, name string) ([]byte, error) {
	if _, err := d.Get(ctx, name); err != nil {
		return nil, err
	}
	// Read until two reads agree: the firmware can recover from any point-in-time copy, but not from a torn one.
	var last []byte
	for range 5 {
		store, err := readVariables(variablesPath(name))
		if err != nil {
			return nil, fmt.Errorf("read variables of %s: %w", name, err)
		}
		if bytes.Equal(store, last) {
			return store, nil
		}
		last = store
	}
	return nil, fmt.Errorf("read variables of %s: %w: the guest keeps changing them", name, hypervisor.ErrState)
}

func readVariables(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > hypervisor.MaxVariables {
		return nil, fmt.Errorf("%w: %s is not a store of variables", hypervisor.ErrInvalid, path)
	}
	store := make([]byte, info.Size())
	_, err = io.ReadFull(f, store)
	return store, err
}

// seedVariables creates a VM's UEFI variable store from s.Boot.Variables, unless the VM already has one.
func seedVariables(s *hypervisor.Spec) error {
	path := variablesPath(s.Name)
	if _, err := os.Lstat(path); err == nil || len(s.Boot.Variables) == 0 {
		return nil
	}
	partial := path + ".new"
	_ = os.Remove(partial) // usually there is none
	f, err := os.OpenFile(partial, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.Write(s.Boot.Variables)
		if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
			err = os.Rename(partial, path)
		}
	}
	if err != nil {
		_ = os.Remove(partial)
		return fmt.Errorf("write the UEFI variables: %w", err)
	}
	return nil
}

// checkVariables turns a VM off whose store was made by a firmware with another layout, because its guest would hang.
// Older daemons name the firmware only once the VM has started.
func checkVariables(l *lv.Libvirt, dom lv.Domain) error {
	x, err := liveXML(l, dom)
	if err != nil || x.OS.NVRam == nil {
		return err
	}
	have, err := os.Stat(variablesPath(dom.Name))
	want, unknown := os.Stat(x.OS.NVRam.Template)
	if err != nil || unknown != nil || have.Size() == want.Size() {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: its store of UEFI variables has %d bytes, and that of this host's firmware %d",
		hypervisor.ErrInvalid, have.Size(), want.Size()), l.DomainDestroy(dom))
}
