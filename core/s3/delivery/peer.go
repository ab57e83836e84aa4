package delivery

import (
	"context"
	"errors"
	"io"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// Peer carries replicas between paired regions.
type Peer struct{ *region.Service }

func offers() region.Endpoint[replication.Offer, replication.Receipt] {
	return region.Endpoint[replication.Offer, replication.Receipt]{Name: "s3/offer", MaxBody: object.MaxObjectSize}
}

// Send implements replication.Peer.
func (p Peer) Send(
	ctx context.Context, account string, o *replication.Offer, body io.Reader,
) (*replication.Receipt, error) {
	r, err := offers().Call(ctx, p.Service, account, o, body)
	// errs.Invalid without a reason means that the inter-region link did not receive the whole request.
	if errors.Is(err, region.ErrUnavailable) || errs.KindOf(err) == errs.Invalid && errs.ReasonOf(err) == "" {
		err = &errs.E{Kind: errs.Unavailable, Msg: "The paired region is unavailable.", Err: err}
	}
	return r, err
}

// History implements replication.Peer.
func (p Peer) History() (h replication.History) {
	h.Incarnation, h.Run, h.Restored = p.Service.History()
	return h
}

// DeliverTo passes replication requests (offers) from the paired region to w.
func (p Peer) DeliverTo(w *replication.Worker) {
	offers().Handle(p.Service, func(
		ctx context.Context, account string, o *replication.Offer, body io.Reader,
	) (*replication.Receipt, io.ReadCloser, error) {
		r, err := w.Receive(ctx, account, o, body)
		return r, nil, err
	})
}
