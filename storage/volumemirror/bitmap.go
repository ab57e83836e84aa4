package volumemirror

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// The write-intent bitmap
//
// Each copy has a bitmap of the regions where it may differ from the other without either being corrupt. The primary
// makes a bit durable before it changes either copy, as md and DRBD do. Memory alone would not do: after a crash, an
// interrupted write would look like corruption. The mirror sets its bits without a sync. They matter only if the
// primary's disk was rolled back, together with its bitmap.
//
// A checkpoint clears bits while the copies are in sync. Checkpoints are numbered, and each takes three durable steps:
// the primary notes that it has begun, the mirror completes it, and the primary completes it. So no crash lets one copy
// complete a checkpoint that the other has not begun. If that is found, the other copy was rolled back.
//
// A rollback to a time after the last checkpoint is found by numbering flushes in the same way. Those numbers are not
// synced, which would double the cost of a flush. So a primary that has lost power may look rolled back too. That is
// harmless: the mirror takes over, and has every flushed write.

const (
	blockSize    = 64 << 10 // unit of comparison, and of the bitmap in memory
	regionBlocks = 64       // blocks for each durable bit, so that sequential writes rarely wait for the bitmap
	allBlocks    = math.MaxUint64
	// maxRegions limits the memory of a bitmap, which then covers 1 TiB. Beyond it, whole files count as dirty.
	maxRegions = 1 << 18
)

type region struct {
	file  string
	index int64 // region number within the file, or wholeFile
}

// wholeFile stands for all regions of a file that may also have been created or removed.
const wholeFile = -1

// regions has one bit for each dirty block.
type regions map[region]uint64

// regionsOf returns the blocks that a range of a file touches.
func regionsOf(name string, offset, length int64) iter.Seq2[region, uint64] {
	return func(yield func(region, uint64) bool) {
		for block := offset / blockSize; block*blockSize < offset+length; {
			first := block % regionBlocks
			count := min(regionBlocks-first, (offset+length-1)/blockSize-block+1)
			if !yield(region{name, block / regionBlocks}, uint64(allBlocks)>>(regionBlocks-count)<<first) {
				return
			}
			block += count
		}
	}
}

func (d regions) whole(name string) bool { return d[region{name, wholeFile}] != 0 }

func (d regions) append(m peer.Message) peer.Message {
	m = m.Uint(uint64(len(d)))
	for at, blocks := range d {
		m = m.Bytes([]byte(at.file)).Uint(uint64(at.index), blocks)
	}
	return m
}

func (d regions) read(in *peer.Decoder) {
	for n := in.Len(); n > 0 && in.Err == nil; n-- {
		at := region{string(in.Bytes()), int64(in.Uint())}
		if at.index < wholeFile || at.index > maxFileSize/blockSize/regionBlocks || len(d) > 2*maxRegions {
			in.Err = peer.ErrMalformed
			return
		}
		d[at] |= in.Uint()
	}
}

// sizes are the sizes of files in bytes, by name.
type sizes map[string]int64

func (s sizes) append(m peer.Message) peer.Message {
	m = m.Uint(uint64(len(s)))
	for name, size := range s {
		m = m.Bytes([]byte(name)).Uint(uint64(size))
	}
	return m
}

func readSizes(in *peer.Decoder) sizes {
	all := sizes{}
	for range min(in.Len(), maxFiles) {
		name := string(in.Bytes())
		all[name] = int64(in.Uint())
	}
	return all
}

// flushCount has the numbers of the last flushes that involved both copies.
type flushCount struct{ begun, completed uint64 }

// flushCountLen is the length of a flushCount at the start of a bitmap's file.
const flushCountLen = 16

func (c flushCount) bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, c.begun), c.completed)
}

// bitmap is what a copy knows about its relation to the other copy.
type bitmap struct {
	rebuild          uint64 // Placement.Rebuild at the last checkpoint
	begun, completed uint64 // numbers of checkpoints; 0 if the copies have never been in sync
	sizes            sizes  // at the completed checkpoint
	dirty            regions
}

func (b *bitmap) append(m peer.Message) peer.Message {
	return b.dirty.append(b.sizes.append(m.Uint(b.rebuild, b.begun, b.completed)))
}

func readBitmap(in *peer.Decoder) bitmap {
	b := bitmap{rebuild: in.Uint(), begun: in.Uint(), completed: in.Uint(), sizes: readSizes(in), dirty: regions{}}
	b.dirty.read(in)
	return b
}

// olderThan reports whether this copy was rolled back behind the other.
func (b *bitmap) olderThan(other *bitmap) bool { return b.begun < other.completed }

// truncated reports whether a file is shorter than at the checkpoint. No change shortens a file, so that is corruption.
func (b *bitmap) truncated(name string, size int64) bool {
	return !b.dirty.whole(name) && size < b.sizes[name]
}

// appendRecord adds a record to the file of a bitmap. After the flush count, the file has one record with the whole
// bitmap, and one for each batch of regions that has become dirty since.
func appendRecord(file, record peer.Message) peer.Message {
	return file.Bytes(record).Uint(uint64(crc32.ChecksumIEEE(record)))
}

// parseBitmapFile also returns the length of the valid part. A torn record ends the file: its change was never made.
func parseBitmapFile(data []byte) (b bitmap, flushes flushCount, valid int) {
	b.dirty = regions{}
	for in := (peer.Decoder{Rest: data[min(len(data), flushCountLen):]}); ; valid = len(data) - len(in.Rest) {
		record := peer.Decoder{Rest: in.Bytes()}
		if in.Uint() != uint64(crc32.ChecksumIEEE(record.Rest)) || len(record.Rest) == 0 {
			break
		}
		if valid > 0 {
			b.dirty.read(&record)
			continue
		}
		b, flushes = readBitmap(&record), flushCount{binary.BigEndian.Uint64(data), binary.BigEndian.Uint64(data[8:])}
	}
	for at := range b.dirty { // only the first write to a region reaches the file
		b.dirty[at] = allBlocks
	}
	return b, flushes, valid
}
