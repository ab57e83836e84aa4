package cluster

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrOutdated means that the row of a Delegation has changed. Nothing was committed.
var ErrOutdated = errors.New("cluster: the row has changed since the calling node has read it")

// Delegation is a control shard update that this node performs on behalf of a restricted node (a compute-only node
// without the master key).
//
// A call may still be served long after its caller has timed out. The commits of a Delegation are therefore conditional
// on Row still having the Revision that the caller read, so they cannot undo the caller's later changes.
type Delegation struct {
	Row      []byte // may be nil
	Revision kv.Index
	Index    kv.Index // commit index of the last commit; 0 if there was none
}

type delegationKey struct{}

// Context returns a context whose commits belong to the delegation. These commits must not be concurrent. They may
// share their index with the commits of other delegations.
func (d *Delegation) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, delegationKey{}, d)
}

func (d *Delegation) commit(ctx context.Context, s *Store, b *kv.Batch) (result kv.Result, err error) {
	pins := func(c kv.Cond) bool {
		return c.Kind == kv.CondRevision && c.Revision == d.Revision && bytes.Equal(c.Key, d.Row)
	}
	if d.Row != nil && !slices.ContainsFunc(b.Conds, pins) {
		b.IfRevision(d.Row, d.Revision)
	}
	if err := kv.CheckCommit(ctx, b); err != nil {
		return result, err
	}
	// joint combines this batch with others in one commit. It is nil until the node serves a cluster.
	if joint := s.joint.Load(); joint != nil && s.checkVersion() == nil {
		result, err = (*joint)(ctx, b)
	} else {
		result, err = s.commit(ctx, kv.Control, b)
	}
	if failed, ok := errors.AsType[*kv.ConditionError](err); ok && d.Row != nil && bytes.Equal(failed.Key, d.Row) {
		return result, ErrOutdated
	}
	d.Index = max(d.Index, result.Index)
	return result, err
}

// Delegated makes the later reads of a compute-only node include the commit of a Delegation. See
// [remote.Store.Committed].
func (s *Store) Delegated(index kv.Index, inShare bool) {
	if r := s.remote.Load(); r != nil {
		r.Committed(index, inShare)
	}
}
