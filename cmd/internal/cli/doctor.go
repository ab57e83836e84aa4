//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// The results of a check.
const (
	passed    = "ok"
	warning   = "warning"
	problem   = "problem" // the server cannot do what its settings ask for
	unchecked = "unchecked"
)

// finding is the result of one check of the machine.
type finding struct {
	Check  string `json:"check"`
	Result string `json:"result"`
	What   string `json:"what"`          // what was observed
	Fix    string `json:"fix,omitempty"` // empty only if the check has passed
}

func (p *program) doctor() *cobra.Command {
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Check this machine for problems and suggest fixes",
		Long: `Check this machine's ports, disks and clock, and the requirements for virtual machines: root, libvirt,
KVM and nftables. The command needs no server and leaves the machine unchanged. It reads the same
settings as "aureole serve", but cannot see a running server's flags, so pass them again. See also
"aureole status".

The exit status is 1 if there is a problem. A missing requirement for virtual machines is only a
warning, unless the hypervisor is libvirt.`,
		Args: args(0, ""),
	}
	config.AddFlags(c.Flags(), "data", "listen", "admin-listen", "website-listen", "console-listen",
		"hypervisor", "libvirt-socket", "instance-dir", "host-prefix", "host-firewall", "cpu-model", "machine-type",
		"nested-virtualization", "encrypt-overlay")
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dir, cfg, err := p.dataDir(c)
		if err != nil {
			return err
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		// Without access to the directory, the checks would miss its server and its remembered settings.
		if conn, err := datadir.DialAdmin(ctx, dir); err == nil {
			_ = conn.Close()
		} else if errors.Is(err, fs.ErrPermission) {
			return err
		}
		all := slices.Concat(checkPorts(ctx, dir, cfg), checkDisks(cfg), []finding{checkClock()},
			checkKeyCommand(dir), p.checkRedundancy(c), checkGuests(ctx, dir, cfg))
		if *asJSON {
			err = printJSON(p.out, all)
		} else {
			printFindings(p.out, all)
		}
		if err == nil && slices.ContainsFunc(all, func(f finding) bool { return f.Result == problem }) {
			return errors.New("the server cannot work with these settings; see the problems above")
		}
		return err
	}
	return c
}

func printFindings(w io.Writer, all []finding) {
	for _, f := range all {
		fmt.Fprintf(w, "%-9s  %-8s  %s\n", f.Result, f.Check, f.What)
		if f.Fix != "" {
			fmt.Fprintf(w, "%21sFix: %s\n", "", f.Fix)
		}
	}
}

// checkKeyCommand runs the key command of a data directory, if it has one.
func checkKeyCommand(dir string) []finding {
	// Wrapping is set only if a key command encrypts the directory's keys.
	if m, err := datadir.ReadManifest(dir); err != nil || m.Wrapping == nil {
		return nil
	}
	if _, err := datadir.OpenSecrets(dir); err != nil {
		return []finding{{"keys", problem, err.Error(),
			"Repair the key command, or start the server with AUREOLE_RECOVERY_PASSPHRASE."}}
	}
	return []finding{{"keys", passed, "the key command decrypts the keys", ""}}
}

// checkPorts tries to listen where the server would.
func checkPorts(ctx context.Context, dir string, cfg config.Config) (all []finding) {
	if serverRuns(ctx, dir) {
		if info, err := datadir.ReadServer(dir); err == nil {
			return []finding{{"ports", passed, "this data directory's server is running at " + info.Endpoint, ""}}
		}
		return []finding{{"ports", unchecked, "this data directory's server is starting", "Try again later."}}
	}
	for _, l := range [][2]string{
		{"listen", cfg.Listen}, {"admin-listen", cfg.AdminListen}, {"website-listen", cfg.WebsiteListen},
		{"console-listen", cfg.ConsoleListen},
	} {
		flag, address := l[0], l[1]
		if address == "" || address == "off" || address == "auto" {
			continue
		}
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		switch {
		case err == nil:
			defer listener.Close() // keep it open, to detect two settings with the same port
			all = append(all, finding{"ports", passed, address + " is free", ""})
		case errors.Is(err, syscall.EADDRINUSE):
			all = append(all, finding{"ports", problem, address + " is in use",
				`Stop the process that "ss -ltnp" shows on that port, or choose another address with --` + flag + "."})
		default:
			all = append(all, finding{"ports", problem, err.Error(),
				"Choose an address of this machine with --" + flag + "; ports below 1024 need root."})
		}
	}
	return all
}

