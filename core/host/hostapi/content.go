package hostapi

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
)

// Transfer kinds. Reads and uploads use separate calls.
const (
	readFile   = "file"
	readStored = "stored"
	readBlock  = "block"
	readList   = "list"

	uploadBegin    = "begin"
	uploadStart    = "start"
	uploadWrite    = "write"
	uploadDamaged  = "damaged"
	uploadAllow    = "allow"
	uploadProgress = "progress"
	uploadFinish   = "finish"
	uploadFail     = "fail"
)

// TransferKinds returns the kinds of all transfers.
func TransferKinds() []string {
	return []string{
		readFile, readStored, readBlock, readList, uploadBegin, uploadStart, uploadWrite, uploadDamaged, uploadAllow,
		uploadProgress, uploadFinish, uploadFail,
	}
}

// Authorizing a host's read takes longer than reading a block. So a node caches up to maxGrants decisions for
// grantLife.
const maxGrants, grantLife = 1 << 14, time.Minute

// content is a file or a snapshot that a host reads.
type content struct {
	host, id string
	isFile   bool
}

// grant is a cached decision that a host may read some content.
type grant struct {
	from  records.Content // source content of a snapshot
	found time.Time
}

func (s *Server) read(ctx context.Context, host string, r *Transfer) (out Outcome, err error) {
	// Number is a byte offset for a file, and a block index for a snapshot.
	if r.Number < 0 || r.ID == "" {
		return out, malformed(r.Kind)
	}
	from, err := s.mayRead(ctx, content{host, r.ID, r.Kind == readFile})
	if err != nil {
		return out, err
	}
	c := s.cfg.Compute
	switch r.Kind {
	case readFile:
		out.Data, out.Number, err = s.cfg.Files.ReadRange(ctx, r.ID, min(r.Number, math.MaxInt64-chunkSize), chunkSize)
	case readStored:
		out.Hash, out.Data, err = c.Chunks.Stored(ctx, r.ID, r.Number)
	case readList:
		out.Blocks, err = c.Chunks.Blocks(ctx, r.ID, r.Number)
	case readBlock:
		var key chunk.Key
		if key, err = c.VolumeKeys.ChunkKey(ctx, &from); err == nil {
			out.Data, err = c.Chunks.Read(ctx, r.ID, key, r.Number)
		}
	default:
		err = malformed(r.Kind)
	}
	return out, err
}

// mayRead returns errNotOwn unless one of the host's resources is created from c. For a snapshot, it returns the
// content record, which includes the sealed key.
func (s *Server) mayRead(ctx context.Context, c content) (records.Content, error) {
	if g, ok := s.grants.Get(c); ok && time.Since(g.found) < grantLife {
		return g.from, nil
	}
	for _, origins := range []func(context.Context, string) ([]origin, error){
		s.ofInstances, s.ofVolumes, s.ofFastRestores, s.ofWarmImages,
	} {
		all, err := origins(ctx, c.host)
		if err != nil {
			return records.Content{}, err
		}
		for _, o := range all {
			if c.isFile && slices.Contains(o.files, c.id) || !c.isFile && o.from.Snapshot == c.id {
				s.grants.Add(c, grant{o.from, time.Now()})
				return o.from, nil
			}
		}
	}
	return records.Content{}, errNotOwn
}

// origin is the source of a resource's initial content on a host.
type origin struct {
	files []string
	from  records.Content
}

func filesOf(src *records.Source) []string {
	return []string{src.Disk.Key, src.Kernel.Key, src.Initrd.Key}
}

func (s *Server) ofInstances(ctx context.Context, host string) (all []origin, _ error) {
	instances, err := s.cfg.Compute.Hosting.AssignedTo(ctx, host)
	for _, i := range instances {
		if slices.Contains(i.AssignedTo(), host) {
			all = append(all, origin{files: filesOf(&i.Source)})
		}
	}
	return all, err
}

func (s *Server) ofVolumes(ctx context.Context, host string) (all []origin, _ error) {
	volumes, err := s.cfg.Compute.Hosting.VolumesOn(ctx, host)
	for _, d := range volumes {
		all = append(all, origin{[]string{d.Base.Key}, d.From})
	}
	return all, err
}

func (s *Server) ofFastRestores(ctx context.Context, host string) (all []origin, _ error) {
	restores, err := s.cfg.Compute.Snapshots.FastRestores(ctx, "")
	for _, f := range restores {
		if f.Host == host {
			all = append(all, origin{from: f.From})
		}
	}
	return all, err
}

