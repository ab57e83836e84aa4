package replicated

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/s2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The formats of commands. A node fails at a format that it does not know, because skipping the command would make its
// state differ from that of the other replicas.
const (
	commandBegin  = 0 // the first command of a leader; it changes nothing
	commandBatch  = 1
	commandDigest = 2 // see Compare; its batch is empty
	commandPacked = 3 // a command of another format, compressed with S2
)

// minPacked is the size of the smallest command that is compressed.
const minPacked = 8 << 10

// proposalID is a random ID that matches an applied log entry to the commit waiting for it.
type proposalID [2]uint64

// command is the content of a log entry.
type command struct {
	format uint64
	id     proposalID
	term   uint64 // the command takes effect only in an entry of this term
	batch  *kv.Batch
}

func (c command) encode() []byte {
	return AppendBatch(make(peer.Message, 0, 48).Uint(c.format, c.id[0], c.id[1], c.term), c.batch)
}

// AppendBatch appends a batch in the encoding of log entries.
func AppendBatch(m peer.Message, b *kv.Batch) peer.Message {
	m = slices.Grow(m, 8+b.Len()+12*(len(b.Conds)+len(b.Ops))).Uint(uint64(len(b.Conds)))
	for _, c := range b.Conds {
		m = m.Uint(uint64(c.Kind), uint64(c.Revision), uint64(c.Limit)).Bytes(c.Key).Bytes(c.Value)
	}
	m = m.Uint(uint64(len(b.Ops)))
	for _, o := range b.Ops {
		m = m.Uint(uint64(o.Kind), uint64(o.Delta)).Bytes(o.Key).Bytes(o.Value)
	}
	return m
}

// packer compresses commands.
type packer struct {
	buffers sync.Pool // holds *[]byte
	plain   sync.Map  // uncompressed commands that are being committed, by the address of their compressed form
}

// pack compresses a large command of the control shard, whose rows are much alike. The caller must call done when the
// command is applied or has failed.
func (g *group) pack(data []byte) (packed []byte, done func()) {
	if g.shard != kv.Control || len(data) < minPacked || len(data) > messageLen || !g.st.cfg.Compress {
		return data, func() {}
	}
	p := &g.packer
	buf, ok := p.buffers.Get().(*[]byte)
	if !ok {
		buf = new([]byte)
	}
	defer p.buffers.Put(buf)
	//lint:ignore SA1019 S2 is the format of the stored log
	*buf = s2.Encode((*buf)[:cap(*buf)], data)
	packed = append([]byte{commandPacked}, *buf...)
	p.plain.Store(&packed[0], data)
	return packed, func() { p.plain.Delete(&packed[0]) }
}

// unpacked returns e with its cached uncompressed data if this node has just compressed it, which saves the leader a
// decompression. Other entries are returned unchanged.
func (p *packer) unpacked(e *raft.Log) *raft.Log {
	if len(e.Data) > 0 && e.Data[0] == commandPacked {
		if data, ok := p.plain.Load(&e.Data[0]); ok {
			e = new(*e)
			e.Data = data.([]byte)
		}
	}
	return e
}

// decodeCommand returns the command of an entry. An entry of another term is decoded as a no-op. The batch of
// the command is b, or nil.
func decodeCommand(e *raft.Log, b *kv.Batch) (command, error) {
	d := peer.Decoder{Rest: e.Data}
	format := d.Uint()
	if format == commandPacked {
		if n, err := s2.DecodedLen(d.Rest); err != nil || n > messageLen {
			return command{}, peer.ErrMalformed
		}
		if d.Rest, d.Err = s2.Decode(nil, d.Rest); d.Err != nil {
			return command{}, d.Err
		}
		format = d.Uint()
	}
	switch format {
	case commandBegin:
		return command{}, d.Err
	case commandBatch, commandDigest:
	default:
		return command{}, fmt.Errorf("a command of format %d needs a newer version of this binary", format)
	}
	c := command{format: format, id: proposalID{d.Uint(), d.Uint()}, term: d.Uint()}
	if c.term != e.Term {
		return command{}, d.Err
	}
	if format == commandDigest {
		return c, d.Err
	}
	c.batch = b
	decodeBatch(&d, b, math.MaxInt)
	return c, d.Err
}

// DecodeBatch replaces the content of b with what AppendBatch has appended. The batch shares the memory of the message.
// If a list is longer than kv.MaxBatchSize, d.Err is kv.ErrTooLarge: an entry takes far more memory than its encoding.
func DecodeBatch(d *peer.Decoder, b *kv.Batch) { decodeBatch(d, b, kv.MaxBatchSize) }

func decodeBatch(d *peer.Decoder, b *kv.Batch, limit int) {
	length := func() int {
		if n := d.Len(); n <= limit {
			return n
		}
		d.Rest, d.Err = nil, kv.ErrTooLarge
		return 0
	}
	n := length()
	conds := slices.Grow(b.Conds[:0], n)[:n]
	for i := range conds {
		conds[i] = kv.Cond{
			Kind: kv.CondKind(d.Uint()), Revision: kv.Index(d.Uint()), Limit: int64(d.Uint()), Key: d.Bytes(),
			Value: d.Bytes(),
		}
	}
	n = length()
	ops := slices.Grow(b.Ops[:0], n)[:n]
	for i := range ops {
		ops[i] = kv.Op{Kind: kv.OpKind(d.Uint()), Delta: int64(d.Uint()), Key: d.Bytes(), Value: d.Bytes()}
	}
	*b = kv.BatchOf(conds, ops)
}
