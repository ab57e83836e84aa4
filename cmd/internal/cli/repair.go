package cli

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

func (p *program) repair() *cobra.Command {
	var accept, forget bool
	c := &cobra.Command{
		Use:   "repair DIR",
		Short: "Check and repair a stopped server's metadata store",
		Long: `Check and repair a stopped server's metadata store. DIR is one of its data directories.

Repairs that lose no data are made automatically. If data is lost, the command lists it and stops. You
can then get it back with "aureole rebuild" or "aureole restore", or add --accept-loss to continue with
the remaining data. Corrupt files are kept.`,
		Args: args(1, "DIR"),
	}
	c.Flags().BoolVar(&accept, "accept-loss", false, "continue without the lost data")
	c.Flags().BoolVar(&forget, "forget-lost", false,
		"allow the server to delete object data whose metadata was lost in an earlier repair or rebuild")
	c.RunE = func(c *cobra.Command, a []string) (err error) {
		path, err := filepath.Abs(a[0])
		if err != nil {
			return err
		}
		dir, err := datadir.OpenExisting(path)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, dir.Close()) }()
		if forget {
			return dir.SetKeepOrphans(false)
		}
		if dir.Membership() != nil {
			return fmt.Errorf("%w, and fetches a damaged metadata store from the other nodes when it is started; if "+
				"it does not, run aureole cluster remove --force there, and join again with empty directories",
				datadir.ErrInCluster)
		}
		var names object.RowNames
		// names learns from the readable rows, so that the report can name what was lost.
		r, err := recovery.Repair(c.Context(), dir, recovery.RepairOptions{
			AcceptLoss: accept, Row: names.Learn, Log: newLogger(p.err, config.Default()),
		})
		if r.Store != nil {
			printRepair(p.out, r.Store, &names)
		}
		if r.OtherStore != nil && r.Store.Rows > 0 {
			fmt.Fprintln(p.out, "lost:", r.OtherStore)
		}
		if errors.Is(err, recovery.ErrWouldLose) {
			return fmt.Errorf("%w: get it back with aureole rebuild or from a backup, or continue without it: "+
				"aureole repair --accept-loss %s", err, dir.Path())
		}
		return err
	}
	return c
}

func printRepair(w io.Writer, r *local.RepairReport, names *object.RowNames) {
	for _, m := range r.Repaired {
		fmt.Fprintln(w, "repaired:", m)
	}
	for _, l := range r.Logs {
		fmt.Fprintf(w, "lost: %s: %s\n", l.Path, l.Reason)
		for _, k := range l.Keys {
			if s, row, ok := fsm.SplitKey(k); ok {
				fmt.Fprintln(w, "lost: the last change of", names.Name(s, row))
			}
		}
	}
	for _, d := range r.Damaged {
		fmt.Fprintln(w, "damaged:", d)
	}
	for _, l := range r.Lost {
		fmt.Fprintf(w, "lost: shard %d, from %s to before %s\n", l.Shard, bound(names, l.Shard, l.Lower, "its start"),
			bound(names, l.Shard, l.Upper, "its end"))
	}
	if r.Rows > 0 {
		fmt.Fprintf(w, "%d records can be read\n", r.Rows)
	}
	if r.Kept != "" {
		fmt.Fprintln(w, "the damaged store is kept in", r.Kept)
	}
}

func bound(names *object.RowNames, s kv.Shard, key []byte, none string) string {
	if len(key) == 0 {
		return none
	}
	return names.Name(s, key)
}
