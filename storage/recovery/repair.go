package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/journal"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// Errors of Repair.
var (
	// ErrUnrepairable means that the remaining files do not show what the metadata store contained.
	ErrUnrepairable = errors.New("this cannot be repaired")
	// ErrWouldLose means that the repair would lose data, and the caller has not accepted that.
	ErrWouldLose = errors.New("nothing was changed, because the repair would lose data")
)

// RepairOptions are the options of a repair.
type RepairOptions struct {
	AcceptLoss bool
	Row        func(s kv.Shard, row, value []byte) // is called for each row that can be read
	Log        *slog.Logger
}

// RepairReport describes what a repair has found.
type RepairReport struct {
	Store *local.RepairReport // nil if the metadata store was not examined
	// wraps datadir.ErrOtherStore if the metadata store is not the one that was served last
	OtherStore error
}

// Repair checks and repairs the metadata store of a stopped single server. The report is valid after an error too. Once
// records have been lost, the server keeps blobs without a record, because those may be all that remains of an object.
func Repair(ctx context.Context, dir *datadir.Dir, o RepairOptions) (r RepairReport, err error) {
	if err := checkReplicas(ctx, dir); err != nil {
		return r, err
	}
	lostBefore := dir.KeepOrphans()
	if o.AcceptLoss { // record this before any record is lost
		if err := dir.SetKeepOrphans(true); err != nil {
			return r, err
		}
	}
	c := local.Default(dir.Store())
	c.Logger = o.Log
	var age datadir.Age
	r.Store, err = local.Repair(c, local.RepairOptions{Accept: o.AcceptLoss, Row: func(s kv.Shard, row, value []byte) {
		o.Row(s, row, value)
		age.ParseRow(s, row, value)
	}})
	if errors.Is(err, local.ErrDamaged) || errors.Is(err, local.ErrEmpty) {
		return r, fmt.Errorf("%w: %w", ErrUnrepairable, err)
	} else if err != nil {
		return r, err
	}
	r.OtherStore = age.Check(dir)
	switch lossy := r.Store.Lossy() || r.OtherStore != nil; {
	case lossy && !o.AcceptLoss:
		return r, ErrWouldLose
	case lossy:
		// From now on this is the right store.
		return r, errors.Join(restartJournal(ctx, c), dir.ForgetStarts())
	case o.AcceptLoss:
		// Nothing was lost after all, so restore the earlier setting.
		return r, dir.SetKeepOrphans(lostBefore)
	}
	return r, nil
}

func restartJournal(ctx context.Context, c local.Config) error {
	store, err := local.Open(c)
	if err != nil {
		return err
	}
	return errors.Join(journal.Restart(ctx, store), store.Close())
}

// checkReplicas rejects the repair of a store that has a better replica.
func checkReplicas(ctx context.Context, dir *datadir.Dir) error {
	newest, c := datadir.NewestReplicas(dir), local.Default("")
	if !slices.Contains(newest, dir.Store()) {
		return errors.New("the metadata store has several replicas, and this one may be outdated; mount the other " +
			"directories, or specify one of them")
	}
	c.MustExist = true
	for _, other := range newest {
		if other != dir.Store() && datadir.VerifyStore(ctx, c, other) == nil {
			return fmt.Errorf(
				"the metadata store replica in %s is intact; start the server to replace the damaged replicas",
				other)
		}
	}
	return nil
}
