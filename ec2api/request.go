package ec2api

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// Call is an authenticated request to an action.
type Call struct {
	queryserver.Request
	common model.Common
	srv    *Server
	nets   *network.Account // the caller's network resources

	verbose  bool  // the request had Eucalyptus's word "verbose" among its ids
	readErr  error // error from reading a resource's condition keys during authorization
	fromPeer *bool // whether the call copies from the paired region; nil until Server.copiesFromPeer decides
	peerErr  error // error from reading another account's record for the response
}

// Token returns the client token of the call. It is the zero token if the request has none.
func (c *Call) Token() idempotency.Token {
	t := idempotency.Token{Account: c.Account(), Action: c.Action, Token: opt.Value(c.common.ClientToken), Time: c.Time}
	if t.IsSet() {
		t.Hash = c.Hash()
	}
	return t
}

// params returns the parameters of the call by their dotted names.
func (c *Call) params() launch.Parameters { return c.Input().Params() }

const defaultVersion = "2016-11-15"

// run performs the action of an authenticated request.
func (s *Server) run(ctx context.Context, r *queryserver.Request) (result, error) {
	row := s.actions[r.Action]
	if row.run == nil {
		return nil, queryerr.Unsupported("%s",
			cmp.Or(row.refusal, "The action "+row.name+" is not supported by this server."))
	}
	c := &Call{Request: *r, srv: s}
	account := c.Account()
	// Limit the number of concurrent mutating calls.
	if !strings.HasPrefix(r.Action, "Describe") && !strings.HasPrefix(r.Action, "Get") {
		if !s.changes.Take(account, 1) {
			return nil, queryerr.New(queryerr.RequestLimitExceeded, "Request limit exceeded.")
		}
		defer s.changes.Release(account, 1)
	}
	var err error
	if c.nets, err = s.network.Account(c.Account()); err != nil {
		return nil, err
	}
	r.Finally = c.nets.Release // release after encoding, which reads the instances' network interfaces
	if err := s.translate(ctx, c); err != nil {
		return nil, err
	}
	return row.run(ctx, s, c)
}
