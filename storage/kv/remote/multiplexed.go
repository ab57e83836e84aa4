package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A server may have thousands of clients that each follow a kv.Share. Each client multiplexes its calls over one
// connection, except for calls larger than maxMultiplexedLen.
const (
	maxMultiplexedLen = 2 << 20
	// maxViews is how many views a server holds for one node, and viewTimeout how long it holds one that is not read.
	maxViews, viewTimeout = 256, 2 * time.Minute
)

func (st *Store) call(ctx context.Context, server string, request []byte) ([]byte, error) {
	if st.share.Load() == nil || len(request) > maxMultiplexedLen {
		return st.cfg.Node.Call(ctx, server, method, request)
	}
	return st.cfg.Node.CallMultiplexed(ctx, server, method, request)
}

// heldViews holds the views that clients have opened with opOpen, by node and view ID.
type heldViews struct {
	mu     sync.Mutex
	byNode map[string]map[uint64]*heldView
}

type heldView struct {
	reading sync.Mutex
	view    kv.View // nil once it is closed
	idle    *time.Timer
	close   func()
}

// openView serves opOpen. It registers a view under a random ID for later opRead calls. The view is closed after
// viewTimeout without a read, or after maxViewAge.
func (sv *server) openView(ctx context.Context, c *peer.Conn, s kv.Shard) (peer.Message, error) {
	opening, cancel := context.WithTimeout(ctx, sv.Timeout)
	defer cancel()
	v, err := sv.store.View(opening, s)
	if err != nil {
		return nil, markRetryable(err)
	}
	all, node, id, held := &sv.views, c.NodeID(), rand.Uint64(), &heldView{view: sv.authorizedView(ctx, c, s, v)}
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.byNode[node]) >= maxViews {
		return nil, errors.Join(fmt.Errorf("%w: the node has too many views", errTryAnother), v.Close())
	} else if all.byNode[node] == nil {
		all.byNode[node] = map[uint64]*heldView{}
	}
	life, end := context.WithTimeout(ctx, maxViewAge)
	var unbind func() bool
	held.close = sync.OnceFunc(func() {
		all.mu.Lock()
		delete(all.byNode[node], id)
		if len(all.byNode[node]) == 0 {
			delete(all.byNode, node)
		}
		all.mu.Unlock()
		held.reading.Lock()
		defer held.reading.Unlock()
		held.idle.Stop()
		unbind()
		end()
		held.view, _ = nil, v.Close() // each read has returned its own error
	})
	held.idle, unbind = time.AfterFunc(viewTimeout, held.close), context.AfterFunc(life, held.close)
	all.byNode[node][id] = held
	return success().Uint(uint64(v.Index()), id), nil
}

var errNoView = errors.New("the view has ended")

// readHeldView serves opRead. A request with nothing after the view ID closes the view.
func (sv *server) readHeldView(c *peer.Conn, d *peer.Decoder) (peer.Message, error) {
	sv.views.mu.Lock()
	held := sv.views.byNode[c.NodeID()][d.Uint()]
	sv.views.mu.Unlock()
	if held == nil {
		return nil, errNoView
	} else if len(d.Rest) == 0 {
		held.close()
		return nil, nil
	}
	held.reading.Lock()
	defer held.reading.Unlock()
	if held.view == nil {
		return nil, errNoView
	}
	held.idle.Reset(viewTimeout)
	return readView(held.view, d)
}
