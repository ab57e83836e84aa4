package remote

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// method is the peer RPC method that carries every operation on another node's devices.
const method peer.Method = 5

// methodUsage carries only opUsage. It is the only device RPC open to restricted nodes (compute-only nodes without the
// master key).
const methodUsage peer.Method = 24

// Opcodes. A request consists of an opcode, a device ID, a blob reference and the operation's arguments. The last frame
// of a response begins with a status. Before that frame, opRead, opList and opDigests send frames of data and an empty
// frame.
//
// Two operations are overloaded. With a flag set, opStat means Device.Find. If the size field of opDelete's first
// reference holds a ring version, opDelete means Device.DeleteSurplus.
const (
	opWrite      = 1
	opRead       = 2
	opList       = 3
	opStat       = 4
	opDelete     = 5
	opVerify     = 6
	opQuarantine = 7
	opUsage      = 8
	opHold       = 9  // see snapshot.go
	opInSnapshot = 10 // prefix: followed by a snapshot number and a request to run against that snapshot
	opDigests    = 11
	opPrefetch   = 12
	opListSlice  = 13 // responds like opList
)

const chunkLen = 256 << 10

type chunk [chunkLen]byte

func newChunk() any { return new(chunk) }

// frames is a writer that sends its data as frames.
type frames struct{ c *peer.Conn }

func (f frames) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, chunkLen) {
		if err := f.c.Send(part); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// WriteVector implements blob.VectorWriter.
func (f frames) WriteVector(parts [][]byte) (done int, _ error) {
	for len(parts) > 0 {
		count, size := 1, len(parts[0])
		for ; count < len(parts) && size+len(parts[count]) <= chunkLen; count++ {
			size += len(parts[count])
		}
		if err := f.c.SendJoined(parts[0], parts[1:count]...); err != nil {
			return done, err
		}
		done, parts = done+size, parts[count:]
	}
	return done, nil
}

// The statuses of a response. The errors that sentinels returns are numbered from statusSentinels.
const (
	statusOK = iota
	statusOther
	statusCorrupt
	statusSentinels
)

func sentinels() []error {
	return []error{
		blob.ErrNotFound, blob.ErrExists, blob.ErrBusy, blob.ErrNoSpace, blob.ErrTooLarge, blob.ErrSize, blob.ErrFailed,
		blob.ErrFenced, blob.ErrHung,
	}
}

func status(err error) peer.Message {
	if err == nil {
		return peer.Message{statusOK}
	}
	if ce, ok := errors.AsType[*blob.CorruptError](err); ok {
		return appendRef(peer.Message{statusCorrupt}.Bytes([]byte(ce.Reason)), ce.Ref).Uint(uint64(ce.Device),
			uint64(ce.Offset))
	}
	code := statusOther
	if i := slices.IndexFunc(sentinels(), func(s error) bool { return errors.Is(err, s) }); i >= 0 {
		code = statusSentinels + i
	}
	return peer.Message{byte(code)}.Bytes([]byte(err.Error()))
}

func decodeStatus(d *peer.Decoder) error {
	code := d.Uint()
	if code == statusOK {
		return d.Err
	}
	text := string(d.Bytes())
	switch {
	case code == statusCorrupt:
		return &blob.CorruptError{
			Reason: text, Ref: decodeRef(d), Device: blobref.DeviceID(d.Uint()), Offset: int64(d.Uint()),
		}
	case code >= statusSentinels && code-statusSentinels < uint64(len(sentinels())):
		return sentinels()[code-statusSentinels]
	default:
		return peer.RemoteError(text)
	}
}

func appendRef(m peer.Message, r blobref.Ref) peer.Message {
	return m.Bytes(r.Fragment.Append(r.ID[:])).Uint(uint64(r.Partition), uint64(r.Size))
}

func decodeRef(d *peer.Decoder) (r blobref.Ref) {
	name := d.Bytes()
	var ok bool
	// name is the blob ID, followed by the encoded fragment if there is one.
	if r.Fragment, ok = blobref.DecodeFragment(name[copy(r.ID[:], name):]); !ok {
		d.Rest, d.Err = nil, errors.New("a reference names an invalid fragment")
	}
	r.Partition, r.Size = blobref.Partition(d.Uint()), int64(d.Uint())
	return r
}

// appendInfo encodes in without the location of the blob, which means nothing on another node.
func appendInfo(m peer.Message, in blob.Info) peer.Message {
	return appendRef(m, in.Ref).Bytes(in.Owner).Uint(uint64(in.Created.UnixNano()))
}

func decodeInfo(d *peer.Decoder) blob.Info {
	return blob.Info{
		Ref: decodeRef(d), Owner: append([]byte(nil), d.Bytes()...), Created: time.Unix(0, int64(d.Uint())),
	}
}

func appendDigest(m peer.Message, g blob.Group, d blob.Digest) peer.Message {
	// Reuse the encoding of a Ref; sum does not refer to a blob.
	sum := blobref.Ref{ID: d.IDs, Partition: g.Partition, Fragment: g.Fragment, Size: d.Bytes}
	return appendRef(m, sum).Bool(g.Large).Uint(uint64(d.Blobs))
}

func decodeDigest(d *peer.Decoder) (blob.Group, blob.Digest) {
	sum := decodeRef(d)
	return blob.Group{Partition: sum.Partition, Fragment: sum.Fragment, Large: d.Bool()},
		blob.Digest{IDs: sum.ID, Bytes: sum.Size, Blobs: int64(d.Uint())}
}

func appendUsage(m peer.Message, u blob.Usage) peer.Message {
	m = m.Uint(uint64(u.Live), uint64(u.Dead), uint64(u.Disk), uint64(u.Free), uint64(u.Total), uint64(u.Blobs))
	failure := ""
	if u.Failed != nil {
		failure = u.Failed.Error()
	}
	return m.Bool(u.Full).Uint(uint64(u.Verified.Unix())).Bytes([]byte(failure))
}

func decodeUsage(d *peer.Decoder) blob.Usage {
	next := func() int64 { return int64(d.Uint()) }
	u := blob.Usage{
		Live: next(), Dead: next(), Disk: next(), Free: next(), Total: next(), Blobs: next(), Full: d.Bool(),
		Verified: time.Unix(next(), 0).UTC(),
	}
	if failure := d.Bytes(); len(failure) > 0 {
		u.Failed = peer.RemoteError(failure)
	}
	u.Failed = cmp.Or(d.Err, u.Failed)
	return u
}
