package ebs

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/ebs/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// startInput is a request to start a snapshot. The hash of its JSON form is stored with the client token, so the form
// must not change with the API model.
type startInput struct {
	VolumeSize  int
	Parent      string `json:"ParentSnapshotId"`
	Tags        []tags.Tag
	Description string
	ClientToken string
	Encrypted   *bool
	KmsKeyArn   string
	Timeout     *int
}

// defaultTimeout is in minutes.
const defaultTimeout = 60

// start is a request for a new snapshot.
type start struct {
	r  *awsjson.Request
	in *startInput
}

func (s *service) findNew(ctx context.Context, r *awsjson.Request, req *model.StartSnapshotRequest) (start, error) {
	in := &startInput{
		VolumeSize: int(opt.Value(req.VolumeSize)), Parent: req.ParentSnapshotId,
		Description: opt.Value(req.Description), ClientToken: opt.Value(req.ClientToken),
		Encrypted: req.Encrypted, KmsKeyArn: req.KmsKeyArn, Timeout: req.Timeout,
	}
	for _, t := range req.Tags {
		in.Tags = append(in.Tags, tags.Tag{Key: opt.Value(t.Key), Value: opt.Value(t.Value)})
	}
	return start{r, in}, s.requireStart(ctx, r, in)
}

func (s *service) startSnapshot(
	ctx context.Context, c start, _ *model.StartSnapshotRequest,
) (*model.StartSnapshotResponse, error) {
	r, in := c.r, c.in
	if in.Parent != "" && in.Encrypted != nil {
		return nil, exception(validation, badValue, "Encrypted and ParentSnapshotId cannot be specified together.")
	}
	tagged, err := tags.New(in.Tags)
	if e, ok := errors.AsType[*errs.E](err); ok {
		return nil, exception(validation, "INVALID_TAG", "%s", e.Msg)
	}
	text, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	p, err := s.snapshots.StartSnapshot(ctx, r.Who, &snapshot.StartInput{
		Token: idempotency.Token{
			Account: r.Who.AccountID, Action: r.Action, Token: in.ClientToken, Hash: sha256.Sum256(text), Time: r.Start,
		},
		SizeGiB: in.VolumeSize, Parent: in.Parent, Description: in.Description,
		Timeout: opt.Or(in.Timeout, defaultTimeout), Tags: tagged,
		Encryption: volumekey.Encryption{On: opt.Or(in.Encrypted, false), Key: in.KmsKeyArn},
	})
	if err != nil {
		return nil, err
	}
	out := &model.StartSnapshotResponse{
		SnapshotId: &p.ID, OwnerId: &p.Account, ParentSnapshotId: opt.NonZero(p.Parent), Status: &p.State,
		Description: opt.NonZero(p.Description), KmsKeyArn: opt.NonZero(p.Key.ARN),
		StartTime: &awsjson.Time{Time: records.Time(p.Started)}, VolumeSize: new(int64(p.SizeGiB)),
		BlockSize: new(int(chunk.Size)),
	}
	for _, t := range tagged {
		out.Tags = append(out.Tags, model.Tag{Key: &t.Key, Value: &t.Value})
	}
	return out, nil
}

func (s *service) requireStart(ctx context.Context, r *awsjson.Request, in *startInput) error {
	facts := map[string][]string{"ebs:volumesize": {strconv.Itoa(in.VolumeSize)}, "ebs:description": {in.Description}}
	tags.AddRequest(facts, in.Tags...)
	if in.Parent != "" {
		facts["ebs:parentsnapshot"] = []string{s.arn(in.Parent)}
		if err := s.require(ctx, r, in.Parent); err != nil {
			return err
		}
	}
	r.Require(iam.Request{Resource: s.arn("*"), Context: facts})
	if len(in.Tags) > 0 {
		r.Require(iam.Request{Action: "ec2:CreateTags", Resource: s.arn("*"), Context: facts})
	}
	return nil
}

func (s *service) putSnapshotBlock(
	ctx context.Context, r *awsjson.Request, in *model.PutSnapshotBlockRequest,
) (*awsjson.Reply, error) {
	sum, err := decodeChecksum(in.Checksum, in.ChecksumAlgorithm)
	if err != nil {
		return nil, err
	}
	if *in.DataLength != chunk.Size {
		return nil, exception(validation, badValue, "DataLength must be %d.", chunk.Size)
	}
	err = s.snapshots.PutBlock(ctx, r.Who, in.SnapshotId, chunk.Block{Index: int64(*in.BlockIndex), Data: in.BlockData},
		sum, opt.Value(in.Progress))
	return &awsjson.Reply{Header: checksumHeaders(sum), JSON: awsjson.None{}}, err
}

func (s *service) completeSnapshot(
	ctx context.Context, r *awsjson.Request, in *model.CompleteSnapshotRequest,
) (*model.CompleteSnapshotResponse, error) {
	var err error
	var sum []byte
	if in.Checksum != "" {
		sum, err = decodeChecksum(in.Checksum, in.ChecksumAlgorithm)
		if err == nil && in.ChecksumAggregationMethod != "LINEAR" {
			err = exception(validation, badValue, "ChecksumAggregationMethod must be LINEAR.")
		}
	}
	if err != nil {
		return nil, err
	}
	err = s.snapshots.CompleteSnapshot(ctx, r.Who.AccountID, in.SnapshotId, *in.ChangedBlocksCount, sum)
	return &model.CompleteSnapshotResponse{Status: new(records.SnapshotCompleted)}, err
}