func (s *Server) ofWarmImages(ctx context.Context, host string) (all []origin, _ error) {
	images, err := s.cfg.Compute.Images.ImagesWith(ctx, records.FastLaunchTrait)
	if err != nil {
		return nil, err
	}
	for _, listed := range images {
		if ok, err := s.cfg.Shares().HasRow(ctx, host, records.ImageRow(listed.ID)); err != nil {
			return nil, err
		} else if !ok {
			continue
		}
		img, root, err := s.cfg.Compute.Images.WarmImage(ctx, listed.ID)
		if records.IgnoreNotFound(err) != nil {
			return nil, err
		} else if img != nil {
			all = append(all, origin{filesOf(&img.Source), root.From})
		}
	}
	return all, nil
}

func (s *Server) upload(ctx context.Context, host string, r *Transfer) (out Outcome, err error) {
	p, d, err := s.pendingOn(ctx, host, r.ID)
	if err != nil {
		return out, err
	}
	c, size := s.cfg.Compute, int64(max(p.SizeGiB, d.SizeGiB))<<30
	switch {
	case r.Kind == uploadBegin:
		_, out.Flag, err = c.Snapshots.BeginUpload(ctx, p.ID)
	// Text names the parent of an incremental snapshot, which may only be the volume's last snapshot.
	case r.Kind == uploadStart && (r.Text == "" || r.Text == d.LastSnapshot.Snapshot):
		out.Flag, err = c.Chunks.Start(ctx, p.ID, r.Text)
	case r.Kind == uploadWrite:
		err = s.write(ctx, p, size/chunk.Size, r)
	case r.Kind == uploadDamaged:
		out.Blocks, err = c.Chunks.Damaged(ctx, p.ID)
	case r.Kind == uploadAllow && r.Number <= 2*size: // damaged blocks are read twice
		out.Number, err = c.Snapshots.Allow(ctx, p.ID, r.Number)
	case r.Kind == uploadProgress:
		err = c.Snapshots.SetProgress(ctx, p.ID, int(r.Number))
	case r.Kind == uploadFinish:
		err = c.Snapshots.FinishUpload(ctx, p.ID, nil)
	case r.Kind == uploadFail && len(r.Text) <= maxText:
		err = c.Snapshots.FailSnapshot(ctx, p.ID, r.Text)
	default:
		err = malformed(r.Kind)
	}
	return out, err
}

// pendingOn returns a snapshot that a host has yet to upload, and its volume.
func (s *Server) pendingOn(ctx context.Context, host, id string) (*records.Snapshot, *records.Volume, error) {
	latest := s.cfg.Compute.Records.Latest(ctx)
	p, _, err := records.GetSnapshot(latest, id)
	if err != nil || p.State != records.SnapshotPending {
		return nil, nil, cmp.Or(records.IgnoreNotFound(err), snapshot.ErrEnded)
	}
	d, _, err := records.GetVolume(latest, p.Account, p.Volume)
	if err != nil || d.Host != host ||
		!slices.ContainsFunc(d.PendingSnapshots, func(f records.Freeze) bool { return f.Snapshot == id }) {
		return nil, nil, cmp.Or[error](records.IgnoreNotFound(err), errNotOwn)
	}
	return p, d, nil
}

// write validates and stores uploaded blocks. count is the snapshot's size in blocks.
func (s *Server) write(ctx context.Context, p *records.Snapshot, count int64, r *Transfer) error {
	if len(r.Data) != len(r.Blocks)*chunk.Size || len(r.Blocks)+len(r.Zeros) > indexesPerCall {
		return malformed(r.Kind)
	}
	var blocks []chunk.Block
	for n, index := range slices.Concat(r.Blocks, r.Zeros) {
		if index < 0 || index >= count {
			return malformed(r.Kind)
		}
		blocks = append(blocks, chunk.Block{Index: index})
		if n < len(r.Blocks) {
			blocks[n].Data = r.Data[n*chunk.Size:][:chunk.Size]
		}
	}
	key, err := s.cfg.Compute.VolumeKeys.ChunkKey(ctx, p.Content())
	if err != nil {
		return err
	}
	return s.cfg.Compute.Chunks.Write(ctx, p.ID, key, blocks...)
}
