package remote

import (
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// method is the peer RPC method for all metadata store calls from a compute-only node.
const method peer.Method = 12

// Opcodes, each described as arguments -> results. A request is an opcode, the shard, and the fields of the operation.
// A response is a status, and then its fields or the text of the error.
const (
	opCommit = 1 // kv.Reserve, batch -> index; or 0 and the condition that failed
	opGet    = 2 // keys -> revision and data of the first; then a status and these fields for some more
	opIndex  = 3 // -> index
	// -> index; then the call continues with frames of opGet and opScan, without a shard, until an empty one
	opView   = 4
	opScan   = 5 // see scan
	opEvents = 6 // index, milliseconds to wait -> news (see appendNews), events

	// Operations on a node's share, its partial copy of the control shard. See share.Router.
	opResume = 7 // index, row hashes -> delta (see sendDelta), news
	opDelta  = 8 // token, milliseconds to wait -> delta, news
	opSync   = 9 // token, perhaps the hash of the last news -> index, whether the share is unchanged, news

	// Operations for a multiplexed connection, with one request frame and one response frame.
	opSingle = 10 // opResume or opDelta, the hash of the last news, its fields -> its response, or kv.ErrTooLarge
	opOpen   = 11 // -> index, id of a view
	opRead   = 12 // id, a frame of opView -> its response
)

// pageLen is the size at which no further row or event is added to a response.
const pageLen = 1 << 20

var (
	// errTryAnother means that a server has changed nothing, and that another server may be able to serve the request.
	errTryAnother = errors.New("the server cannot serve the request")
	// errAbandoned means that a call was aborted because another server was chosen.
	errAbandoned = errors.New("another server was chosen")
	errOther     = errors.New("error of the server")
)

// statuses returns the errors that keep their identity in a response. The status is the position in the list plus one;
// 0 is success.
func statuses() []error {
	return []error{
		kv.ErrUnknownOutcome, errTryAnother, kv.ErrNotFound, kv.ErrCompacted, kv.ErrTooLarge, kv.ErrNoShard,
		kv.ErrNoSpace, kv.ErrInvalid,
		errOther,
	}
}

func request(op uint64, s kv.Shard) peer.Message {
	return make(peer.Message, 0, 128).Uint(op, uint64(s))
}

// success starts a response with status 0.
func success() peer.Message { return make(peer.Message, 1, 64) }

// orFailure returns m, or the response for err if err is not nil.
func orFailure(m peer.Message, err error) peer.Message {
	if err == nil {
		return m
	}
	all := statuses()
	at := slices.IndexFunc(all, func(e error) bool { return errors.Is(err, e) })
	if at < 0 {
		at = len(all) - 1
	}
	return peer.Message{}.Uint(uint64(at + 1)).Bytes([]byte(err.Error()))
}

// serverError is an error of a server.
type serverError struct {
	text string
	kind error
}

func (e *serverError) Error() string { return e.text }
func (e *serverError) Unwrap() error { return e.kind }

// decodeResponse returns a decoder for the fields of a response. An error of the call itself is an errTryAnother.
func decodeResponse(response []byte, err error) (*peer.Decoder, error) {
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errTryAnother, err)
	}
	d := &peer.Decoder{Rest: response}
	return d, decodeStatus(d)
}

func decodeStatus(d *peer.Decoder) error {
	status := d.Uint()
	if status == 0 {
		return nil
	}
	all := statuses()
	return &serverError{text: string(d.Bytes()), kind: all[min(status, uint64(len(all)))-1]}
}

func encodeValue(v kv.Value, err error) peer.Message {
	return orFailure(success().Uint(uint64(v.Revision)).Bytes(v.Data), err)
}

func decodeValue(d *peer.Decoder, err error) (kv.Value, error) {
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Value{}, kv.ErrNotFound
	} else if err != nil {
		return kv.Value{}, err
	}
	v := kv.Value{Revision: kv.Index(d.Uint()), Data: d.Bytes()}
	return v, d.Err
}

// eventLen returns about the size of an event in a message.
func eventLen(e kv.Event) int {
	size := 16
	for _, p := range e.Puts {
		size += len(p.Key) + len(p.Value) + 6
	}
	for _, key := range e.Deletes {
		size += len(key) + 2
	}
	return size
}

func appendEvent(m peer.Message, e kv.Event) peer.Message {
	m = m.Uint(uint64(e.Index), uint64(len(e.Puts)))
	for _, p := range e.Puts {
		m = m.Bytes(p.Key).Bytes(p.Value)
	}
	m = m.Uint(uint64(len(e.Deletes)))
	for _, key := range e.Deletes {
		m = m.Bytes(key)
	}
	return m
}

func decodeEvent(d *peer.Decoder) kv.Event {
	e := kv.Event{Index: kv.Index(d.Uint()), Puts: make([]kv.KV, d.Len())}
	for i := range e.Puts {
		e.Puts[i] = kv.KV{Key: d.Bytes(), Value: d.Bytes()}
	}
	e.Deletes = make([][]byte, d.Len())
	for i := range e.Deletes {
		e.Deletes[i] = d.Bytes()
	}
	return e
}

// scan requests a page of rows. The response has the key, revision and data of each row, and an empty key if the bounds
// are reached.
type scan struct {
	kv.ScanOptions
	from     []byte // the page has the keys from this one on, or those before it; if empty, it begins at a bound
	backward bool
	rows     uint64 // maximum number of rows
}

func (s scan) encode() peer.Message {
	return peer.Message{}.Uint(opScan).Bytes(s.Lower).Bytes(s.Upper).Bool(s.Upper != nil).Bytes(s.from).
		Bool(s.backward).Uint(s.rows)
}

func decodeScan(d *peer.Decoder) (s scan) {
	s.Lower, s.Upper = d.Bytes(), d.Bytes()
	if !d.Bool() {
		s.Upper = nil
	}
	s.from, s.backward, s.rows = d.Bytes(), d.Bool(), d.Uint()
	return s
}
