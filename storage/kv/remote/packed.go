package remote

import (
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	minPacked  = 4 << 10 // bytes of the smallest event that is compressed
	keptPacked = 4 << 20 // bytes of compressed events that a server keeps
)

// packer compresses large events once for all nodes that ask for them. The rows of one commit are much alike.
type packer struct {
	mu    sync.Mutex
	kept  map[eventID][]byte
	order []eventID // oldest first
	size  int
}

type eventID struct {
	shard kv.Shard
	index kv.Index
}

// append appends an event to m, compressed if it is large. A compressed event is a 0 in place of the index, followed by
// appendEvent's output compressed with S2.
func (p *packer) append(m peer.Message, s kv.Shard, e kv.Event) peer.Message {
	if len(e.Puts)+len(e.Deletes) < 2 {
		return appendEvent(m, e)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	id := eventID{s, e.Index}
	if packed, ok := p.kept[id]; ok {
		return m.Uint(0).Bytes(packed)
	}
	at := len(m)
	if m = appendEvent(m, e); len(m)-at < minPacked {
		return m
	}
	//lint:ignore SA1019 S2 is the format between nodes
	// Compress into m's spare capacity, then copy the result for the cache.
	packed := append([]byte(nil), s2.Encode(m[len(m):cap(m)], m[at:])...)
	p.kept[id], p.order, p.size = packed, append(p.order, id), p.size+len(packed)
	for p.size > keptPacked {
		p.size -= len(p.kept[p.order[0]])
		delete(p.kept, p.order[0])
		p.order = p.order[1:]
	}
	return m[:at].Uint(0).Bytes(packed)
}

// decodePacked reads the output of packer.append.
func decodePacked(d *peer.Decoder) kv.Event {
	if d.Rest[0] != 0 {
		return decodeEvent(d)
	}
	d.Uint()
	packed, plain := d.Bytes(), peer.Decoder{Err: peer.ErrMalformed}
	if n, err := s2.DecodedLen(packed); err == nil && n <= peer.MaxFrame {
		plain.Rest, plain.Err = s2.Decode(nil, packed)
	}
	e := decodeEvent(&plain)
	if plain.Err != nil {
		d.Rest, d.Err = nil, plain.Err
	}
	return e
}
