package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// surveyTimeout limits how long libvirt may take to list guests for an advisory message.
const surveyTimeout = 3 * time.Second

// guestsOfMachine returns the guests of all servers on this machine, or none if they cannot be listed. Only root asks,
// because libvirt would prompt other users for a password.
func guestsOfMachine(ctx context.Context, cfg config.Config) []libvirt.Guest {
	if os.Geteuid() != 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	guests, _ := libvirt.Guests(ctx, cfg.LibvirtSocket) // a server that needs libvirt reports that it is missing
	return guests
}

// instanceDirOf returns the instance directory (--instance-dir) that holds a guest's files, or "" if that is not known.
func instanceDirOf(g libvirt.Guest) string {
	// A guest's console log is in INSTANCE-DIR/instances/ID/.
	if parent := filepath.Dir(filepath.Dir(g.ConsoleLog)); filepath.Base(parent) == "instances" {
		return filepath.Dir(parent)
	}
	return ""
}

// instanceDir returns a server's instance directory.
func instanceDir(cfg config.Config) string {
	return cmp.Or(cfg.InstanceDir, filepath.Join(datadir.Home(cfg.Data), "machines"))
}

// abandoned reports running guests whose server is not known to be running. It ignores the guests of the server with
// the id self.
func abandoned(ctx context.Context, guests []libvirt.Guest, self string) (all []health.Problem) {
	counts, dirs := map[string]int{}, map[string]string{}
	for _, g := range guests {
		if g.Running && g.Owner != self {
			counts[g.Owner]++
			dirs[g.Owner] = cmp.Or(dirs[g.Owner], instanceDirOf(g))
		}
	}
	command := shellWord(os.Args[0])
	for _, owner := range slices.Sorted(maps.Keys(counts)) {
		// The default instance directory is DATA/machines, so its parent may be the data directory.
		dir, data := dirs[owner], filepath.Dir(dirs[owner])
		p := health.Problem{
			Kind: health.KindOther,
			What: fmt.Sprintf("Guests of another data directory run on this machine: %d, with their files in %s.",
				counts[owner], cmp.Or(dir, "an unknown location")),
			Fix: "If their server is not running, start it and terminate them.",
		}
		switch m, err := datadir.ReadManifest(data); {
		case filepath.Base(dir) != "machines": // their data directory is not known
		case err != nil || m.ID != owner:
			p.Fix = "Their data directory was removed or replaced. Stop any server on it, and power them off as root: " +
				command + " remove-guests --data " + shellWord(data)
		case serverRuns(ctx, data):
			continue
		default:
			p.Fix = fmt.Sprintf("As root, serve them: %[1]s serve --data %[2]s; or power them off: "+
				"%[1]s remove-guests --data %[2]s", command, shellWord(data))
		}
		all = append(all, p)
	}
	return all
}

func serverRuns(ctx context.Context, dataDir string) bool {
	conn, err := datadir.DialAdmin(ctx, dataDir)
	return err == nil && conn.Close() == nil
}

func (p *program) removeGuests() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove-guests",
		Short: "Power off a stopped server's guests and remove their network",
		Long: `Immediately power off a data directory's guests, remove them from libvirt, and remove their network from
this machine, including the rules that the server added to Docker, ufw and firewalld.

Disks are kept, so a server on the same directory can start the instances again. The directory does not
have to exist. The command requires root, and fails while a server is running on the directory.`,
		Args: args(0, ""),
	}
	config.AddFlags(c.Flags(), "data", "instance-dir", "host-prefix", "libvirt-socket")
	c.RunE = func(c *cobra.Command, _ []string) error {
		path, cfg, err := p.dataDir(c)
		if err != nil {
			return err
		}
		if _, err := os.Stat(filepath.Join(path, "aureole.json")); !errors.Is(err, os.ErrNotExist) {
			// Hold the directory's lock, so that no server starts during the removal.
			dir, err := datadir.OpenExisting(path)
			if errors.Is(err, datadir.ErrInUse) {
				return fmt.Errorf("a server runs on %s; stop it first", path)
			}
			if err != nil {
				return err
			}
			defer dir.Close()
		}
		if os.Geteuid() != 0 {
			return errors.New("removing guests needs root; run the command with sudo")
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		if err := p.powerOff(ctx, cfg); err != nil {
			return err
		}
		return p.sweepNetwork(ctx, cfg)
	}
	return c
}

// powerOff removes the guests whose files are in the instance directory. It does not select them by owner id: a copy of
// a data directory has the same id as the original, and a new directory at the same path has another.
func (p *program) powerOff(ctx context.Context, cfg config.Config) error {
	if _, err := os.Stat(cfg.LibvirtSocket); errors.Is(err, os.ErrNotExist) {
		fmt.Fprintln(p.out, "libvirt is not running; skipped the search for guests")
		return nil
	}
	guests, err := libvirt.Guests(ctx, cfg.LibvirtSocket)
	if err != nil {
		return err
	}
	dir, byOwner, removed := instanceDir(cfg), map[string][]string{}, 0
	for _, g := range guests {
		if samePath(instanceDirOf(g), dir) {
			byOwner[g.Owner] = append(byOwner[g.Owner], g.Name)
		}
	}
	for owner, names := range byOwner {
		driver, err := libvirt.Open(ctx, libvirt.Config{Socket: cfg.LibvirtSocket, Owner: owner})
		if err != nil {
			return err
		}
		for _, name := range names {
			err = errors.Join(err, driver.Destroy(ctx, name), driver.Undefine(ctx, name))
		}
		if err := errors.Join(err, driver.Close()); err != nil {
			return err
		}
		removed += len(names)
	}
	_, err = fmt.Fprintln(p.out, "guests removed:", removed)
	return err
}

// samePath reports whether two paths are equal, or lead to the same file.
func samePath(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return a == b || errA == nil && errB == nil && os.SameFile(x, y)
}

// sweepNetwork removes the namespaces, devices and rules with the server's prefix, unless they are in use.
func (p *program) sweepNetwork(ctx context.Context, cfg config.Config) error {
	// "none" is an owner ID that no server has.
	err := netfw.Purge(ctx, cfg.HostPrefix, "none")
	switch {
	case errors.Is(err, netfw.ErrForeign):
		_, err = fmt.Fprintln(p.err, "the network stays:", err)
	case errors.Is(err, netfw.ErrPrivilege), errors.Is(err, netfw.ErrUnsupported):
		return nil // no server can have made a network here
	}
	return err
}
