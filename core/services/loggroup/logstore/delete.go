package logstore

import (
	"bytes"
	"context"
	"errors"
	"math"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// stepRows limits the chunks or streams that one commit deletes.
const stepRows = 200

func (c *change) deleteChunk(k chunk) {
	data, byTime, byStream := c.chunkKeys(k)
	// Fail if a concurrent commit deletes the chunk, so that its bytes are subtracted only once.
	c.batch.IfExists(byTime)
	c.batch.Delete(data)
	c.batch.Delete(byTime)
	c.batch.Delete(byStream)
	// The group's bare key holds its byte counter.
	c.batch.Add(c.key(""), -k.Stored)
	c.grown -= k.Stored
}

func (c *change) deleteStream(s *Stream) {
	c.batch.IfRevision(c.streamKey(s.Name), s.revision)
	c.batch.Delete(c.streamKey(s.Name))
	c.batch.Delete(c.orderKey(s))
	c.grown -= s.size()
}

// step applies plan to the first batch of rows within the bounds, commits, and reports whether no rows remain.
func (s *Store) step(
	ctx context.Context, g GroupID, bounds kv.ScanOptions, plan func(*change, kv.Iterator) error,
) (done bool, _ error) {
	var n int
	err := s.update(ctx, g, func(c *change) error {
		n = 0
		return scan(c.view, bounds, false, func(it kv.Iterator) (bool, error) {
			n++
			return n < stepRows, plan(c, it)
		})
	})
	return err == nil && n < stepRows, err
}

func planChunk(c *change, it kv.Iterator) error {
	var k chunk
	err := decode(it.Value(), &k)
	c.deleteChunk(k)
	return err
}

func planStream(c *change, it kv.Iterator) error {
	s := &Stream{revision: it.Revision()}
	err := decode(it.Value(), s)
	c.deleteStream(s)
	return err
}

func planRow(c *change, it kv.Iterator) error {
	c.batch.Delete(bytes.Clone(it.Key()))
	return nil
}

// Expire deletes chunks that end before a time. Like the functions below, it must be repeated until it is done.
func (s *Store) Expire(ctx context.Context, g GroupID, before int64) (done bool, _ error) {
	return s.step(ctx, g, kv.ScanOptions{Lower: g.key(chunksByTime), Upper: g.key(chunksByTime, before)}, planChunk)
}

// DeleteStream deletes the stream with a name and a number. No read returns its events after the first call.
func (s *Store) DeleteStream(ctx context.Context, g GroupID, name string, number int64) (done bool, _ error) {
	err := s.update(ctx, g, func(c *change) error {
		stream, err := g.stream(c.view, name)
		if err == nil && stream.Number == number {
			c.deleteStream(stream)
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrNoStream) {
		return false, err
	}
	return s.step(ctx, g, below(g.key(chunksByStream, number)), planChunk)
}

// DeleteGroup deletes all rows of a group. Streams are deleted first, which stops further appends.
func (s *Store) DeleteGroup(ctx context.Context, g GroupID) (done bool, _ error) {
	if done, err := s.step(ctx, g, below(g.key(streamRows)), planStream); !done {
		return false, err
	}
	if done, err := s.Expire(ctx, g, math.MaxInt64); !done {
		return false, err
	}
	// Finally, delete the group's byte counter.
	return s.step(ctx, g, kv.ScanOptions{Lower: g.key(""), Upper: keys.Next(g.key(""))}, planRow)
}

// DeleteAccount deletes all rows of an account.
func (s *Store) DeleteAccount(ctx context.Context, account string) (done bool, err error) {
	counter := accountKey(account)
	plan := func(c *change, it kv.Iterator) error {
		// When the account's byte counter goes, stop billing for its bytes.
		if used, err := kv.DecodeCounter(it.Value()); err == nil && bytes.Equal(it.Key(), counter) {
			c.batch.IfRevision(counter, it.Revision())
			s.meter(c, -used)
		}
		return planRow(c, it)
	}
	for !done && err == nil {
		done, err = s.step(ctx, GroupID{Account: account}, below(counter), plan)
	}
	return done, err
}
