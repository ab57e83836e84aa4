package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ServerConfig configures a server.
type ServerConfig struct {
	Timeout time.Duration // if a read waits longer for a majority, its caller tries another server
	// Key prefixes in the control shard that restricted nodes (those without the master key) cannot write.
	Protected  []string
	Heartbeats string        // prefix of the rows of that shard which all nodes rewrite periodically; may be empty
	Router     *share.Router // for nodes that call Store.FollowShare; may be nil
	Guard      Guard         // may be nil
}

// Committer commits a valid batch to the control shard.
type Committer func(context.Context, *kv.Batch) (kv.Result, error)

// Serve lets other nodes use a replica. It returns a Committer that merges its batches into the group commits of
// restricted nodes.
func Serve(node *peer.Node, store *replicated.Store, cfg ServerConfig) Committer {
	sv := &server{ServerConfig: cfg, node: node, store: store, packer: packer{kept: map[eventID][]byte{}}}
	sv.views.byNode = map[string]map[uint64]*heldView{}
	commit := func(b *kv.Batch, reserve kv.Reserve) (kv.Result, error) {
		return store.Commit(kv.WithReserve(context.Background(), reserve), kv.Control, b)
	}
	sv.heartbeats = &joiner{commit: commit, delay: heartbeatDelay, maxLen: heartbeatsLen}
	sv.reports = &joiner{commit: commit, delay: commitDelay, maxLen: jointLen}
	// The largest request has a hash for each row of a share.
	node.HandleRestricted(method, peer.Rule{Name: "records", MaxRequest: 16 << 20, Rate: 2000, Parallel: 64}, sv.serve)
	return sv.reports.Commit
}

type server struct {
	ServerConfig
	node       *peer.Node
	store      *replicated.Store
	packer     packer
	heartbeats *joiner
	reports    *joiner // merges the non-heartbeat batches of restricted nodes
	views      heldViews
	silent     atomic.Pointer[silentNodes]
}

// silentNodes is a cached, space-separated list of unreachable node IDs, with its hash and the time it was computed.
type silentNodes struct {
	ids []byte
	sum uint64
	at  time.Time
}

const sameNews = "="

// appendNews appends the cluster status that is piggybacked on responses: the control shard's leader and the
// unreachable nodes. If known equals the hash of that node list, sameNews is sent in its place.
func (sv *server) appendNews(m peer.Message, known uint64) peer.Message {
	silent := sv.silent.Load()
	if silent == nil || time.Since(silent.at) > pollInterval { // cached, because Down scans every node
		ids := []byte(strings.Join(slices.Sorted(slices.Values(sv.node.Down())), " "))
		silent = &silentNodes{ids, xxh3.Hash(ids), time.Now()}
		sv.silent.Store(silent)
	}
	m = m.Bytes([]byte(sv.store.Leader(kv.Control)))
	if known == silent.sum {
		return m.Bytes([]byte(sameNews))
	}
	return m.Bytes(silent.ids)
}

// serve dispatches a request by opcode. It returns an error only if it has changed nothing.
func (sv *server) serve(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	d := &peer.Decoder{Rest: request}
	op, shard := d.Uint(), d.Uint()
	if d.Err != nil || shard >= uint64(sv.store.Shards()) {
		return orFailure(nil, errors.Join(kv.ErrNoShard, d.Err)), nil
	}
	s := kv.Shard(shard)
	switch op {
	case opCommit:
		ctx := kv.WithReserve(ctx, kv.Reserve(min(d.Uint(), uint64(kv.ReserveAll))))
		b := new(kv.Batch)
		replicated.DecodeBatch(d, b)
		if d.Err == nil {
			if err := sv.authorizeBatch(ctx, c, s, b); err != nil {
				return refusal(err), nil
			}
			return orFailure(sv.commit(ctx, c, s, b)), nil
		} else if errors.Is(d.Err, kv.ErrTooLarge) {
			return orFailure(nil, d.Err), nil
		}
	case opGet:
		response := sv.get(ctx, c, s, d)
		return response, d.Err
	case opIndex:
		err := sv.catchUp(ctx, s)
		return orFailure(success().Uint(uint64(sv.store.Index(s))), err), nil
	case opResume, opDelta, opSync, opSingle:
		if sv.Router != nil {
			return orFailure(sv.serveShare(ctx, c, op, d)), nil
		}
	case opOpen:
		return orFailure(sv.openView(ctx, c, s)), nil
	case opRead:
		return sv.readHeldView(c, d)
	case opView:
		return sv.view(ctx, c, s)
	case opEvents:
		after, wait := kv.Index(d.Uint()), time.Duration(d.Uint())*time.Millisecond
		if d.Err == nil {
			pack := d.Bool() // an older version does not request compression
			return orFailure(sv.events(ctx, c, s, after, min(wait, time.Minute), pack)), nil
		}
	}
	return nil, errors.Join(fmt.Errorf("unknown record operation %d", op), d.Err)
}

// markRetryable wraps errors that are specific to this server in errTryAnother, so that the client fails over.
func markRetryable(err error) error {
	for _, e := range []error{
		kv.ErrUnavailable, kv.ErrClosed, kv.ErrFailed, context.Canceled, context.DeadlineExceeded,
	} {
		if errors.Is(err, e) {
			return fmt.Errorf("%w: %w", errTryAnother, err)
		}
	}
	return err
}

