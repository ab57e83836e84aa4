package rows

import (
	"encoding/binary"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The kinds of garbage collection entries.
const (
	GarbageRefs     = 1 // a list of blobs
	GarbageManifest = 2 // a manifest in FamBody rows, which is kept until its blobs are deleted
	GarbageShared   = 3 // a holder of a SharedBody; Key is empty unless the version had a manifest
	GarbageChunks   = 4 // only the rows of a manifest, whose blobs were in a remote tier
)

// Garbage is a garbage collection entry: blobs that no record refers to any more.
type Garbage struct {
	Kind   byte
	Refs   []blobref.Ref
	Bucket BucketID
	Key    string
	ID     VersionID
	Shared SharedBody
}

func (g *Garbage) Encode() []byte {
	b := []byte{Schema, g.Kind}
	if g.Kind == GarbageRefs {
		return append(b, EncodeRefs(g.Refs)...)
	}
	b = binary.BigEndian.AppendUint64(b, uint64(g.Bucket))
	b = append(b, g.ID[:]...)
	if g.Kind == GarbageShared {
		b = append(binary.AppendUvarint(b, uint64(len(g.Shared))), g.Shared...)
	}
	return append(b, g.Key...)
}

func DecodeGarbage(data []byte) (Garbage, error) {
	body, err := Open(data)
	if err != nil {
		return Garbage{}, err
	}
	r := Decoder{Rest: body}
	g := Garbage{Kind: r.Byte()}
	switch g.Kind {
	case GarbageRefs:
		g.Refs, err = DecodeRefs(r.Rest)
		if err != nil {
			return Garbage{}, err
		}
	case GarbageManifest, GarbageShared, GarbageChunks:
		if id := r.Bytes(8); id != nil {
			g.Bucket = BucketID(binary.BigEndian.Uint64(id))
		}
		g.ID = r.id()
		if g.Kind == GarbageShared {
			g.Shared = r.sharedBody()
		}
		g.Key = string(r.Rest)
	default:
		r.Fail("unknown kind of collector entry")
	}
	return g, r.Err
}

// BackRef is the back reference in the header of a blob: the bucket and key that it was written for, the write, and for
// parts the upload. It leads to the rows that may refer to the blob without a search.
type BackRef struct {
	Annotation bool // the blob belongs to an annotation; upload is then the ID of its set
	Bucket     BucketID
	WriteID    VersionID // ID of the write; for a version, its version ID
	Upload     VersionID // zero unless the blob belongs to a part
	Number     int       // number of the part
	Key        string
	Content    Content // zero in older blobs, and in those that no client has uploaded
}

// Content is what is needed to read the blobs of a write without their record. The IDs of such blobs give their order;
// see blobref.NewPieceID.
type Content struct {
	Size int64 // bytes of plaintext; -1 if the client did not declare it
	Enc  uint8 // as in Detail
	// The encrypted data key, and the KMS key ID and encryption context that open it.
	DataKey, KeyID, Context string
}

// contentSchema is the schema byte of back references with a Content.
const contentSchema = 3

// annotationSchema is the schema byte of back references of annotations. A release that does not know it returns an
// error, and so keeps the blob.
const annotationSchema = 2

func (n *BackRef) Encode() blobref.BackRef {
	o := make([]byte, 0, 1+8+2*len(n.WriteID)+2+16+len(n.Key))
	if n.Annotation {
		o = append(o, annotationSchema)
	} else if n.Content.Size != 0 {
		o = append(binary.BigEndian.AppendUint64(append(o, contentSchema), uint64(n.Content.Size)), n.Content.Enc)
		for _, field := range [...]string{n.Content.DataKey, n.Content.KeyID, n.Content.Context} {
			o = append(append(o, byte(len(field))), field...)
		}
	} else {
		o = append(o, Schema)
	}
	o = binary.BigEndian.AppendUint64(o, uint64(n.Bucket))
	o = append(o, n.WriteID[:]...)
	o = append(o, n.Upload[:]...)
	o = binary.BigEndian.AppendUint16(o, uint16(n.Number))
	return append(o, n.Key...)
}

func DecodeBackRef(o blobref.BackRef) (n BackRef, err error) {
	var body []byte
	hasContent := len(o) > 0 && o[0] == contentSchema
	if n.Annotation = len(o) > 0 && o[0] == annotationSchema; n.Annotation || hasContent {
		body = o[1:]
	} else if body, err = Open(o); err != nil {
		return BackRef{}, err
	}
	r := Decoder{Rest: body}
	if hasContent {
		n.Content = r.content()
	}
	if id := r.Bytes(8); id != nil {
		n.Bucket = BucketID(binary.BigEndian.Uint64(id))
	}
	n.WriteID = r.id()
	n.Upload = r.id()
	if number := r.Bytes(2); number != nil {
		n.Number = int(binary.BigEndian.Uint16(number))
	}
	n.Key = string(r.Rest)
	return n, r.Err
}

func (r *Decoder) content() (c Content) {
	if size := r.Bytes(8); size != nil {
		c.Size = int64(binary.BigEndian.Uint64(size))
	}
	c.Enc = r.Byte()
	for _, field := range [...]*string{&c.DataKey, &c.KeyID, &c.Context} {
		*field = string(r.Bytes(int(r.Byte())))
	}
	return c
}
