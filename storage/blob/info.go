package blob

import (
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Info describes a committed blob.
type Info struct {
	Ref blobref.Ref
	// Owner is the blob's back reference. Stat and Quarantined set it. Each leaves it nil, because it is stored in the
	// segment, not the index.
	Owner   blobref.BackRef
	Created time.Time
	Segment uint32
	Offset  int64 // offset of the region in the segment file
	Length  int64 // length of the region, rounded up to whole pages

	place place
}

// Usage holds statistics about a device.
type Usage struct {
	Live        int64 // bytes of committed regions
	Dead        int64 // bytes that Reclaim or Compact can free
	Disk        int64 // bytes that the segment files take, without their holes
	Free, Total int64 // bytes of the file system, 0 if unknown; Free does not include the reserve
	Full        bool  // Free is next to nothing, or too little for a blob that was refused
	Blobs       int64
	Segments    int
	Missing     int       // segments whose file is missing
	Syncs       uint64    // syncs of segments, since the device was opened
	Corrupt     uint64    // damaged replicas found since the device was opened
	Verified    time.Time // end of the last complete scrub; the zero value if there was none
	Failed      error     // see Device.Err
}
