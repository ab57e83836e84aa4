package instance_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/instance"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// departures is a host whose instances were all started and have to move first. The first letter of an id is the
// account. No move ends.
type departures struct {
	instance.Hosting
	instance.Volumes
	mu    sync.Mutex
	begun map[string]int // by account
}

func (*departures) InstanceAccount(_ context.Context, _, id string) (string, error) {
	return id[:1], nil
}

func (*departures) Assigned(_ context.Context, host, id string) (*records.Instance, error) {
	return &records.Instance{ID: id, Account: id[:1], Host: host, MoveTo: "other", State: records.Pending}, nil
}

func (d *departures) InstanceOn(ctx context.Context, host, id string) (*records.Instance, error) {
	return d.Assigned(ctx, host, id)
}

func (*departures) Lock(context.Context, ...string) (func(), error)              { return func() {}, nil }
func (*departures) LockGuest(context.Context, string) (func(), error)            { return func() {}, nil }
func (*departures) SendFinal(context.Context, []*records.Volume, []string) error { return nil }
func (*departures) RetryMove(ctx context.Context, _ *records.Instance) error     { return ctx.Err() }

func (d *departures) FinishMove(ctx context.Context, i *records.Instance) error {
	d.mu.Lock()
	d.begun[i.Account]++
	d.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

type noVMs struct{ hypervisor.Driver }

func (noVMs) Get(context.Context, string) (hypervisor.VM, error) {
	return hypervisor.VM{}, hypervisor.ErrNotFound
}

func TestMigrationsAreLimitedAndLeaveASlotForAnotherAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &departures{begun: map[string]int{}}
		c := instance.New(instance.Config{Host: "own", Hosting: d, Volumes: d, Hypervisor: noVMs{},
			Files: instance.NoFiles{}, Workers: 2, Logger: slog.New(slog.DiscardHandler)})
		go c.Run(t.Context())
		for _, account := range []string{"a", "b"} {
			for k := range 20 {
				c.Enqueue(instance.ID(fmt.Sprint(account, k)), false)
			}
			synctest.Wait()
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if want := map[string]int{"a": diskfile.MaxTransfers, "b": 1}; !maps.Equal(d.begun, want) {
			t.Errorf("after 20 starts by each account, the migrations under way are %v, want %v", d.begun, want)
		}
	})
}
