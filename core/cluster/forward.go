package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// commandTimeout bounds a command that another node has forwarded.
const commandTimeout = time.Minute

// command is a command for the cluster, which a compute-only node passes to one that has the store.
type command struct {
	Change *Change `json:"change,omitempty"` // nil asks for the status
}

type commandResult struct {
	Status Status    `json:"cluster"`
	Plan   Plan      `json:"plan"`
	Kind   errs.Kind `json:"kind,omitempty"`
	Error  string    `json:"error,omitempty"`
}

func (s *Service) serveCommand(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	var c command
	if err := json.Unmarshal(request, &c); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var r commandResult
	var err error
	if c.Change == nil {
		r.Status, err = s.Status(ctx)
	} else if err = s.store.CatchUp(ctx); err == nil {
		r.Plan, err = s.ChangeNode(ctx, *c.Change)
	}
	if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		r.Kind, r.Error = e.Kind, e.Msg
	} else if err != nil {
		r.Kind, r.Error = errs.Unavailable, err.Error()
	}
	return json.Marshal(r)
}

// forward passes a command to the first node that accepts it. For the status, it prefers the first node that has a
// majority.
func (s *Service) forward(ctx context.Context, c command) (r commandResult, err error) {
	request, err := json.Marshal(c)
	if err != nil {
		return r, err
	}
	n := s.node.Peer()
	for _, m := range n.Roster().Storing() {
		if c.Change != nil && c.Change.Verb == "remove" && n.Roster().Find(c.Change.Node) == n.Roster().Find(m.ID) {
			continue // a node does not remove itself
		}
		text, err := n.Call(ctx, m.ID, methodCommand, request)
		if _, refused := errors.AsType[peer.RemoteError](err); err != nil &&
			(refused || c.Change == nil || errors.Is(err, peer.ErrUnreachable)) {
			continue
		}
		if r = (commandResult{}); err != nil || json.Unmarshal(text, &r) != nil {
			return r, errs.New(errs.Unavailable, "",
				"node %s has not responded; see aureole cluster status for whether the change was made", m.Name)
		}
		if r.Error != "" {
			return r, errs.New(r.Kind, "", "%s", r.Error)
		}
		if r.Status.Problem == "" {
			return r, nil
		}
	}
	if r.Status.Problem != "" {
		return r, nil
	}
	return r, errs.New(errs.Unavailable, "",
		"this node is compute-only, and no node that can carry out the command responds to it")
}
