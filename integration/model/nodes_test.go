package model

import (
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
)

// nodeReplacement adds a node, and then drains and removes an old one. It advances between faults, so that the faults
// hit the rebalancing and the drain.
type nodeReplacement struct {
	*actor
	old               *cloudtest.Node
	draining, removed bool
}

// advance takes the next step that is possible. It returns nil when the replacement is complete.
func (r *nodeReplacement) advance() error {
	switch {
	case r.removed:
	case r.old == nil:
		r.old = pick(r.actor, r.nodes()...)
		added, err := r.old.AddNode()
		r.require(workSucceeds, err)
		r.primary.Store(new(append(slices.Clone(r.nodes()), added)))
		return errors.New("the drain has not started")
	case !r.draining:
		_, err := r.run("cluster", "drain", r.old.Name)
		r.draining = err == nil
		return errors.Join(err, errors.New("the old node is not removed"))
	default:
		remaining := r.others(r.old)
		if _, err := r.at(remaining[0]).run("cluster", "remove", r.old.Name); err != nil {
			return err
		}
		r.removed = true
		r.primary.Store(&remaining)
		r.require(workSucceeds, r.old.Stop())
	}
	return nil
}
