package instanceconnect

import (
	"context"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/awshttp/websocket"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// The IAM actions for sessions. At AWS, the second is the only permission needed to open a serial console.
const (
	openTunnel  = "ec2-instance-connect:OpenTunnel"
	openConsole = "ec2-instance-connect:SendSerialConsoleSSHPublicKey"
)

const (
	defaultSeconds = 3600
	sshPort        = 22
	rdpPort        = 3389
)

//lint:file-ignore ST1003 The audit takes the names of parameters from the fields, and AWS writes instanceId.

// In both inputs, Expires bounds the life of a presigned URL: proxies write URLs to their logs.

type tunnelInput struct {
	InstanceId        string `json:"-" in:"query=instanceId" check:"required,max=32"`
	RemotePort        *int   `json:"-" in:"query=remotePort"`
	MaxTunnelDuration *int   `json:"-" in:"query=maxTunnelDuration" check:"min=1"`
	Expires           int    `json:"-" in:"query=X-Amz-Expires" check:"max=300"`
}

type consoleInput struct {
	InstanceId string `json:"-" in:"query=instanceId" check:"required,max=32"`
	Expires    int    `json:"-" in:"query=X-Amz-Expires" check:"max=300"`
}

func (s *service) findTunnel(ctx context.Context, r *awsjson.Request, in *tunnelInput) (opening, error) {
	port, seconds := opt.Or(in.RemotePort, sshPort), opt.Or(in.MaxTunnelDuration, defaultSeconds)
	duration := time.Duration(seconds) * time.Second
	switch {
	case port != sshPort && port != rdpPort:
		return opening{},
			errs.New(errs.Invalid, invalidArgs, "remotePort must be %d or %d. Use SSH port forwarding for other ports.",
				sshPort, rdpPort)
	case duration > connect.MaxDuration:
		return opening{}, errs.New(errs.Invalid, invalidArgs, "maxTunnelDuration must be at most %.0f seconds.",
			connect.MaxDuration.Seconds())
	}
	return s.findOpening(ctx, r, uint16(port), duration, permission{openTunnel, in.InstanceId, ec2policy.Keys{
		"ec2-instance-connect:remoteport":        {strconv.Itoa(port)},
		"ec2-instance-connect:maxtunnelduration": {strconv.Itoa(seconds)},
	}})
}

func (s *service) findConsole(
	ctx context.Context, r *awsjson.Request, in *consoleInput,
) (opening, error) {
	p := permission{action: openConsole, instance: in.InstanceId}
	return s.findOpening(ctx, r, connect.SerialConsole, defaultSeconds*time.Second, p)
}

// opening is a request for a session.
type opening struct {
	call
	service  *service
	port     uint16
	duration time.Duration
}

func (s *service) findOpening(
	ctx context.Context, r *awsjson.Request, port uint16, duration time.Duration, p permission,
) (opening, error) {
	c, err := s.find(ctx, r, p)
	return opening{c, s, port, duration}, err
}

func open[In any](ctx context.Context, o opening, _ In) (awsjson.Session, error) {
	s, r := o.service, o.Request
	guest, err := connect.GuestOf(o.instance)
	if err != nil {
		return nil, err
	}
	caller, err := s.cfg.IAM.TrackPrincipal(ctx, r.Who)
	if err != nil {
		return nil, err
	}
	socket, err := r.WebSocket()
	if err != nil {
		return nil, err
	}
	session, err := s.guests.Open(ctx, connect.Request{
		Guest: guest, Port: o.port, Duration: o.duration, Authorize: s.authorizeAgain(caller, r.Conditions(),
			o.permission),
	})
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) any {
		socket.Start(r.ID)
		return session.Relay(ctx, client{socket})
	}, nil
}

// authorizeAgain returns a function that reauthorizes an open session against the current credentials, policies and
// tags.
func (s *service) authorizeAgain(caller *iam.Live, facts iam.RequestKeys, p permission) func(context.Context) error {
	return func(ctx context.Context) error {
		now, err := caller.Principal(ctx)
		if err != nil {
			return err
		}
		q, err := s.policyRequest(ctx, now.AccountID, p)
		if err != nil {
			return err
		}
		q.Principal = now
		q.Principal.ContextKeys = facts
		return s.cfg.IAM.Authorize(ctx, q)
	}
}

// client implements connect.Client.
type client struct{ *websocket.Conn }

func (c client) End(why connect.Reason) {
	c.Close(why == connect.ClientClosed || why == connect.GuestClosed, string(why))
}
