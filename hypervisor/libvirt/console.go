package libvirt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// consolePath returns the path of the pseudo-terminal of a VM.
func (d *Driver) consolePath(ctx context.Context, name string) (path string, err error) {
	err = d.withDomain(ctx, "console", name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := readViews(l, dom)
		if err != nil {
			return err
		}
		// v.now is the live domain XML, which exists only while the VM is on.
		if v.now == nil {
			return fmt.Errorf("%w: the VM is off", hypervisor.ErrState)
		}
		for _, s := range v.now.Devices.Serials {
			if s.Source != nil && s.Source.Pty != nil {
				path = s.Source.Pty.Path
			}
		}
		for _, c := range v.now.Devices.Consoles {
			if path == "" && c.Source != nil && c.Source.Pty != nil {
				path = c.Source.Pty.Path
			}
		}
		if path == "" {
			return fmt.Errorf("%w: the VM has no serial console", hypervisor.ErrUnsupported)
		}
		return nil
	})
	return path, err
}

// Console opens the serial console of a VM; see hypervisor.Driver.
func (d *Driver) Console(ctx context.Context, name string) (io.ReadWriteCloser, error) {
	path, err := d.consolePath(ctx, name)
	if err != nil {
		return nil, err
	}
	// Non-blocking, so that Close interrupts Read. O_NOCTTY keeps it from becoming the controlling terminal of this
	// process.
	f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NOCTTY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("console %s: %w", name, err)
	}
	// If the VM has ended meanwhile, another VM may have got the path. From now on the open file keeps the path taken.
	if again, err := d.consolePath(ctx, name); err != nil || again != path {
		ended := fmt.Errorf("console %s: %w: the VM has stopped", name, hypervisor.ErrState)
		return nil, errors.Join(ended, err, f.Close())
	}
	c := &console{File: f}
	c.release = func() {
		d.mu.Lock()
		if d.mu.consoles[name] == c {
			delete(d.mu.consoles, name)
		}
		d.mu.Unlock()
	}
	d.mu.Lock() // Close waits for the lock before it reads c.stop
	before := d.mu.consoles[name]
	d.mu.consoles[name] = c
	c.stop = context.AfterFunc(ctx, func() { c.Close() })
	d.mu.Unlock()
	if before != nil {
		before.Close()
	}
	return c, nil
}

// console is the open pseudo-terminal of a VM's serial console.
type console struct {
	*os.File
	once    sync.Once
	release func()
	stop    func() bool
}

// Read reads the output of the VM. It returns io.EOF when the VM is off.
func (c *console) Read(p []byte) (int, error) {
	n, err := c.File.Read(p)
	if errors.Is(err, syscall.EIO) {
		err = io.EOF
	}
	return n, err
}

// Close closes the console. The VM is not affected.
func (c *console) Close() error {
	var err error
	c.once.Do(func() {
		err = c.File.Close()
		c.release()
		c.stop()
	})
	return err
}
