package hostapi

import (
	"context"
	"errors"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
)

// Snapshots is like [Hosting] for snapshot.Service.
type Snapshots struct {
	*snapshot.Service
	Client *Client
	Logger *slog.Logger
}

// step makes an upload call, and ignores the error if the snapshot is no longer pending. Afterwards the host's reads
// include its effect.
func (s Snapshots) step(ctx context.Context, r *Transfer) (Outcome, error) {
	defer s.Client.Store.Delegated(0, false)
	out, err := s.Client.upload(ctx, r)
	if errors.Is(err, snapshot.ErrEnded) {
		return Outcome{}, nil
	}
	return out, err
}

// BeginUpload forwards the call to a storage node. It returns no key, because the node encrypts the blocks.
func (s Snapshots) BeginUpload(ctx context.Context, id string) (_ chunk.Key, pending bool, err error) {
	out, err := s.step(ctx, &Transfer{Kind: uploadBegin, ID: id})
	return chunk.Key{}, out.Flag, err
}

// Charged is like [snapshot.Service.Charged], but asks a storage node to allow the bytes.
func (s Snapshots) Charged(ctx context.Context, id string, from chunk.Source) chunk.Source {
	return snapshot.ChargeBy(from, func(need int64) (int64, error) {
		out, err := s.Client.upload(ctx, &Transfer{Kind: uploadAllow, ID: id, Number: need})
		return out.Number, err
	})
}

// UploadProgress returns a function that reports an upload's progress to a storage node, at most once a second.
func (s Snapshots) UploadProgress(ctx context.Context, id string) func(percent int) error {
	return snapshot.EverySecond(func(percent int) error {
		_, err := s.Client.upload(ctx, &Transfer{Kind: uploadProgress, ID: id, Number: int64(percent)})
		return err
	})
}

// FinishUpload forwards the call to a storage node.
func (s Snapshots) FinishUpload(ctx context.Context, id string, err error) error {
	switch problem := snapshot.UploadProblem(err); {
	// ErrSealed means that an earlier attempt has already stored all blocks.
	case err == nil, errors.Is(err, chunk.ErrSealed):
		_, err = s.step(ctx, &Transfer{Kind: uploadFinish, ID: id})
	case errors.Is(err, snapshot.ErrEnded):
		// The snapshot is no longer pending. Make this host's next reads see that.
		s.Client.Store.Delegated(0, false)
		return nil
	case problem != "":
		s.Logger.Warn("a snapshot has failed", "snapshot", id, "err", err)
		return s.FailSnapshot(ctx, id, problem)
	}
	return err
}

// FailSnapshot forwards the call to a storage node.
func (s Snapshots) FailSnapshot(ctx context.Context, id, problem string) error {
	_, err := s.step(ctx, &Transfer{Kind: uploadFail, ID: id, Text: clip(problem)})
	return err
}

// FastRestoreEnabled forwards the call to a storage node.
func (s Snapshots) FastRestoreEnabled(ctx context.Context, f records.FastRestore) error {
	return s.Client.notify(ctx, aFastRestore, &Report{
		Kind: kindRestoreOn, Account: f.From.Account, ID: f.From.Snapshot, Text: f.Zone,
	})
}

// DisableFastRestore forwards the call to a storage node.
func (s Snapshots) DisableFastRestore(ctx context.Context, f *records.FastRestore) error {
	return s.Client.notify(ctx, aFastRestore, &Report{
		Kind: kindRestoreOff, Account: f.From.Account, ID: f.From.Snapshot, Text: f.Zone,
	})
}

// Images is like [Hosting] for image.Service.
type Images struct {
	*image.Service
	Client *Client
}

// ImageWarmed forwards the call to a storage node.
func (s Images) ImageWarmed(ctx context.Context, seen *records.Image, problem string) error {
	return s.Client.notify(ctx, anImage, &Report{
		Kind: kindWarmed, Account: seen.Account, ID: seen.ID, Number: seen.FastLaunch.RequestedAt, Text: problem,
	})
}
