package connect

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// cloud has one instance, and keeps the guest's end of the last connection.
type cloud struct {
	Hosts
	guest net.Conn

	sync.Mutex
	instance          records.Instance
	readErr, decision error
}

func (c *cloud) Instance(context.Context, string, string) (*records.Instance, error) {
	c.Lock()
	defer c.Unlock()
	return new(c.instance), c.readErr
}

func (c *cloud) authorize(context.Context) error {
	c.Lock()
	defer c.Unlock()
	return c.decision
}

func (c *cloud) Connect(context.Context, Guest, uint16) (near io.ReadWriteCloser, _ error) {
	near, c.guest = net.Pipe()
	return near, nil
}

type pipeClient struct{ net.Conn }

func (c pipeClient) End(Reason) { c.Close() }

func TestSessionEndsInTimeAndSaysWhy(t *testing.T) {
	const duration = 2 * time.Hour
	unavailable := errs.New(errs.Unavailable, "", "no majority")
	for name, tc := range map[string]struct {
		change func(*cloud)
		want   Reason
		after  time.Duration
	}{
		"stop":     {func(c *cloud) { c.instance.State = records.Stopping }, Stopped, 0},
		"new run":  {func(c *cloud) { c.instance.Boot++ }, Stopped, 0},
		"move":     {func(c *cloud) { c.instance.Host = "other" }, Moved, 0},
		"denial":   {func(c *cloud) { c.decision = errs.New(errs.Denied, "", "no") }, Withdrawn, 0},
		"close":    {func(c *cloud) { c.guest.Close() }, GuestClosed, 0},
		"silence":  {func(*cloud) {}, Idle, IdleTimeout},
		"no store": {func(c *cloud) { c.readErr, c.decision = unavailable, unavailable }, Idle, IdleTimeout},
		"traffic": {func(c *cloud) {
			go func() {
				for _, err := c.guest.Write([]byte("x")); err == nil; _, err = c.guest.Write([]byte("x")) {
					time.Sleep(time.Minute)
				}
			}()
		}, Expired, duration},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &cloud{instance: records.Instance{ID: "i", Account: "a", Host: "h", State: records.Running}}
			session := testutil.MustGet(NewService(c, c).Open(t.Context(), Request{
				Guest: testutil.MustGet(GuestOf(&c.instance))(t), Port: 22, Duration: duration, Authorize: c.authorize,
			}))(t)
			client, user := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, user) }()
			tc.change(c)
			began := time.Now()
			got, took := session.Relay(t.Context(), pipeClient{client}).Reason, time.Since(began)
			if got != tc.want || took < tc.after || took > tc.after+checkEvery {
				t.Errorf("%s: the session ended after %v with %q, want %v and %q", name, took, got, tc.after, tc.want)
			}
			time.Sleep(time.Minute) // the guest of "traffic" ends
		})
	}
}

func TestSessionsOfAnInstanceAndOfAnAccountAreLimited(t *testing.T) {
	c := new(cloud)
	s := NewService(c, c)
	open := func(account string, instance int) (*Session, error) {
		g := Guest{Account: account, Instance: fmt.Sprint("i-", account, instance)}
		return s.Open(t.Context(), Request{Guest: g, Port: 22, Authorize: c.authorize})
	}
	wantRefusal := func(what string, instance int) {
		t.Helper()
		if _, err := open("a", instance); errs.ReasonOf(err) != TooManySessions {
			t.Fatalf("one session more than %s may have: got %v, want %s", what, err, TooManySessions)
		}
	}
	var last *Session
	for n := range MaxPerAccount {
		if n == MaxPerInstance {
			wantRefusal("an instance", 0)
		}
		last = testutil.MustGet(open("a", n/MaxPerInstance))(t)
	}
	wantRefusal("an account", 99)
	testutil.MustGet(open("b", 0))(t)
	client, _ := net.Pipe()
	last.Relay(t.Context(), pipeClient{client}) // its duration is 0
	testutil.MustGet(open("a", 99))(t)
}
