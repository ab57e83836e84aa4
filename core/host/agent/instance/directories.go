package instance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Directories manages the directory of each instance, with its console log, and the saved consoles of terminated
// instances. These are plain files that need neither privileges nor tools, so hosts without guests use the same code.
type Directories struct{ root hostfs.Dir }

// OpenDirectories creates the parent directories, and makes the files in them private.
func OpenDirectories(ctx context.Context, hv hypervisor.Driver, root hostfs.Dir) (Directories, error) {
	if err := vm.PrepareDirs(ctx, hv, root.Instances()); err != nil {
		return Directories{}, err
	}
	if err := errors.Join(os.MkdirAll(root.Consoles(), 0o700), hostfs.MakePrivate(root.Instances())); err != nil {
		return Directories{}, fmt.Errorf("prepare the directories of instances: %w", err)
	}
	return Directories{root}, nil
}

func (d Directories) create(id string) error {
	if err := checkName(id); err != nil {
		return err
	}
	if err := os.MkdirAll(d.root.Instance(id), 0o711); err != nil {
		return fmt.Errorf("directory of an instance: %w", err)
	}
	return nil
}

// remove removes the directory of an instance.
func (d Directories) remove(id string) error {
	if err := checkName(id); err != nil {
		return err
	}
	if err := hypervisor.RemoveConsole(d.root.Console(id)); err != nil {
		return err
	}
	return os.RemoveAll(d.root.Instance(id))
}

// keepVolumes moves the volumes that older versions kept in the directory of an instance to the directory of volumes.
func (d Directories) keepVolumes(id string) error {
	names, err := fs.Glob(os.DirFS(d.root.Instance(id)), "vol-*.qcow2")
	for _, name := range names {
		from, to := filepath.Join(d.root.Instance(id), name), filepath.Join(d.root.Volumes(), name)
		err = errors.Join(err, hostfs.RenameDurably(from, to))
	}
	return err
}

// list returns the instances that have a directory, and those that have a saved console.
func (d Directories) list() (directories, consoles []string, err error) {
	entries, err := os.ReadDir(d.root.Instances())
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if hostfs.IsInstanceID(e.Name()) {
			directories = append(directories, e.Name())
		}
	}
	entries, err = os.ReadDir(d.root.Consoles())
	for _, e := range entries {
		consoles = append(consoles, strings.TrimSuffix(strings.TrimSuffix(e.Name(), hostfs.Partial), consoleSuffix))
	}
	return directories, consoles, err
}

func (d Directories) console(id string, most int) (compute.Console, error) {
	// A termination saves the console and then removes the log, so the saved console must be looked for last.
	c, err := readConsole(d.root.Console(id), most)
	if saved := d.savedConsole(id); hostfs.Exists(saved) {
		return readConsole(saved, most)
	}
	return c, err
}

func readConsole(path string, most int) (compute.Console, error) {
	out, err := hypervisor.TailConsole(path, most)
	if err != nil {
		return compute.Console{}, err
	}
	c := compute.Console{Output: bytes.ToValidUTF8(out, []byte("\uFFFD"))}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return c, err
	default:
		c.Time = info.ModTime().UTC()
	}
	return c, nil
}

const consoleSuffix = ".log"

// savedConsole returns the path of the saved console of a terminated instance.
func (d Directories) savedConsole(id string) string {
	return filepath.Join(d.root.Consoles(), id+consoleSuffix)
}

// saveConsole copies the end of an instance's console before the instance's directory is removed: the owner may read it
// as long as the terminated instance is visible. The copy is not synced. A power failure may lose it, just as it may
// lose the guest's last output.
func (d Directories) saveConsole(id string) error {
	from, to := d.root.Console(id), d.savedConsole(id)
	out, err := hypervisor.TailConsole(from, compute.MaxConsole)
	if err != nil || len(out) == 0 { // nothing to save, or an earlier try has saved it
		return err
	}
	err = os.WriteFile(to+hostfs.Partial, out, 0o600)
	if info, gone := os.Stat(from); err == nil && gone == nil {
		err = os.Chtimes(to+hostfs.Partial, info.ModTime(), info.ModTime())
	}
	if err == nil {
		err = os.Rename(to+hostfs.Partial, to)
	}
	if err != nil {
		return errors.Join(err, hostfs.Remove(to+hostfs.Partial))
	}
	return nil
}

func (d Directories) removeSavedConsole(id string) error {
	return errors.Join(hostfs.Remove(d.savedConsole(id)), hostfs.Remove(d.savedConsole(id)+hostfs.Partial))
}
