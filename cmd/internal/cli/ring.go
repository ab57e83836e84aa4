package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// ringFlags are the flags that the subcommands of ring share.
type ringFlags struct {
	json   bool
	device adminapi.NewDevice // for add and plan
}

// defineDevice defines the flags for a new device.
func (f *ringFlags) defineDevice(c *cobra.Command) {
	c.Flags().Float64Var(&f.device.Weight, "weight", 0,
		"share of the data relative to other devices; 0 uses the file system's size in GiB")
	c.Flags().StringVar(&f.device.Zone, "zone", "",
		"the device's failure domain; replicas are spread across failure domains")
}

func (p *program) ring() *cobra.Command {
	c := &cobra.Command{
		Use:   "ring",
		Short: "Manage a running server's disks and data placement",
		Long: `Show data placement, and change devices while the server stays online.

Draining a device moves its data to the other devices, so that you can remove it. Marking a device as
failed rebuilds its replicas elsewhere. "ring plan" previews how much data a change would move and
whether there is enough space. A change that does not fit is rejected.`,
		Args: args(0, ""),
	}
	addRemoteFlags(c)
	f := new(ringFlags)
	c.PersistentFlags().BoolVar(&f.json, "json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
			r, err := cl.Ring(ctx)
			if err != nil {
				return err
			}
			if f.json {
				return printJSON(p.out, r)
			}
			return printRing(p.out, r)
		})
	}
	c.AddCommand(p.ringAdd(f), p.ringReplace(f),
		p.ringChange(f, "drain", "Move everything off a device", "is being drained"),
		p.ringChange(f, "fail", "Mark a device as failed; its replicas are recreated on other devices",
			"is marked failed"),
		p.ringChange(f, "activate", "Return a drained or failed device to service", "is active"),
		p.ringChange(f, "remove", "Remove a device that is drained or failed",
			"is removed; remove its directory from --data before the next start"),
		p.ringMovement(f, "pause", "Pause rebalancing, for example to add several nodes or disks; repair continues",
			"rebalancing is paused until you run aureole ring resume"),
		p.ringMovement(f, "resume", "Resume rebalancing", "rebalancing has resumed; aureole ring shows the progress"),
		p.ringWeight(f), p.ringClass(f), p.ringCode(f), p.ringPlan(f))
	return c
}

func (p *program) ringAdd(f *ringFlags) *cobra.Command {
	c := &cobra.Command{Use: "add DIR", Short: "Add a data directory as a device", Args: args(1, "DIR")}
	f.defineDevice(c)
	c.RunE = func(c *cobra.Command, a []string) (err error) {
		if f.device.Path, err = absolute(a[0]); err != nil {
			return err
		}
		return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
			d, err := cl.AddDevice(ctx, f.device)
			if err != nil {
				return err
			}
			return p.printDevice(d, f.json, "added")
		})
	}
	return c
}

func (p *program) ringReplace(f *ringFlags) *cobra.Command {
	c := &cobra.Command{
		Use: "replace ID [DIR] | DIR", Short: "Replace a failed disk with an empty one",
		Long: `Replace a failed disk with an empty one. Mount the new disk first, and run the command on its machine.

The new disk takes over the old one's ID, weight, metadata replica and keys. Its object data is rebuilt
in the background. Identify the failed disk by its ID or its directory, which may be a --store-dir. If
the new disk is mounted elsewhere, pass its directory after the ID.`,
	}
	c.RunE = func(c *cobra.Command, a []string) (err error) {
		if len(a) != 1 && len(a) != 2 {
			return fmt.Errorf("%w: aureole ring %s", errUsage, c.Use)
		}
		var r adminapi.Replacement
		// The last argument is a directory in the forms "DIR" and "ID DIR".
		if r.ID, err = deviceID(a[0]); len(a) == 1 && err != nil || len(a) == 2 && err == nil {
			r.Path, err = absolute(a[len(a)-1])
		}
		if err != nil {
			return err
		}
		return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
			d, err := cl.ReplaceDevice(ctx, r)
			if err != nil {
				return err
			} else if d.ID == 0 && !f.json {
				_, err = fmt.Fprintf(p.out, "the metadata disk at %s is replaced\n", d.Path)
				return err
			}
			return p.printDevice(d, f.json, "is replaced; aureole ring shows the rebuild")
		})
	}
	return c
}

