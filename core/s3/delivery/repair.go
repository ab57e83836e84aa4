package delivery

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

func fetches() region.Endpoint[object.FetchInput, struct{}] {
	return region.Endpoint[object.FetchInput, struct{}]{Name: "s3/fetch", MaxBody: object.MaxObjectSize}
}

func repairs() region.Endpoint[object.KeyRange, object.ScrubResult] {
	return region.Endpoint[object.KeyRange, object.ScrubResult]{Name: "s3/repair"}
}

// Fetch implements object.RepairPeer.
func (p Peer) Fetch(ctx context.Context, account string, in *object.FetchInput) (io.ReadCloser, error) {
	_, data, err := fetches().Open(ctx, p.Service, account, in)
	return data, err
}

// RepairRange implements object.RepairPeer.
func (p Peer) RepairRange(ctx context.Context, account string, in *object.KeyRange) (*object.ScrubResult, error) {
	return repairs().Call(ctx, p.Service, account, in, nil)
}

// ServeRepairs passes the paired region's calls of Fetch and RepairRange to s.
func (p Peer) ServeRepairs(s *object.Scrubber) {
	fetches().Handle(p.Service, func(
		ctx context.Context, account string, in *object.FetchInput, _ io.Reader,
	) (*struct{}, io.ReadCloser, error) {
		data, err := s.ServeFetch(ctx, account, in)
		return new(struct{}), data, err
	})
	repairs().Handle(p.Service, func(
		ctx context.Context, account string, in *object.KeyRange, _ io.Reader,
	) (*object.ScrubResult, io.ReadCloser, error) {
		res, err := s.RepairRange(ctx, account, in)
		return res, nil, err
	})
}
