package connect

import (
	"cmp"
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// checkEvery is the interval at which a session looks at its instance, its permission and its idle time.
const checkEvery = 3 * time.Second

// Reason explains why a session has ended, in words for the user.
type Reason string

// The reasons why a session ends.
const (
	ClientClosed  Reason = "the client has closed the connection"
	GuestClosed   Reason = "the guest has closed the connection"
	ConsoleClosed Reason = "the guest is off or has moved, or another session has taken the console"
	Stopped       Reason = "the instance has stopped"
	Moved         Reason = "the instance has moved to another host"
	Withdrawn     Reason = "the permission has been revoked"
	Idle          Reason = "the session was idle for too long"
	Expired       Reason = "the session has reached its maximum duration"
	Shutdown      Reason = "the server is stopping"
)

// Request describes a session.
type Request struct {
	Guest    Guest
	Port     uint16 // or SerialConsole
	Duration time.Duration
	// Authorize is called repeatedly during the session. An error of kind Denied ends the session.
	Authorize func(context.Context) error
}

// Client is the user's end of a session.
type Client interface {
	io.ReadWriter
	// End tells the client why the session has ended, and interrupts Read and Write.
	End(Reason)
}

// Summary describes a session that has ended.
type Summary struct {
	Reason                       Reason
	BytesToGuest, BytesFromGuest int64
}

// Session is an open connection to a guest.
type Session struct {
	service *Service
	request Request
	guest   io.ReadWriteCloser

	toGuest, fromGuest atomic.Int64
}

// Open connects to a guest. ctx must last as long as the session. The caller must call Relay.
func (s *Service) Open(ctx context.Context, r Request) (*Session, error) {
	guest, err := s.sessions.Open(r.Guest, func() (io.ReadWriteCloser, error) {
		return s.hosts.Connect(ctx, r.Guest, r.Port)
	})
	if err != nil {
		return nil, err
	}
	return &Session{service: s, request: r, guest: guest}, nil
}

// Relay carries bytes in both directions until the session ends, or until ctx is done.
func (s *Session) Relay(ctx context.Context, client Client) Summary {
	ended := make(chan Reason, 2)
	var copying sync.WaitGroup
	copying.Go(func() {
		// If the guest stops reading, the other direction still delivers what the guest has sent, and ends the session.
		if transfer(s.guest, client, &s.toGuest) {
			_, _ = io.Copy(io.Discard, client)
		}
		ended <- ClientClosed
	})
	copying.Go(func() {
		switch {
		case transfer(client, s.guest, &s.fromGuest):
			ended <- ClientClosed
		case s.request.Port == SerialConsole:
			ended <- ConsoleClosed
		default:
			ended <- GuestClosed
		}
	})
	reason := s.watch(ctx, ended)
	client.End(reason) // first, so that a client that is slow to end still counts toward the limits
	_ = s.guest.Close()
	copying.Wait()
	return Summary{reason, s.toGuest.Load(), s.fromGuest.Load()}
}

// transfer copies bytes and counts them, until one side fails. It reports whether that side was the writer.
func transfer(to io.Writer, from io.Reader, count *atomic.Int64) (writeFailed bool) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return true
			}
			count.Add(int64(n))
		}
		if err != nil {
			return false
		}
	}
}

// watch returns when the session must end.
func (s *Session) watch(ctx context.Context, ended <-chan Reason) Reason {
	tick, expired := time.Tick(checkEvery), time.After(s.request.Duration)
	bytes, active := int64(0), time.Now()
	for {
		select {
		case <-ctx.Done():
			return Shutdown
		case <-expired:
			return Expired
		case reason := <-ended:
			if reason == ClientClosed {
				return reason
			}
			return cmp.Or(s.check(ctx), reason) // prefer a more specific reason, such as a stopped instance
		case now := <-tick:
			if n := s.toGuest.Load() + s.fromGuest.Load(); n != bytes {
				bytes, active = n, now
			} else if now.Sub(active) >= IdleTimeout {
				return Idle
			}
			if reason := s.check(ctx); reason != "" {
				return reason
			}
		}
	}
}

// check returns a reason to end the session if the instance has stopped or moved, or permission was revoked. Otherwise
// it returns "". A session survives metadata store failures, because that is when an operator needs it.
func (s *Session) check(ctx context.Context) Reason {
	ctx, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	g := s.request.Guest
	i, err := s.service.Instance(ctx, g.Account, g.Instance)
	if err == nil {
		switch now, err := GuestOf(i); {
		case err != nil || now.Boot != g.Boot:
			return Stopped
		case now.Host != g.Host:
			return Moved
		}
	} else if errs.KindOf(err) == errs.NotFound {
		return Stopped
	}
	if err := s.request.Authorize(ctx); err != nil && errs.KindOf(err) == errs.Denied {
		return Withdrawn
	}
	return ""
}
