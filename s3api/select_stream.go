package s3api

import (
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/s3select"
	"github.com/aureole-cloud/aureole/s3api/eventstream"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

const (
	selectBatch = 64 << 10 // bytes of records that are sent at once
	// maximum interval between messages, so that the client and the server each notice a lost connection
	selectBeat = time.Second
)

// selectStream is the response to a SelectObjectContent. The query runs while it is read.
type selectStream struct {
	r        *request
	runner   *s3select.Runner
	slot     *selectSlot
	body     object.Body
	progress bool

	returned int64
	records  []byte
	ready    []byte // messages that were not read yet
	buffer   []byte
	ended    bool
}

// begin runs the query until there are records to send. It returns an error if the query fails before that.
func (s *selectStream) begin() error {
	// Billing and request metrics look at the stream when the request ends.
	s.r.selected = s
	err := s.collect()
	if err != nil && !errors.Is(err, io.EOF) && len(s.records) == 0 {
		return err
	}
	s.send(err)
	return nil
}

// collect runs the query until there are enough records to send, but not longer than selectBeat.
func (s *selectStream) collect() (err error) {
	defer s.r.srv.recovered(s.r, &err)
	s.records = s.records[:0]
	if err := s.slot.begin(s.r.ctx); err != nil {
		return err
	}
	defer s.slot.end()
	until := time.Now().Add(selectBeat)
	for len(s.records) < selectBatch {
		// paused is set at the runner's periodic checkpoints, which saves reading the clock for every record.
		if s.slot.paused && time.Now().After(until) {
			return nil
		}
		s.slot.paused = false
		if s.records, err = s.runner.Next(s.records); err != nil {
			return err
		}
	}
	return nil
}

// send converts the collected records to messages, and adds the end or the error of the query.
func (s *selectStream) send(err error) {
	b := s.buffer[:0]
	for rest := s.records; len(rest) > 0; {
		n := min(len(rest), eventstream.MaxPayload)
		b = eventstream.Append(b,
			[]eventstream.Header{{Name: ":message-type", Value: "event"}, {Name: ":event-type", Value: "Records"},
				{Name: ":content-type", Value: "application/octet-stream"}}, rest[:n])
		rest = rest[n:]
	}
	s.returned += int64(len(s.records))
	switch {
	case err == nil && len(s.records) == 0:
		// Cont is the event stream's keep-alive message.
		b = s.event(b, "Cont", nil)
	case errors.Is(err, io.EOF):
		b = s.event(b, "Stats", s.statsXML("Stats"))
		b = s.event(b, "End", nil)
		s.ended = true
	case err != nil:
		e := s3err.From(selectFailure(err))
		s.r.failure = e
		b = eventstream.Append(b,
			[]eventstream.Header{{Name: ":message-type", Value: "error"}, {Name: ":error-code", Value: string(e.Code)},
				{Name: ":error-message", Value: e.Message[:min(len(e.Message), 1024)]}}, nil)
		s.ended = true
	}
	if s.progress && !s.ended {
		b = s.event(b, "Progress", s.statsXML("Progress"))
	}
	s.buffer, s.ready = b, b
}

func (s *selectStream) event(b []byte, kind string, payload []byte) []byte {
	h := []eventstream.Header{{Name: ":message-type", Value: "event"}, {Name: ":event-type", Value: kind}}
	if payload != nil {
		h = append(h, eventstream.Header{Name: ":content-type", Value: "text/xml"})
	}
	return eventstream.Append(b, h, payload)
}

func (s *selectStream) statsXML(root string) []byte {
	x := s3xml.NewIn("", root, 256)
	x.Int("BytesScanned", s.runner.Scanned())
	x.Int("BytesProcessed", s.runner.Processed())
	x.Int("BytesReturned", s.returned)
	return x.Bytes()
}

func (s *selectStream) Read(p []byte) (int, error) {
	if len(s.ready) == 0 {
		if s.ended {
			return 0, io.EOF
		}
		s.send(s.collect())
	}
	n := copy(p, s.ready)
	s.ready = s.ready[n:]
	return n, nil
}

// Close stops the query. It is also called if the client has disconnected.
func (s *selectStream) Close() error {
	s.slot.release()
	return s.body.Close()
}
