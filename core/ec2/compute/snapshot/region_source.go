package snapshot

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

// This file serves the RPCs through which the paired region reads a snapshot in order to copy it. They are read-only,
// and each is authorized separately.

// Claim identifies the source of a cross-region copy, and the principal who requested it.
type Claim struct {
	Author   iam.Author
	Snapshot string
	Image    string `json:",omitempty"` // set if the snapshot is copied with this image
	First    bool   `json:",omitempty"` // the call begins a copy, and is recorded in the audit log
}

// Offer describes a snapshot to the region that copies it.
type Offer struct {
	SizeGiB   int
	Bytes     int64
	Encrypted bool
	Lineage   string
	Disk      *File `json:",omitempty"` // set for the disk of an imported image, which has no blocks
}

// File describes a file of an image. The zero value means no file.
type File struct {
	Size   int64
	SHA256 string
}

// FileOf describes an object.
func FileOf(b records.Blob) File { return File{b.Size, b.SHA256} }

const (
	hashSize = len(chunk.Hash{})
	// segmentBlocks is the number of blocks in a segment, the unit in which blocks are listed. A segment's hashes fill
	// exactly one block.
	segmentBlocks = int64(chunk.Size / hashSize)
	// An entry of a listing has the position of a block in its segment, as two bytes, and the block's hash.
	entrySize = 2 + hashSize
	// blocksPerCall is how many blocks one call may ask for.
	blocksPerCall = 256
	maxFileSize   = 1 << 40
)

type listRequest struct {
	Claim
	Segment int64
}

// listing lists the non-zero blocks of the first non-empty segment at or after the requested one.
type listing struct {
	Segment int64
	Entries []byte // none at the end of the snapshot
}

type blocksRequest struct {
	Claim
	Indexes []int64
	Salt    [16]byte
	Known   map[int64][]byte // keyed by index, the pageSums of an older version of the block
}

type fileRequest struct {
	Claim
	Name string // disk, kernel or initrd
}

var (
	offerCall  = region.Endpoint[Claim, Offer]{Name: "snapshot-offer"}
	listCall   = region.Endpoint[listRequest, listing]{Name: "snapshot-list"}
	fileCall   = region.Endpoint[fileRequest, struct{}]{Name: "snapshot-file", MaxBody: maxFileSize}
	blocksCall = region.Endpoint[blocksRequest, struct{}]{
		Name: "snapshot-blocks", MaxBody: int64(blocksPerCall * (len(pageMask{}) + chunk.MaxPacked)),
	}
)

// CopyAuthorizer returns the principal of a claim, if that principal belongs to the account and may make the copy.
type CopyAuthorizer func(ctx context.Context, account string, c *Claim) (iam.Principal, error)

// copySource handles the calls of the paired region.
type copySource struct {
	*Service
	authorize CopyAuthorizer
}

// ServeCopies lets the paired region read snapshots.
func (s *Service) ServeCopies(authorize CopyAuthorizer) {
	source := copySource{s, authorize}
	offerCall.Handle(s.regions, source.offer)
	listCall.Handle(s.regions, source.list)
	blocksCall.Handle(s.regions, source.blocks)
	fileCall.Handle(s.regions, source.file)
	copiesCall.Handle(s.regions, s.serveNewestCopies)
	s.regions.AddSurvey(s.losses)
}

// NotOwnedError refuses to send a snapshot or an image of another account to the paired region.
func NotOwnedError(id string) error {
	return records.InvalidValuef("'%s' belongs to another account. Copy it within its region first.", id)
}

// claimed authorizes a claim and returns its snapshot, and its image if it names one.
func (s copySource) claimed(
	ctx context.Context, account string, c *Claim,
) (p *records.Snapshot, img *records.Image, _ error) {
	who, err := s.authorize(ctx, account, c)
	if err != nil {
		return nil, nil, err
	}
	if c.Image != "" {
		if img, err = s.store.LaunchableImage(s.store.Latest(ctx), account, c.Image); err != nil {
			return nil, nil, err
		}
		if img.Account != account || !img.HasSnapshot(c.Snapshot) {
			return nil, nil, records.NoImage(c.Image)
		}
	}
	if p, err = s.Snapshot(ctx, account, c.Snapshot); err != nil {
		return nil, nil, err
	}
	if p.Account != account {
		return nil, nil, NotOwnedError(p.ID)
	}
	if err := p.CheckReadable(time.Now()); err != nil {
		return nil, nil, err
	}
	return p, img, s.keys.MayDecrypt(ctx, who, &p.Key)
}