// ringChange returns a command that changes the state of a device.
func (p *program) ringChange(f *ringFlags, verb, short, done string) *cobra.Command {
	return &cobra.Command{Use: verb + " ID", Short: short, Args: args(1, "ID"),
		RunE: func(c *cobra.Command, a []string) error {
			id, err := deviceID(a[0])
			if err != nil {
				return err
			}
			return p.changeDevice(c, f, adminapi.Change{Verb: verb, ID: id}, done)
		}}
}

func (p *program) ringWeight(f *ringFlags) *cobra.Command {
	return &cobra.Command{Use: "weight ID WEIGHT", Short: "Change a device's " +
		"share of the data", Args: args(2, "ID WEIGHT"),
		RunE: func(c *cobra.Command, a []string) error {
			ch, err := weightChange(a[0], a[1])
			if err != nil {
				return err
			}
			return p.changeDevice(c, f, ch, "has weight "+a[1])
		}}
}

func (p *program) ringClass(f *ringFlags) *cobra.Command {
	return &cobra.Command{
		Use: "class ID hdd|ssd", Short: "Mark a device as an SSD or an HDD", Args: args(2, "ID hdd|ssd"),
		Long: `Mark a device as an SSD or an HDD. Devices are HDDs by default.

With devices of both classes, new objects below 512 KiB go to the SSDs, and all others to the HDDs. Small
objects overflow to the HDDs when the SSDs are 80 % full. A class is used alone only where its devices give
the same redundancy as all devices.`,
		RunE: func(c *cobra.Command, a []string) error {
			id, err := deviceID(a[0])
			if err != nil {
				return err
			}
			return p.changeDevice(c, f, adminapi.Change{Verb: "class", ID: id, Class: a[1]}, "has class "+a[1])
		},
	}
}

func (p *program) changeDevice(c *cobra.Command, f *ringFlags, ch adminapi.Change, done string) error {
	return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
		d, err := cl.ChangeDevice(ctx, ch)
		if err != nil {
			return err
		}
		return p.printDevice(d, f.json, done)
	})
}

func (p *program) ringPlan(f *ringFlags) *cobra.Command {
	c := &cobra.Command{
		Use: "plan [add DIR | weight ID WEIGHT | class ID CLASS | drain|fail|activate|remove ID | code CODE | " +
			"replicas N]",
		Short: "Preview the data movement for a change, or show the rebalancing in progress",
	}
	f.defineDevice(c)
	c.RunE = func(c *cobra.Command, a []string) error {
		ch, err := change(a, &f.device)
		if err != nil {
			return err
		}
		return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
			pl, err := cl.Plan(ctx, ch)
			if err != nil {
				return err
			}
			if f.json {
				return printJSON(p.out, pl)
			}
			return printPlan(p.out, pl)
		})
	}
	return c
}

// change parses the arguments of the plan command.
func change(a []string, device *adminapi.NewDevice) (ch adminapi.Change, err error) {
	if len(a) == 0 {
		// The zero Change asks for the rebalancing that is already pending.
		return ch, nil
	}
	if len(a) == 3 && a[0] == "weight" {
		return weightChange(a[1], a[2])
	}
	if len(a) == 3 && a[0] == "class" {
		ch.Verb, ch.Class = a[0], a[2]
		ch.ID, err = deviceID(a[1])
		return ch, err
	}
	if len(a) != 2 {
		return ch, fmt.Errorf("%w: aureole ring plan [add DIR | weight ID WEIGHT | class ID CLASS | drain ID | "+
			"fail ID | activate ID | remove ID | code CODE | replicas N]", errUsage)
	}
	ch.Verb = a[0]
	switch a[0] {
	case "add":
		device.Path, err = absolute(a[1])
		ch.Device = device
	case "replicas":
		if ch.Replicas, err = strconv.Atoi(a[1]); err != nil {
			err = fmt.Errorf("%w: %q is not a number of replicas", errUsage, a[1])
		}
	case "code":
		ch.Code = a[1]
	case "drain", "fail", "activate", "remove":
		ch.ID, err = deviceID(a[1])
	default:
		err = fmt.Errorf("%w: %q is not a valid ring change", errUsage, a[0])
	}
	return ch, err
}