func checkDisks(cfg config.Config) (all []finding) {
	dirs := slices.Concat(cfg.Data, cfg.StoreDirs)
	if cfg.InstanceDir != "" {
		dirs = append(dirs, cfg.InstanceDir)
	}
	for _, dir := range dirs {
		// Apply a timeout, because a failing disk can block I/O forever.
		f, err := mirrorfs.Within(func() (finding, error) { return checkDisk(dir), nil })
		if err != nil {
			f = finding{"disks", problem, dir + ": " + err.Error(), `Look for disk errors in "dmesg".`}
		}
		all = append(all, f)
	}
	return all
}

// checkRedundancy asks a running server with several devices how many failures its data can survive.
func (p *program) checkRedundancy(c *cobra.Command) []finding {
	cl, err := p.socketClient(c)
	if err != nil {
		return nil
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.Context(), statusTimeout)
	defer cancel()
	r, err := cl.Ring(ctx)
	text, _ := redundancyText(r.Redundancy)
	switch losses := r.Redundancy.Tolerates; {
	case err != nil || len(r.Devices) < 2:
		return nil
	// The server is still counting replicas.
	case losses == nil:
		return []finding{{"disks", unchecked, "redundancy: " + text, "Try again later."}}
	case *losses < 1:
		return []finding{{"disks", warning, text,
			`See "aureole status", and the settings --replicas, --store-replicas and --store-dir.`}}
	}
	return []finding{{"disks", passed, text, ""}}
}

func checkDisk(dir string) finding {
	at, st := nearestExisting(dir)
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return finding{"disks", problem, at + " is not a directory", "Specify a directory with --data."}
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); errors.Is(err, fs.ErrPermission) {
		return finding{"disks", problem,
			fmt.Sprintf("user %d may not write to %s, which belongs to user %d", os.Getuid(), at, st.Uid),
			"Run the server and its commands as that user (sudo), or specify another directory with --data."}
	} else if err != nil {
		return finding{"disks", problem, at + ": " + err.Error(),
			"Mount it read-write, or specify another directory with --data."}
	}
	var system unix.Statfs_t
	space, err := diskspace.Disk{Dir: at}.Space()
	if err = errors.Join(err, unix.Statfs(at, &system)); err != nil {
		return finding{"disks", problem, err.Error(), `Look for disk errors in "dmesg".`}
	}
	return diagnoseDisk(dir, space, uint32(system.Type))
}

// diagnoseDisk rates a file system by its free space and its type.
func diagnoseDisk(dir string, space diskspace.Space, kind uint32) finding {
	free := fmt.Sprintf("%s has %s free", dir, bytesText(space.Free))
	const freeSpace, localDisk = "Free some space, or add a disk.", "Specify a directory on a local disk with --data."
	switch {
	case space.Above(diskspace.Last) <= 0:
		return finding{"disks", problem, free + ", so objects are refused", freeSpace}
	case space.Above(diskspace.Shared) <= 0:
		return finding{"disks", warning, free + ", so little that volumes and images may be refused", freeSpace}
	case kind == unix.TMPFS_MAGIC, kind == unix.RAMFS_MAGIC:
		return finding{"disks", warning, dir + " is in memory, and is lost when the machine restarts", localDisk}
	case kind == unix.NFS_SUPER_MAGIC, kind == unix.CIFS_SUPER_MAGIC, kind == unix.SMB2_SUPER_MAGIC:
		return finding{"disks", warning, dir + " is on a network file system; the server needs a local one", localDisk}
	}
	return finding{"disks", passed, free, ""}
}

// checkClock asks the kernel whether a time service keeps the clock right.
func checkClock() finding {
	var t unix.Timex
	if _, err := unix.Adjtimex(&t); err != nil {
		return finding{"clock", unchecked, "cannot read the clock status from the kernel: " + err.Error(),
			`Compare "date -u" with the clock of a client.`}
	}
	if t.Status&unix.STA_UNSYNC != 0 {
		return finding{"clock", warning,
			"the kernel reports no time service; clients whose clocks differ by 15 minutes are refused",
			`Run "timedatectl set-ntp true", or install chrony. In a container, do that on its host.`}
	}
	return finding{"clock", passed, "the kernel reports that the clock is synchronized", ""}
}
