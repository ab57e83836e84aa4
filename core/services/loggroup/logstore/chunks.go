package logstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	chunkBytes = 256 << 10 // uncompressed event bytes at which a chunk is full
	maxTail    = 16        // maximum chunks in a stream's tail: its small chunks that await merging
	hour       = int64(time.Hour / time.Millisecond)
)

// Event is a log event. [Store.Append] needs only its time and its message.
type Event struct {
	Position
	Message    string
	StreamName string
	Ingested   int64
}

// Size returns the bytes of an event as AWS counts them.
func (e *Event) Size() int { return len(e.Message) + 26 }

func compareEvents(a, b Event) int { return a.Compare(b.Position) }

// Cipher encrypts chunks.
type Cipher struct {
	Key        string // names the key of Seal. Chunks with different keys are never merged.
	Seal, Open func([]byte) ([]byte, error)
}

// chunk is the index entry for a compressed, encrypted run of events from one stream and one hour.
type chunk struct {
	Stream int64  `json:"s"`
	Number int64  `json:"n"`
	Name   string `json:"m,omitempty"` // name of the stream
	First  int64  `json:"f"`
	Last   int64  `json:"l"`
	Plain  int    `json:"p"` // total uncompressed size of the events
	Stored int64  `json:"b"` // bytes charged to the quota
}

func (g GroupID) chunkKeys(k chunk) (data, byTime, byStream []byte) {
	return g.key(dataRows, k.Stream, k.Number), g.key(chunksByTime, k.Last, k.Stream, k.Number),
		g.key(chunksByStream, k.Stream, k.Last, k.Number)
}

func newCodec() (*zstd.Encoder, *zstd.Decoder) {
	// Both fail only for invalid options.
	encoder, _ := zstd.NewWriter(nil, zstd.WithWindowSize(chunkBytes), zstd.WithEncoderConcurrency(4))
	decoder, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(kv.MaxValueLen))
	return encoder, decoder
}

// pack encodes each event as four varints and its message. Three of the numbers are deltas from the previous event.
func pack(events []Event) (b []byte) {
	var last Event
	for _, e := range events {
		for _, n := range [...]int64{e.Time - last.Time, e.Number - last.Number, e.Ingested - last.Ingested} {
			b = binary.AppendVarint(b, n)
		}
		b, last = append(binary.AppendVarint(b, int64(len(e.Message))), e.Message...), e
	}
	return b
}

func unpack(k chunk, b []byte) (events []Event, _ error) {
	e := Event{Position: Position{Stream: k.Stream}, StreamName: k.Name}
	for len(b) > 0 {
		var length int64
		for _, sum := range [...]*int64{&e.Time, &e.Number, &e.Ingested, &length} {
			n, size := binary.Varint(b)
			*sum += n
			if size <= 0 || length < 0 || length > int64(len(b)-size) {
				return nil, controlstore.ErrMalformed
			}
			b = b[size:]
		}
		e.Message, b = string(b[:length]), b[length:]
		events = append(events, e)
	}
	return events, nil
}

func (s *Store) readChunk(v kv.View, g GroupID, cipher Cipher, k chunk) ([]Event, error) {
	key, _, _ := g.chunkKeys(k)
	value, err := v.Get(key)
	if err != nil {
		return nil, err
	}
	data, err := cipher.Open(value.Data)
	if err != nil {
		return nil, err
	}
	_, decoder := s.codec()
	if data, err = decoder.DecodeAll(data, nil); err != nil {
		return nil, errs.Wrap("logstore.Read", errs.Corrupt, err)
	}
	return unpack(k, data)
}

// Append adds one or more events to a stream, and returns the total number ever written to it.
func (s *Store) Append(ctx context.Context, g GroupID, cipher Cipher, name string, given []Event) (n int64, err error) {
	err = s.update(ctx, g, func(c *change) error {
		stream, err := g.stream(c.view, name)
		if err != nil {
			return err
		}
		old, events, size := *stream, slices.Clone(given), 0
		stream.Ingested = time.Now().UnixMilli()
		for i := range events {
			e := &events[i]
			e.Stream, e.Number, e.Ingested = stream.Number, stream.Events, stream.Ingested
			stream.First, stream.Last = min(cmp.Or(stream.First, e.Time), e.Time), max(stream.Last, e.Time)
			stream.Events++
			size += e.Size()
		}
		events = append(s.takeTail(c, cipher, stream, size), events...)
		if err := s.writeChunks(c, cipher, stream, events); err != nil {
			return err
		}
		if stream.Last != old.Last {
			// Streams are indexed by last event time. putStream writes the new index entry.
			c.batch.Delete(c.orderKey(&old))
		}
		c.putStream(stream)
		n = stream.Events
		return nil
	})
	return n, err
}

// takeTail deletes the stream's tail chunks and returns their events for merging, if the tail has maxTail chunks or
// would fill a chunk with size more bytes. Otherwise it returns nil.
func (s *Store) takeTail(c *change, cipher Cipher, stream *Stream, size int) (events []Event) {
	if stream.TailKey != cipher.Key {
		stream.Tail, stream.TailKey = nil, cipher.Key
	}
	for _, k := range stream.Tail {
		size += k.Plain
	}
	if len(stream.Tail) < maxTail && size < chunkBytes {
		return nil
	}
	for _, k := range stream.Tail {
		// A chunk that has expired or cannot be read is left alone, so that it does not stop the stream.
		if old, err := s.readChunk(c.view, c.GroupID, cipher, k); err == nil {
			events = append(events, old...)
			c.deleteChunk(k)
		}
	}
	stream.Tail = nil
	return events
}

// writeChunks divides events into chunks. The last chunk joins the tail unless it is full.
func (s *Store) writeChunks(c *change, cipher Cipher, stream *Stream, events []Event) error {
	slices.SortFunc(events, compareEvents)
	encoder, _ := s.codec()
	for ; len(events) > 0; stream.Chunks++ {
		k, n := chunk{Stream: stream.Number, Number: stream.Chunks, Name: stream.Name, First: events[0].Time}, 0
		for ; n < len(events) && k.Plain < chunkBytes && events[n].Time/hour == k.First/hour; n++ {
			k.Last, k.Plain = events[n].Time, k.Plain+events[n].Size()
		}
		sealed, err := cipher.Seal(encoder.EncodeAll(pack(events[:n]), nil))
		if err != nil {
			return err
		}
		k.Stored = int64(len(sealed)) + stream.size()
		data, byTime, byStream := c.chunkKeys(k)
		c.batch.Put(data, sealed)
		c.batch.Put(byTime, encode(k))
		c.batch.Put(byStream, encode(k))
		// The group's bare key holds its byte counter.
		c.batch.Add(c.key(""), k.Stored)
		c.grown += k.Stored
		if events = events[n:]; len(events) == 0 && k.Plain < chunkBytes {
			k.Name = ""
			stream.Tail = append(stream.Tail, k)
		}
	}
	return nil
}