func weightChange(id, weight string) (adminapi.Change, error) {
	n, err := deviceID(id)
	if err != nil {
		return adminapi.Change{}, err
	}
	w, err := strconv.ParseFloat(weight, 64)
	// This form also rejects NaN.
	if err != nil || !(w >= 0) {
		return adminapi.Change{}, fmt.Errorf("%w: %q is not a weight", errUsage, weight)
	}
	return adminapi.Change{Verb: "weight", ID: n, Weight: w}, nil
}

func deviceID(s string) (uint16, error) {
	id, err := strconv.ParseUint(s, 10, 16)
	if err != nil || id == 0 {
		return 0, fmt.Errorf("%w: %q is not a device ID; aureole ring lists them", errUsage, s)
	}
	return uint16(id), nil
}

// remote calls f with a client and a context that a signal cancels.
func (p *program) remote(c *cobra.Command, f func(context.Context, *adminapi.Client) error) error {
	cl, err := p.client(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := interrupted(c.Context())
	defer cancel()
	return f(ctx, cl)
}

func (p *program) printDevice(d adminapi.Device, asJSON bool, what string) error {
	if asJSON {
		return printJSON(p.out, d)
	}
	printForecast(p.out, d.Forecast)
	_, err := fmt.Fprintf(p.out, "device %d (%s) %s\n", d.ID, d.Path, what)
	if d.Warning != "" {
		fmt.Fprintf(p.err, "warning: %s\n", d.Warning)
	}
	return err
}

func printRing(w io.Writer, r adminapi.Ring) error {
	fmt.Fprintf(w, "ring version %d: %d partitions, %d of %d replicas, writes wait for %d\n", r.Version, r.Partitions,
		r.Width, r.Replicas, r.Quorum)
	overload := fmt.Sprintf("%.0f %%", 100*r.Overload)
	if r.Overload >= datadir.ClusterOverload {
		overload = "unlimited"
	}
	fmt.Fprintf(w, "balance %.2f %%, dispersion %.2f %%, overload %s\n", r.Balance, r.Dispersion, overload)
	printRedundancy(w, r.Redundancy, ": ")
	fmt.Fprintf(w, "space: %s\n", capacityText(r.Capacity))
	replicas := "counting the replicas"
	// The count is -1 until the server has checked this ring version.
	if r.PendingReplicas >= 0 {
		replicas = fmt.Sprintf("%d replicas", r.PendingReplicas)
	}
	fmt.Fprintf(w, "pending: %d partitions to move, %s to create or remove\n\n", r.PendingMoves, replicas)
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "ID\tSTATE\tHEALTH\tZONE\tWEIGHT\tPARTITIONS\tOFF\tBLOBS\tUSED\tRECLAIMABLE\tFREE\tCLASS\tPATH")
	for _, d := range r.Devices {
		state := d.State
		if d.Removable {
			state += ", removable"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%.4g\t%d\t%+.2f %%\t%d\t%s\t%s\t%s\t%s\t%s\n",
			d.ID, state, d.Health, d.Zone, d.Weight, d.Partitions, d.Off, d.Blobs, bytesText(d.Used),
			bytesText(d.Reclaimable), bytesText(d.Free), d.Class, d.Path)
	}
	return t.Flush()
}

func printPlan(w io.Writer, pl adminapi.Plan) error {
	fmt.Fprintf(w, "%d replicas move in the first step, %d in later ones; then balance %.2f %%, dispersion %.2f %%\n",
		pl.Moves, pl.Pending, pl.Balance, pl.Dispersion)
	if pl.Fragments > 0 {
		fmt.Fprintf(w, "%d fragments move in the first step\n", pl.Fragments)
	}
	printConversion(w, pl.Converts)
	printForecast(w, pl.Forecast)
	if len(pl.Flows) == 0 {
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "FROM\tTO\tREPLICAS")
	name := func(id uint16) string {
		if id == 0 {
			return "-"
		}
		return strconv.Itoa(int(id))
	}
	for _, f := range pl.Flows {
		fmt.Fprintf(t, "%s\t%s\t%d\n", name(f.From), name(f.To), f.Replicas)
	}
	return t.Flush()
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// bytesText formats a size for display.
func bytesText(n int64) string {
	const unit = 1024
	if n < unit {
		return strconv.FormatInt(n, 10) + " B"
	}
	value, suffix := float64(n), ""
	for _, s := range []string{"KiB", "MiB", "GiB", "TiB", "PiB"} {
		if value /= unit; value < unit || s == "PiB" {
			suffix = s
			break
		}
	}
	return fmt.Sprintf("%.1f %s", value, suffix)
}
