package replication

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// listPage keeps a listing below the size limit of a response, even if JSON escapes every character.
const listPage = 500

// Listed names a current object of the destination.
type Listed struct{ Key, Version string }

// receiveList returns a page of the current objects from a key on, without those that are about to be replicated. The
// paired region has the account's root keys, so the listing tells it nothing new. It shows the keys only to its
// operator.
func (w *Worker) receiveList(ctx context.Context, to *Bucket, from string) (*Receipt, error) {
	byKey, next, err := w.cfg.Objects.Versions(ctx, to, Position{Key: from}, listPage)
	// Versions pages within a key that has very many. Skip the rest of those.
	for err == nil && next != nil && next.Key == from {
		byKey, next, err = w.cfg.Objects.Versions(ctx, to, *next, listPage)
	}
	r := new(Receipt)
	if next != nil {
		r.NextKey = next.Key
	}
	for _, versions := range byKey {
		if v := versions[0]; !v.Marker && !v.Pending && v.Key != r.NextKey {
			r.Listed = append(r.Listed, Listed{v.Key, v.ID.String()})
		}
	}
	return r, err
}

// findExtra compares a page of a destination in the paired region with the source.
func (w *Worker) findExtra(ctx context.Context, b *Bucket, from Position) (*SyncPage, error) {
	r, err := w.cfg.Peer.Send(ctx, b.Owner.AccountID, &Offer{Step: StepList, Bucket: from.Reverse, Key: from.Key}, nil)
	if err != nil {
		return nil, err
	}
	if len(r.Listed) > listPage || len(r.NextKey) > 1024 || r.NextKey != "" && r.NextKey <= from.Key {
		return nil, invalidRequest("The paired region has sent an invalid listing.")
	}
	page := &SyncPage{States: map[State]int64{}}
	if r.NextKey != "" {
		page.Next = &Position{Key: r.NextKey, Reverse: from.Reverse}
	}
	for _, listed := range r.Listed {
		id, valid := rows.ParseVersionID(listed.Version)
		if !valid || b.Config.RuleFor(from.Reverse, bucketconfig.Version{Key: listed.Key}) == nil {
			continue
		}
		if _, err := w.cfg.Objects.Find(ctx, b, listed.Key, id); err == nil {
			continue
		} else if errs.KindOf(err) != errs.NotFound {
			return nil, err
		}
		if page.States[Extra]++; page.States[Extra] <= maxDifferences {
			page.Differences = append(page.Differences, Difference{from.Reverse, listed.Key, listed.Version, Extra,
				"Only the paired region has this object. To copy it here, run sync there, with a rule that names this bucket."})
		}
	}
	return page, nil
}

// syncReverse continues Sync after the source's own versions, with each destination in the paired region.
func (w *Worker) syncReverse(ctx context.Context, b *Bucket, from Position, o SyncOptions) (*SyncPage, error) {
	if !o.BothWays || !b.replicatesToPeer(from.Reverse) {
		return nil, invalidRequest("The position is not valid.")
	}
	page, err := w.findExtra(ctx, b, from)
	if err == nil && page.Next == nil {
		page.Next = b.nextReverse(from.Reverse)
	}
	return page, err
}

func (b *Bucket) nextReverse(after string) *Position {
	for _, destination := range b.PeerDestinations() {
		if destination > after {
			return &Position{Reverse: destination}
		}
	}
	return nil
}
