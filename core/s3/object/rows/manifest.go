package rows

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sort"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// A manifest lists the blobs of a large object. It is split into chunks, so that the manifest of an object with 10,000
// parts is not a row of many megabytes, and a range reads only the chunks it needs:
//
//	chunk 0   schema | number of chunks | for each: offset, ordinal and number of its first part
//	chunk i   schema | number of parts | parts
//	part      number + layers << 16 | salt | size | MD5 | checksums | number of pieces | references
//
// The layers are the layers of encryption. The salt exists only if there are any.
const chunkTarget = 32 << 10 // size in bytes at which a chunk is complete

// Part is an uploaded part, or the whole data of an object that was not uploaded in parts.
type Part struct {
	Number int
	Size   int64
	MD5    [16]byte
	Sums   []checksum.Value
	Pieces []blobref.Ref
	Layers int       // number of encryption layers
	Salt   VersionID // salt of the encrypted stream; zero if the part is the whole object
}

func appendPart(b []byte, p *Part) []byte {
	b = binary.AppendUvarint(b, uint64(p.Number)|uint64(p.Layers)<<16)
	if p.Layers > 0 {
		b = append(b, p.Salt[:]...)
	}
	b = binary.AppendUvarint(b, uint64(p.Size))
	b = append(b, p.MD5[:]...)
	b = appendSums(b, p.Sums)
	b = binary.AppendUvarint(b, uint64(len(p.Pieces)))
	for _, ref := range p.Pieces {
		b = appendRef(b, ref)
	}
	return b
}

func (r *Decoder) part(p *Part) {
	head := r.uvarint()
	p.Number, p.Layers = int(head&0xFFFF), int(head>>16&0xFF)
	if p.Layers > maxLayers {
		r.Fail("unknown encryption of a part")
		return
	}
	p.Salt = VersionID{}
	if p.Layers > 0 {
		p.Salt = r.id()
	}
	p.Size = r.size()
	copy(p.MD5[:], r.Bytes(len(p.MD5)))
	p.Sums = r.sums(nil)
	p.Pieces = make([]blobref.Ref, r.Count(minRef))
	var total int64
	for i := range p.Pieces {
		p.Pieces[i] = r.ref()
		total += p.Pieces[i].Size
	}
	if r.Err == nil && total != EncryptedSize(p.Size, p.Layers) {
		r.Fail("pieces do not add up to their part")
	}
}

// chunkStart is the position of a chunk in its manifest.
type chunkStart struct {
	offset  int64 // in the object
	ordinal int   // ordinal of its first part, from 0
	number  int   // number of its first part
}

// EncodeManifest returns the chunks of a manifest. The first one is the table of the others.
func EncodeManifest(parts []Part) [][]byte {
	chunks := [][]byte{nil}
	var starts []chunkStart
	var body []byte
	var n int
	var offset int64
	flush := func() {
		chunk := binary.AppendUvarint([]byte{Schema}, uint64(n))
		chunks = append(chunks, append(chunk, body...))
		body, n = body[:0], 0
	}
	for i := range parts {
		if n == 0 {
			starts = append(starts, chunkStart{offset: offset, ordinal: i, number: parts[i].Number})
		}
		body = appendPart(body, &parts[i])
		offset += parts[i].Size
		n++
		if len(body) >= chunkTarget {
			flush()
		}
	}
	if n > 0 {
		flush()
	}
	table := binary.AppendUvarint([]byte{Schema}, uint64(len(starts)))
	for _, s := range starts {
		table = binary.AppendUvarint(table, uint64(s.offset))
		table = binary.AppendUvarint(table, uint64(s.ordinal))
		table = binary.AppendUvarint(table, uint64(s.number))
	}
	chunks[0] = table
	return chunks
}

func decodeTable(data []byte) ([]chunkStart, error) {
	body, err := Open(data)
	if err != nil {
		return nil, err
	}
	r := Decoder{Rest: body}
	// An entry is three varints, so it takes at least 3 bytes.
	starts := make([]chunkStart, r.Count(3))
	for i := range starts {
		starts[i] = chunkStart{
			offset: r.size(), ordinal: int(r.uvarint() & 0xFFFFFF), number: int(r.uvarint() & 0xFFFF),
		}
	}
	if r.Err == nil && (len(r.Rest) != 0 || len(starts) == 0) {
		r.Fail("odd manifest table")
	}
	return starts, r.Err
}

func decodeChunk(data []byte) ([]Part, error) {
	body, err := Open(data)
	if err != nil {
		return nil, err
	}
	r := Decoder{Rest: body}
	// The smallest part has a number, a size, an MD5 and two counts.
	parts := make([]Part, r.Count(1+1+16+1+1))
	for i := range parts {
		r.part(&parts[i])
	}
	if r.Err == nil && len(r.Rest) != 0 {
		r.Fail("odd manifest chunk")
	}
	return parts, r.Err
}

