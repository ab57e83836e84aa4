package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/object"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// errNoRepair means that the remaining files do not show what the store contained.
var errNoRepair = errors.New("this cannot be repaired")

// errLoss means that the repair would lose data and the user has not accepted that.
var errLoss = errors.New("nothing was changed where something is lost")

func (p *program) repair() *cobra.Command {
	var accept, forget bool
	c := &cobra.Command{
		Use:   "repair DIR",
		Short: "Check and repair the store of a stopped server",
		Long: `Check the store of a stopped server, whose first data folder is DIR.

What can be put right without a loss is. Where something is lost, the command lists it and stops; a backup that is
restored by "aureole restore" has it still. With --accept-loss it goes on with what is left. Damaged files are kept.`,
		Args: args(1, "DIR"),
	}
	c.Flags().BoolVar(&accept, "accept-loss", false, "go on without what is lost")
	c.Flags().BoolVar(&forget, "forget-lost", false, "let the server remove bodies whose records an earlier repair lost")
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
		if dir.Membership() != nil {
			return fmt.Errorf("%w, and the others have its data: run aureole cluster remove --force there, and join again with empty folders", datadir.ErrMember)
		}
		if forget {
			return dir.SetKeepOrphans(false)
		}
		if err := checkCopies(c.Context(), dir); err != nil {
			return err
		}
		return repairStore(p.out, newLogger(p.err, config.Default()), dir, accept)
	}
	return c
}

// checkCopies refuses the repair of a store that has a better copy.
func checkCopies(ctx context.Context, dir *datadir.Dir) error {
	newest, c := datadir.NewestCopies(dir), local.Default("")
	if !slices.Contains(newest, dir.Store()) {
		return errors.New("the store has three copies, and this one may be outdated; mount the other folders, or name one of them")
	}
	c.MustExist = true
	for _, other := range newest {
		if other != dir.Store() && datadir.VerifyStore(ctx, c, other) == nil {
			return fmt.Errorf("the copy of the store in %s is whole, and a start replaces those that are damaged", other)
		}
	}
	return nil
}

func repairStore(w io.Writer, log *slog.Logger, dir *datadir.Dir, accept bool) error {
	if accept {
		// Do this before any data is lost: the bodies may be all that remains of an object.
		if err := dir.SetKeepOrphans(true); err != nil {
			return err
		}
	}
	c := local.Default(dir.Store())
	c.Logger = log
	var names object.RowNames
	var age datadir.Age
	r, err := local.Repair(c, local.RepairOptions{Accept: accept, Row: func(s kv.Shard, row, value []byte) {
		names.Learn(s, row, value)
		age.Learn(s, row, value)
	}})
	if r != nil {
		printRepair(w, r, &names)
	}
	if errors.Is(err, local.ErrDamaged) || errors.Is(err, local.ErrEmpty) {
		err = fmt.Errorf("%w: %w", errNoRepair, err)
	}
	if err != nil {
		return err
	}
	other := age.Check(dir)
	if other != nil && r.Rows > 0 {
		fmt.Fprintln(w, "lost:", other)
	}
	switch lossy := r.Lossy() || other != nil; {
	case lossy && !accept:
		return fmt.Errorf("%w: restore a backup, or go on without it: aureole repair --accept-loss %s", errLoss, dir.Path())
	case lossy:
		return dir.ForgetStarts() // from now on this is the right store
	case accept:
		return dir.SetKeepOrphans(false)
	}
	return nil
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
		fmt.Fprintf(w, "lost: shard %d, from %s to before %s\n", l.Shard, bound(names, l.Shard, l.Lower, "its start"), bound(names, l.Shard, l.Upper, "its end"))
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
