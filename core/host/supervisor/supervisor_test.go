package supervisor_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/host/supervisor"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// part is a fake of both the agent and the hypervisor.
type part struct {
	supervisor.Agent
	down   error
	closed int
}

func (*part) Warnings() []string { return nil }
func (p *part) Down() error      { return p.down }
func (p *part) Close() error     { p.closed++; return nil }

func TestSupervisorWaitsForTheHypervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s supervisor.Supervisor
		var log bytes.Buffer
		p, up := new(part), time.Now().Add(time.Minute)
		s.Start(t.Context(), func(context.Context) (supervisor.Agent, supervisor.Hypervisor, error) {
			if time.Now().Before(up) {
				return nil, nil, errors.New("no socket")
			}
			return p, p, nil
		}, slog.New(slog.NewTextHandler(&log, nil)))

		synctest.Wait()
		if got := s.Warnings(); s.Starting() || !slices.Equal(got, []string{"instances: no socket"}) {
			t.Errorf("after a failed attempt Starting = %t and Warnings = %q; want false and the error", s.Starting(),
				got)
		}
		if _, err := s.Agent(); !errors.Is(err, hypervisor.ErrUnavailable) {
			t.Errorf("Agent without a hypervisor returned %v, want ErrUnavailable", err)
		}
		if _, err := s.Console(t.Context(), "i-1", 1); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("Console without a hypervisor returned %v, want the kind Unavailable", err)
		}

		time.Sleep(2 * time.Minute)
		if _, err := s.Agent(); err != nil || s.Problem() != "" || s.Warnings() != nil {
			t.Errorf("with a hypervisor Agent returned %v and Warnings %q, want neither", err, s.Warnings())
		}
		p.down = errors.New("hangs")
		if got := s.Warnings(); !slices.Equal(got, []string{"instances: hangs"}) {
			t.Errorf("Warnings with a hanging hypervisor = %q, want its error", got)
		}
		testutil.Must(t, s.Close())
		if p.closed != 2 {
			t.Errorf("Close closed %d parts, want the agent and the hypervisor", p.closed)
		}
		if n := strings.Count(log.String(), "no socket"); n != 1 {
			t.Errorf("the same failure was logged %d times, want once", n)
		}
	})
}

func TestHangingHypervisorDelaysReadinessOnlyForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s supervisor.Supervisor
		s.Start(t.Context(), func(ctx context.Context) (supervisor.Agent, supervisor.Hypervisor, error) {
			<-ctx.Done()
			return nil, nil, ctx.Err()
		}, slog.New(slog.DiscardHandler))
		if !s.Starting() {
			t.Error("Starting is false during the first attempt, want true")
		}
		time.Sleep(time.Minute)
		if s.Starting() || s.Problem() == "" {
			t.Errorf("after a minute Starting = %t and Problem = %q; want false and a reason", s.Starting(),
				s.Problem())
		}
		testutil.Must(t, s.Close())
	})
}

func TestServerWithoutHypervisorIsReadyAndWarnsOfNothing(t *testing.T) {
	var s supervisor.Supervisor
	if s.Starting() || s.Warnings() != nil || s.Problem() == "" {
		t.Errorf("Starting = %t, Warnings = %q, Problem = %q; want only a problem", s.Starting(), s.Warnings(),
			s.Problem())
	}
}
