package instance

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/core/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
)

func (st *Store) console(id string, most int) (compute.Console, error) {
	path := st.cfg.Dir.Console(id)
	if kept := st.savedConsole(id); hostfs.Exists(kept) {
		path = kept
	}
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
func (st *Store) savedConsole(id string) string {
	return filepath.Join(st.cfg.Dir.Consoles(), id+consoleSuffix)
}

// saveConsole copies the end of an instance's console before the instance's directory is removed: the owner may read it
// as long as the terminated instance is visible. The copy is not synced. A power failure may lose it, just as it may
// lose the guest's last output.
func (st *Store) saveConsole(id string) error {
	from, to := st.cfg.Dir.Console(id), st.savedConsole(id)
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

func (st *Store) removeSavedConsole(id string) error {
	return errors.Join(hostfs.Remove(st.savedConsole(id)), hostfs.Remove(st.savedConsole(id)+hostfs.Partial))
}