// Manifest reads the manifest of an object chunk by chunk.
type Manifest struct {
	get    func(chunk uint32) ([]byte, error)
	Starts []chunkStart

	loaded int // number of the chunk in parts, from 1; 0 if there is none
	parts  []Part
}

// OpenManifest reads the table of a manifest. get must return the chunk with the given number.
func OpenManifest(get func(chunk uint32) ([]byte, error)) (*Manifest, error) {
	data, err := get(0)
	if err != nil {
		return nil, err
	}
	starts, err := decodeTable(data)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	return &Manifest{get: get, Starts: starts}, nil
}

// chunk returns the parts of chunk i, from 1.
func (m *Manifest) chunk(i int) ([]Part, error) {
	if m.loaded != i {
		data, err := m.get(uint32(i))
		if err != nil {
			return nil, err
		}
		parts, err := decodeChunk(data)
		if err != nil {
			return nil, fmt.Errorf("manifest chunk %d: %w", i, err)
		}
		m.loaded, m.parts = i, parts
	}
	return m.parts, nil
}

// Each calls fn with every part from ordinal on, and the part's offset in the object, until fn returns false.
func (m *Manifest) Each(ordinal int, fn func(ordinal int, offset int64, p *Part) bool) error {
	// Chunks are numbered from 1, so the index of the first later start is the number of the chunk that holds ordinal.
	first := sort.Search(len(m.Starts), func(i int) bool { return m.Starts[i].ordinal > ordinal })
	for i := max(first, 1); i <= len(m.Starts); i++ {
		parts, err := m.chunk(i)
		if err != nil {
			return err
		}
		start := m.Starts[i-1]
		offset := start.offset
		for j := range parts {
			if start.ordinal+j >= ordinal && !fn(start.ordinal+j, offset, &parts[j]) {
				return nil
			}
			offset += parts[j].Size
		}
	}
	return nil
}

// PartAt returns the part that starts at an offset of the object, or nil.
func (m *Manifest) PartAt(offset int64) (p *Part, err error) {
	i := sort.Search(len(m.Starts), func(i int) bool { return m.Starts[i].offset > offset })
	if i == 0 {
		return nil, nil
	}
	err = m.Each(m.Starts[i-1].ordinal, func(_ int, at int64, q *Part) bool {
		if at == offset {
			p = q
		}
		return at < offset
	})
	return p, err
}

// Find returns the part with a number and its offset in the object. ok is false if there is none.
func (m *Manifest) Find(number int) (p *Part, offset int64, ok bool, err error) {
	i := sort.Search(len(m.Starts), func(i int) bool { return m.Starts[i].number > number })
	if i == 0 {
		return nil, 0, false, nil
	}
	err = m.Each(m.Starts[i-1].ordinal, func(_ int, at int64, q *Part) bool {
		if q.Number == number {
			p, offset, ok = q, at, true
		}
		return q.Number < number
	})
	return p, offset, ok, err
}

// OrdinalAt returns the ordinal of a part that is not after the one that contains offset off of the object. A search
// can begin there.
func (m *Manifest) OrdinalAt(off int64) int {
	i := sort.Search(len(m.Starts), func(i int) bool { return m.Starts[i].offset > off })
	if i == 0 {
		return 0
	}
	return m.Starts[i-1].ordinal
}

// OrdinalAfter returns the ordinal of a part that is not after the first one with a number above number. A search can
// begin there.
func (m *Manifest) OrdinalAfter(number int) int {
	i := sort.Search(len(m.Starts), func(i int) bool { return m.Starts[i].number > number })
	if i == 0 {
		return 0
	}
	return m.Starts[i-1].ordinal
}

// UploadedPart is the stored record of an uploaded part: schema | write ID | modified | part.
type UploadedPart struct {
	Part
	WriteID  VersionID // ID of the write
	Modified int64     // Unix time in milliseconds
}

func (p *UploadedPart) Encode() []byte {
	b := make([]byte, 0, 96+28*len(p.Pieces))
	b = append(b, Schema)
	b = append(b, p.WriteID[:]...)
	b = binary.AppendUvarint(b, uint64(max(p.Modified, 0)))
	return appendPart(b, &p.Part)
}

// Decode decodes the record. It does not retain data.
func (p *UploadedPart) Decode(data []byte) error {
	body, err := Open(bytes.Clone(data))
	if err != nil {
		return err
	}
	r := Decoder{Rest: body}
	p.WriteID = r.id()
	p.Modified = r.size()
	r.part(&p.Part)
	if r.Err == nil && len(r.Rest) != 0 {
		r.Fail("odd part")
	}
	return r.Err
}

// Sizes in bytes of an encrypted block and of the tag of each layer, and the maximum number of layers.
const (
	EncryptedBlock = 64 << 10
	TagSize        = 16
	maxLayers      = 2
)

// EncryptedSize returns the size of the encrypted stream for size bytes of plaintext.
func EncryptedSize(size int64, layers int) int64 {
	payload := int64(EncryptedBlock - layers*TagSize)
	return size + (size+payload-1)/payload*int64(layers*TagSize)
}
