package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// snapshot responds with a snapshot and keeps it until the client closes the connection, which also happens when the
// client dies. Meanwhile it sends "true" or "false" lines that say whether the server is busy.
func (h *handler) snapshot(w http.ResponseWriter, r *http.Request) {
	// The parameter "place" names the backup destination.
	s, release, err := h.TakeSnapshot(r.Context(), r.URL.Query().Get("place"))
	if errors.Is(err, recovery.ErrTooManySnapshots) {
		err = errs.Wrap("admin.snapshot", errs.Limit, err)
	} else if errors.Is(err, recovery.ErrIndexNotEmbedded) {
		err = errs.Wrap("admin.snapshot", errs.Conflict, err)
	}
	if err != nil {
		h.Logger.Error("snapshot failed", "err", err)
		writeError(w, statusOf(err), message(err))
		return
	}
	defer release()
	// The read timeout would end the connection.
	c := http.NewResponseController(w)
	err = c.SetReadDeadline(time.Time{})
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		err = json.NewEncoder(w).Encode(s)
	}
	if err == nil {
		err = c.Flush()
	}
	if err != nil {
		h.Logger.Warn("snapshot was not sent", "err", err)
		return
	}
	h.Logger.Info("snapshot is being read")
	for r.Context().Err() == nil {
		if _, err := fmt.Fprintln(w, s.Busy != nil && s.Busy()); err == nil {
			_ = c.Flush() // a failure ends the request's context
		}
		controller.Sleep(r.Context(), time.Second/2)
	}
	h.Logger.Info("snapshot is released")
}

// ErrSnapshotEnded means that the server has stopped and removed its snapshot.
var ErrSnapshotEnded = errors.New("the server stopped during the snapshot; run the command again")

// Snapshot takes a snapshot, which exists until release is called. If the server stops earlier, held is cancelled with
// the cause ErrSnapshotEnded.
func (c *Client) Snapshot(
	ctx context.Context, place string,
) (s recovery.Snapshot, held context.Context, release func(), err error) {
	held, cancel := context.WithCancelCause(ctx)
	defer func() {
		if err != nil {
			cancel(nil)
		}
	}()
	req, err := http.NewRequestWithContext(held, http.MethodPost, c.base+"snapshots?place="+url.QueryEscape(place), nil)
	if err != nil {
		return s, nil, nil, err
	}
	resp, err := c.send(req)
	if err != nil {
		return s, nil, nil, err
	}
	d := json.NewDecoder(resp.Body)
	if err := d.Decode(&s); err != nil {
		return s, nil, nil, errors.Join(fmt.Errorf("server response: %w", err), resp.Body.Close())
	}
	var busy atomic.Bool
	s.Busy = busy.Load
	var done sync.WaitGroup
	done.Go(func() {
		for now := false; d.Decode(&now) == nil; { // until the connection ends
			busy.Store(now)
		}
		cancel(ErrSnapshotEnded)
		_ = resp.Body.Close()
	})
	return s, held, func() { cancel(nil); done.Wait() }, nil
}
