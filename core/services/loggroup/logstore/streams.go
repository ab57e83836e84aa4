package logstore

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Stream is a log stream. All times in this package are Unix milliseconds.
type Stream struct {
	Name                  string
	Number                int64 // random, so that a later stream with the same name does not get these events
	Created               int64
	First, Last, Ingested int64   // 0 without events
	Events, Chunks        int64   // how many were ever written
	Tail                  []chunk `json:",omitempty"` // small chunks that await merging, with Name omitted
	TailKey               string  `json:",omitempty"` // see Cipher.Key

	revision kv.Index
}

// rowBytes is the metadata overhead charged per stream or chunk, in addition to the stream name.
const rowBytes = 256

// size returns the quota overhead of the stream, and of each of its chunks.
func (s *Stream) size() int64 { return int64(rowBytes + 3*len(s.Name)) }

func (g GroupID) streamKey(name string) []byte { return g.key(streamRows + name) }
func (g GroupID) orderKey(s *Stream) []byte    { return append(g.key(streamsByTime, s.Last), s.Name...) }

func (g GroupID) stream(v kv.View, name string) (*Stream, error) {
	value, err := v.Get(g.streamKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, ErrNoStream
	} else if err != nil {
		return nil, err
	}
	s := &Stream{revision: value.Revision}
	return s, decode(value.Data, s)
}

func (c *change) putStream(s *Stream) {
	c.batch.IfRevision(c.streamKey(s.Name), s.revision)
	c.batch.Put(c.streamKey(s.Name), encode(s))
	c.batch.Put(c.orderKey(s), []byte{})
}

// Stream returns a stream, or [ErrNoStream].
func (s *Store) Stream(ctx context.Context, g GroupID, name string) (found *Stream, err error) {
	err = s.view(ctx, g.Account, func(v kv.View) error {
		found, err = g.stream(v, name)
		return err
	})
	return found, err
}

// CreateStream creates a stream, or returns [ErrStreamExists].
func (s *Store) CreateStream(ctx context.Context, g GroupID, name string) error {
	return s.update(ctx, g, func(c *change) error {
		if _, err := g.stream(c.view, name); !errors.Is(err, ErrNoStream) {
			return cmp.Or[error](err, ErrStreamExists)
		}
		stream := &Stream{Name: name, Number: 1 + rand.Int64N(1<<62), Created: time.Now().UnixMilli()}
		c.putStream(stream)
		c.grown += stream.size()
		return nil
	})
}

// Listing selects a page of streams.
type Listing struct {
	Prefix           string // prefix of the names; not with ByTime
	ByTime, Backward bool
	After            string // pagination token from the previous page
	Limit            int
}

// Streams returns a page of streams, and the value of After for the next page or "".
func (s *Store) Streams(ctx context.Context, g GroupID, l Listing) (page []*Stream, next string, err error) {
	prefix, nameAt := g.streamKey(l.Prefix), len(g.streamKey(""))
	if l.ByTime {
		prefix, nameAt = g.key(streamsByTime), len(g.key(streamsByTime, 0))
	}
	bounds := below(prefix)
	// The token is "=" followed by the key suffix of the page's first row.
	if l.After != "" && l.Backward {
		bounds.Upper = keys.Next(slices.Concat(prefix, []byte(l.After[1:])))
	} else if l.After != "" {
		bounds.Lower = slices.Concat(prefix, []byte(l.After[1:]))
	}
	err = s.view(ctx, g.Account, func(v kv.View) error {
		return scan(v, bounds, l.Backward, func(it kv.Iterator) (bool, error) {
			if len(page) == l.Limit {
				// "=" keeps the token non-empty when the key suffix is empty.
				next = "=" + string(it.Key()[len(prefix):])
				return false, nil
			}
			stream, err := g.stream(v, string(it.Key()[nameAt:]))
			page = append(page, stream)
			return true, err
		})
	})
	return page, next, err
}