func (s copySource) offer(ctx context.Context, account string, in *Claim, _ io.Reader) (*Offer, io.ReadCloser, error) {
	p, _, err := s.claimed(ctx, account, in)
	if err != nil {
		return nil, nil, err
	}
	out := &Offer{SizeGiB: p.SizeGiB, Bytes: p.Bytes, Encrypted: p.Key.Encrypted(), Lineage: p.Lineage()}
	if p.IsImportedDisk() {
		out.Disk = new(FileOf(p.Disk))
	}
	return out, nil, nil
}

func (s copySource) list(
	ctx context.Context, account string, in *listRequest, _ io.Reader,
) (*listing, io.ReadCloser, error) {
	p, _, err := s.claimed(ctx, account, &in.Claim)
	if err != nil {
		return nil, nil, err
	}
	out := new(listing)
	if p.IsImportedDisk() || in.Segment < 0 || in.Segment > blocksOf(p)/segmentBlocks {
		return out, nil, nil
	}
	for c, err := range s.chunks.Diff(ctx, "", p.ID, in.Segment*segmentBlocks) {
		if err != nil {
			return nil, nil, blockError(p.ID, err)
		}
		if out.Entries != nil && c.Index/segmentBlocks != out.Segment {
			break
		}
		out.Segment = c.Index / segmentBlocks
		out.Entries = append(binary.BigEndian.AppendUint16(out.Entries, uint16(c.Index%segmentBlocks)), c.Second[:]...)
	}
	return out, nil, nil
}

func blocksOf(p *records.Snapshot) int64 { return int64(p.SizeGiB) << 30 / chunk.Size }

func (s copySource) blocks(
	ctx context.Context, account string, in *blocksRequest, _ io.Reader,
) (*struct{}, io.ReadCloser, error) {
	p, _, err := s.claimed(ctx, account, &in.Claim)
	if err != nil {
		return nil, nil, err
	}
	if n := len(in.Indexes); n == 0 || n > blocksPerCall || slices.Min(in.Indexes) < 0 ||
		slices.Max(in.Indexes) >= blocksOf(p) {
		return nil, nil, errs.New(errs.Invalid, records.InvalidBlock, "The list of blocks is invalid.")
	}
	key, err := s.keys.ChunkKey(ctx, p.Content())
	if err != nil {
		return nil, nil, err
	}
	stream := &blockStream{indexes: in.Indexes, pack: func(index int64) ([]byte, error) {
		block, err := s.chunks.Read(ctx, p.ID, key, index)
		if err != nil {
			return nil, blockError(p.ID, err)
		}
		omitted := omitPages(in.Salt, block, in.Known[index])
		return append(omitted[:], s.chunks.Pack(block)...), nil
	}}
	if err := stream.advance(); err != nil {
		return nil, nil, err
	}
	return &struct{}{}, io.NopCloser(stream), nil
}

// blockStream yields packed blocks. It ends before a block that cannot be read. The next call begins with that block,
// and so gets the error.
type blockStream struct {
	indexes []int64
	pack    func(index int64) ([]byte, error)
	current bytes.Reader
}

func (b *blockStream) advance() error {
	packed, err := b.pack(b.indexes[0])
	if err == nil {
		b.indexes = b.indexes[1:]
		b.current.Reset(packed)
	}
	return err
}

// Read implements io.Reader.
func (b *blockStream) Read(p []byte) (int, error) {
	if b.current.Len() == 0 && (len(b.indexes) == 0 || b.advance() != nil) {
		return 0, io.EOF
	}
	return b.current.Read(p)
}

func (s copySource) file(
	ctx context.Context, account string, in *fileRequest, _ io.Reader,
) (*struct{}, io.ReadCloser, error) {
	p, img, err := s.claimed(ctx, account, &in.Claim)
	if err != nil {
		return nil, nil, err
	}
	object := &p.Disk
	if in.Name != "disk" && img != nil {
		object = img.Source.BootFiles()[in.Name]
	}
	if object == nil || object.Key == "" {
		return nil, nil, records.InvalidValuef("The image has no such file.")
	}
	body, _, err := s.objects.Get(ctx, object.Key)
	return &struct{}{}, body, err
}
