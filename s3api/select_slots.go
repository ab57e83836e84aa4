package s3api

import (
	"context"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// selectTimeSlice is how long a query may run while others wait.
const selectTimeSlice = 50 * time.Millisecond

// selects limits the queries of SelectObjectContent: how many there are, because of their memory, and how many run at
// the same time. At least one CPU remains for other requests.
type selects struct {
	open      *throttle.Pool[string] // by account
	anonymous chan struct{}          // the anonymous queries among them
	running   chan struct{}
}

func newSelects(limit int) *selects {
	return &selects{
		open: throttle.NewPool[string](int64(limit)), anonymous: make(chan struct{}, max(limit/4, 1)),
		running: make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, 1)),
	}
}

// selectSlot is the slot of one query.
type selectSlot struct {
	all       *selects
	account   string    // empty for an anonymous query
	since     time.Time // start of the current time slice
	computing bool
	paused    bool // pause was called since the stream last checked the time
	once      sync.Once
}

// enter returns a slot for a query. If there is none, it returns an error. The caller must call release.
func (s *selects) enter(account string) (*selectSlot, error) {
	anonymous := account == throttle.Anonymous
	busy := &s3err.Error{
		Code: "Busy", Message: "The service is unavailable. Try again later.", Status: http.StatusServiceUnavailable,
	}
	if anonymous {
		select {
		case s.anonymous <- struct{}{}:
		default:
			return nil, busy
		}
	}
	if !s.open.Take(account, 1) {
		if anonymous {
			<-s.anonymous
		}
		return nil, busy
	}
	return &selectSlot{all: s, account: account}, nil
}

func (p *selectSlot) release() {
	p.once.Do(func() {
		p.all.open.Release(p.account, 1)
		if p.account == throttle.Anonymous {
			<-p.all.anonymous
		}
	})
}

// begin waits until the query may run.
func (p *selectSlot) begin(ctx context.Context) error {
	select {
	case p.all.running <- struct{}{}:
		p.since, p.computing = time.Now(), true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *selectSlot) end() {
	if p.computing {
		p.computing = false
		<-p.all.running
	}
}

// pause is called regularly while a query runs. It lets other queries run if this one has used up its time slice. It
// returns an error if ctx is done.
func (p *selectSlot) pause(ctx context.Context) error {
	p.paused = true
	if err := ctx.Err(); err != nil || !p.computing || time.Since(p.since) < selectTimeSlice {
		return err
	}
	p.end()
	return p.begin(ctx)
}
