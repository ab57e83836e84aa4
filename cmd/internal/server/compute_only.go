package server

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/datadir"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// computeOnlyRounds is how many rounds of the coordinator pass until it asks the compute-only members for their reports.
const computeOnlyRounds = 5

const commandTimeout = time.Minute

// setRole finds out whether this server is compute-only. That is decided when it joins.
func (s *Server) setRole(m *datadir.Membership) error {
	s.member.computeOnly = m == nil && s.cfg.ComputeOnly || m != nil && m.ComputeOnly
	switch {
	case s.cfg.ComputeOnly && !s.member.computeOnly:
		return errors.New("compute-only: this member has a replica of the store; drain and remove it, then join with an empty folder")
	case s.cfg.ComputeOnly && m == nil && s.cfg.Join == "":
		return errors.New("compute-only: it is for a machine that joins a cluster with an empty folder; give --join too")
	case s.member.computeOnly && len(s.cfg.Data) > 1:
		return errors.New("compute-only: such a member has no devices, so it takes one --data folder")
	}
	return nil
}

// deviceFolders returns the data folders that are to be devices.
func (s *Server) deviceFolders() []string {
	if s.member.computeOnly {
		return nil
	}
	return s.cfg.Data
}

// needStore refuses what a compute-only member cannot do.
func (s *Server) needStore(what string) error {
	if s.member.computeOnly {
		return errs.New(errs.Conflict, "", "a compute-only member cannot %s; run the command on a member that has the store", what)
	}
	return nil
}

// command is a command for the cluster, which a compute-only member passes to one that has the store.
type command struct {
	Change *adminapi.MemberChange `json:"change,omitempty"` // nil asks for the status
}

type commandResult struct {
	Cluster adminapi.Cluster    `json:"cluster"`
	Plan    adminapi.MemberPlan `json:"plan"`
	Kind    errs.Kind           `json:"kind,omitempty"`
	Error   string              `json:"error,omitempty"`
}

func (s *Server) serveCommand(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	var c command
	if err := json.Unmarshal(request, &c); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var r commandResult
	var err error
	if c.Change == nil {
		r.Cluster, err = (*backend)(s).Cluster(ctx)
	} else if err = s.store.CatchUp(ctx); err == nil {
		r.Plan, err = (*backend)(s).ChangeMember(ctx, *c.Change)
	}
	if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		r.Kind, r.Error = e.Kind, e.Msg
	} else if err != nil {
		r.Kind, r.Error = errs.Unavailable, err.Error()
	}
	return json.Marshal(r)
}

// forward passes a command to the first member that takes it. For the status that is the first one with a majority, if any has.
func (s *Server) forward(ctx context.Context, c command) (r commandResult, err error) {
	request, err := json.Marshal(c)
	if err != nil {
		return r, err
	}
	n := s.member.node.Load()
	for _, m := range n.Roster().Storing() {
		if c.Change != nil && c.Change.Verb == "remove" && n.Roster().Find(c.Change.Member) == n.Roster().Find(m.ID) {
			continue // a member does not remove itself
		}
		text, err := n.Call(ctx, m.ID, peer.Command, request)
		if _, refused := errors.AsType[peer.RemoteError](err); err != nil && (refused || c.Change == nil || errors.Is(err, peer.ErrUnreachable)) {
			continue
		}
		if r = (commandResult{}); err != nil || json.Unmarshal(text, &r) != nil {
			return r, errs.New(errs.Unavailable, "", "member %s has not answered; see aureole cluster status for whether the change was made", m.Name)
		}
		if r.Error != "" {
			return r, errs.New(r.Kind, "", "%s", r.Error)
		}
		if r.Cluster.Problem == "" {
			return r, nil
		}
	}
	if r.Cluster.Problem != "" {
		return r, nil
	}
	return r, errs.New(errs.Unavailable, "", "this member is compute-only, and no member that can carry out the command answers it")
}