func (sv *server) catchUp(ctx context.Context, s kv.Shard) error {
	ctx, cancel := context.WithTimeout(ctx, sv.Timeout)
	defer cancel()
	return markRetryable(sv.store.CatchUp(ctx, s))
}

func (sv *server) commit(ctx context.Context, c *peer.Conn, s kv.Shard, b *kv.Batch) (peer.Message, error) {
	if sv.store.Leader(s) == "" { // Commit would wait for a leader until the caller has given up
		return nil, markRetryable(kv.ErrUnavailable)
	}
	res, err := kv.Result{}, b.Validate()
	switch {
	case err != nil:
	case s == kv.Control && isHeartbeat(b, sv.Heartbeats):
		res, err = sv.heartbeats.Commit(ctx, b)
	case s == kv.Control && c.Restricted():
		res, err = sv.reports.Commit(ctx, b)
	default:
		res, err = sv.store.Commit(ctx, s, b)
	}
	if failed, ok := errors.AsType[*kv.ConditionError](err); ok {
		// Index 0 signals a failed condition, whose position follows.
		return success().Uint(0, uint64(failed.Cond)), nil
	}
	// ErrUnknownOutcome comes first in statuses, so it takes precedence over errTryAnother.
	return success().Uint(uint64(res.Index), 0), markRetryable(err)
}

// events returns the events after an index, and waits for the first one. If wait is 0, it only checks that the index
// can be watched.
func (sv *server) events(
	ctx context.Context, c *peer.Conn, s kv.Shard, after kv.Index, wait time.Duration, pack bool,
) (peer.Message, error) {
	if after > sv.store.Index(s) { // the caller has the index from another server
		if err := sv.catchUp(ctx, s); err != nil {
			return nil, err
		}
	}
	w, err := sv.store.Watch(ctx, s, after)
	if err != nil {
		return nil, markRetryable(err)
	}
	defer w.Close()
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var events []kv.Event
	size := 0
	// Wait for the first event, then take those already committed, up to a page.
	for wait > 0 && (size == 0 || after < sv.store.Index(s) && size < pageLen) {
		var e kv.Event
		if e, err = w.Next(waiting); err != nil {
			break
		}
		events, size, after = append(events, e), size+eventLen(e), e.Index
	}
	if size > 0 {
		err = nil
	} else if errors.Is(err, context.DeadlineExceeded) {
		err = sv.catchUp(ctx, s) // make sure that the silence is not due to a network partition
	} else {
		err = markRetryable(err)
	}
	if err == nil {
		events, err = sv.authorizedEvents(ctx, c, s, events)
	}
	m := sv.appendNews(success(), 0)
	if pack {
		// This is only an estimate of the compressed size, for the buffer.
		size /= 4
	}
	m = append(c.ResponseBuffer(len(m)+size), m...)
	for _, e := range events {
		if pack {
			m = sv.packer.append(m, s, e)
		} else {
			m = appendEvent(m, e)
		}
	}
	return m, err
}

// maxViewAge expires a view even if it is being read. A view keeps deleted rows on the server's disk.
const maxViewAge = time.Hour

// view serves the reads of a view until its caller closes the view or disconnects, at most for maxViewAge.
func (sv *server) view(ctx context.Context, c *peer.Conn, s kv.Shard) ([]byte, error) {
	opening, cancel := context.WithTimeout(ctx, sv.Timeout)
	v, err := sv.store.View(opening, s)
	cancel()
	if err != nil {
		return orFailure(nil, markRetryable(err)), nil
	}
	defer v.Close()
	// Expect sets a timeout on the connection, and the deferred call clears it.
	defer c.Expect(maxViewAge)()
	v = sv.authorizedView(ctx, c, s, v)
	for response := success().Uint(uint64(v.Index())); ; {
		if err := c.Send(response); err != nil {
			return nil, err
		}
		frame, err := c.Receive(nil)
		if err != nil || len(frame) == 0 {
			return nil, err
		}
		if response, err = readView(v, &peer.Decoder{Rest: frame}); err != nil {
			return nil, err
		}
	}
}

func readView(v kv.View, d *peer.Decoder) (response peer.Message, _ error) {
	switch op := d.Uint(); op {
	case opGet:
		response = encodeValue(v.Get(d.Bytes()))
	case opScan:
		response = orFailure(page(v, decodeScan(d)))
	default:
		return nil, fmt.Errorf("unknown view operation %d", op)
	}
	return response, d.Err
}

func page(v kv.View, s scan) (peer.Message, error) {
	it := v.Scan(s.ScanOptions)
	var ok bool
	move := it.Next
	switch {
	case s.backward && len(s.from) > 0:
		ok, move = it.SeekLT(s.from), it.Prev
	case s.backward:
		ok, move = it.Last(), it.Prev
	case len(s.from) > 0:
		ok = it.SeekGE(s.from)
	default:
		ok = it.First()
	}
	m := success()
	for rows := uint64(0); ok && rows < s.rows && len(m) < pageLen; rows, ok = rows+1, move() {
		m = m.Bytes(it.Key()).Uint(uint64(it.Revision())).Bytes(it.Value())
	}
	if !ok {
		// An empty key tells the client that the scan has reached its bound.
		m = m.Bytes(nil)
	}
	return m, it.Close()
}
