package ebs

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/ebs/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
)

const (
	maxPage  = 10000
	tokenTTL = 7 * 24 * time.Hour // the block token lifetime in AWS
)

// token returns the token for a block of a snapshot, and for the page that begins with it.
func token(snapshot string, index int64) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%s/%d", snapshot, index))
}

// pageRequest holds a request's pagination parameters.
type pageRequest struct {
	size, startingIndex *int
	token               string
}

// list returns a page of the blocks in which two snapshots differ, and the rest of the output.
func (s *service) list(
	ctx context.Context, r *awsjson.Request, first, second string, p pageRequest,
) (page []chunk.Change, out model.ListSnapshotBlocksResponse, err error) {
	size, from := opt.Or(p.size, maxPage), int64(opt.Value(p.startingIndex))
	if next := p.token; next != "" {
		text, _ := base64.StdEncoding.DecodeString(next) // a malformed token fails the comparison below
		if from, _ = strconv.ParseInt(strings.TrimPrefix(string(text), second+"/"), 10, 32); from < 0 ||
			token(second, from) != next {
			return nil, out, exception(validation, "INVALID_PAGE_TOKEN", "The page token is not valid.")
		}
	}
	snapshot, page, err := s.snapshots.ListBlocks(ctx, r.Who.AccountID, first, second, from, size+1)
	if err != nil {
		return nil, out, err
	}
	out = model.ListSnapshotBlocksResponse{
		ExpiryTime: &awsjson.Time{Time: r.Start.Add(tokenTTL)}, VolumeSize: new(int64(snapshot.SizeGiB)),
		BlockSize: new(int(chunk.Size)),
	}
	if len(page) > size {
		page, out.NextToken = page[:size], new(token(second, page[size].Index))
	}
	return page, out, nil
}

func (s *service) listSnapshotBlocks(
	ctx context.Context, r *awsjson.Request, in *model.ListSnapshotBlocksRequest,
) (model.ListSnapshotBlocksResponse, error) {
	id := in.SnapshotId
	// With no first snapshot to compare with, every stored block is listed.
	page, out, err := s.list(ctx, r, "", id, pageRequest{in.MaxResults, in.StartingBlockIndex, in.NextToken})
	out.Blocks = make([]model.Block, len(page))
	for n, c := range page {
		out.Blocks[n] = model.Block{BlockIndex: new(int(c.Index)), BlockToken: new(token(id, c.Index))}
	}
	return out, err
}

func (s *service) findBoth(
	ctx context.Context, r *awsjson.Request, in *model.ListChangedBlocksRequest,
) (*awsjson.Request, error) {
	if in.FirstSnapshotId == "" {
		return nil, exception(validation, badValue, "FirstSnapshotId must be specified with SecondSnapshotId.")
	}
	if err := s.require(ctx, r, in.SecondSnapshotId); err != nil {
		return nil, err
	}
	return r, s.require(ctx, r, in.FirstSnapshotId)
}

// listChangedBlocks returns a second block token even for a block that has become zeros, so that a backup tool
// overwrites it.
func (s *service) listChangedBlocks(
	ctx context.Context, r *awsjson.Request, in *model.ListChangedBlocksRequest,
) (*model.ListChangedBlocksResponse, error) {
	first, second := in.FirstSnapshotId, in.SecondSnapshotId
	page, list, err := s.list(ctx, r, first, second, pageRequest{in.MaxResults, in.StartingBlockIndex, in.NextToken})
	out := &model.ListChangedBlocksResponse{
		ChangedBlocks: make([]model.ChangedBlock, len(page)),
		ExpiryTime:    list.ExpiryTime, VolumeSize: list.VolumeSize, BlockSize: list.BlockSize,
		NextToken: list.NextToken,
	}
	for n, c := range page {
		b := &out.ChangedBlocks[n]
		b.BlockIndex = new(int(c.Index))
		// A zero hash means that the first snapshot has no data in this block.
		if c.First != (chunk.Hash{}) {
			b.FirstBlockToken = new(token(first, c.Index))
		}
		// A block beyond the end of the second snapshot has no token. VolumeSize is in GiB.
		if c.Index*chunk.Size < *out.VolumeSize<<30 {
			b.SecondBlockToken = new(token(second, c.Index))
		}
	}
	return out, err
}

func (s *service) getSnapshotBlock(
	ctx context.Context, r *awsjson.Request, in *model.GetSnapshotBlockRequest,
) (*awsjson.Reply, error) {
	id, index := in.SnapshotId, int64(*in.BlockIndex)
	if in.BlockToken != token(id, index) {
		return nil, exception(validation, "INVALID_BLOCK_TOKEN", "The block token does not belong to this block.")
	}
	data, err := s.snapshots.GetBlock(ctx, r.Who, id, index)
	sum := sha256.Sum256(data)
	header := checksumHeaders(sum[:])
	header[lengthHeader] = strconv.Itoa(len(data))
	return &awsjson.Reply{Header: header, Data: data}, err
}
