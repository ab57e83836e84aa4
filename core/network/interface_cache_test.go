package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// hookedViews calls a function after it has taken a snapshot.
type hookedViews struct {
	kv.Store
	taken func() error
}

func (s hookedViews) View(ctx context.Context, shard kv.Shard) (kv.View, error) {
	v, err := s.Store.View(ctx, shard)
	if err != nil {
		return nil, err
	}
	if err := s.taken(); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// openCaching opens a second Service on the store of full. That Service calls onLoad during each load.
func openCaching(t *testing.T, full *Service, limit int, onLoad func() error) *Service {
	c := config(full.store)
	c.CachedInterfaces, c.Replica = limit, hookedViews{full.store, onLoad}
	return openWith(t, c)
}

func launchFor(ctx context.Context, s *Service, account string) (nic *Interface, err error) {
	if err := s.Ensure(ctx, account); err != nil {
		return nil, err
	}
	at := &Attach{Instance: ids.New(ids.Instance), DeleteOnTermination: true}
	err = s.inTx(ctx, account, func(tx *Tx) (err error) {
		nic, err = tx.CreateInterface(InterfaceSpec{Attach: at})
		return err
	})
	return nic, err
}

func terminateHolder(ctx context.Context, s *Service, nic *Interface) error {
	return s.inTx(ctx, nic.Account, func(tx *Tx) error { return tx.ReleaseInstance(nic.Attachment.Instance) })
}

func encodeAll(nics ...*Interface) (rows []string) {
	for _, nic := range nics {
		rows = append(rows, string(schema.Encode(nic)))
	}
	return rows
}

func TestEachReadLoadsItsAccountAtMostOnce(t *testing.T) {
	full := open(t)
	nic := launch(t, full, InterfaceSpec{SecondaryN: 2})
	testutil.MustGet(launchFor(t.Context(), full, bob))(t)
	for name, read := range map[string]func(*Service) any{
		"by id":       func(s *Service) any { return encodeAll(s.Interface(nic.ID)) },
		"of account":  func(s *Service) any { return encodeAll(s.Interfaces(alice)...) },
		"of instance": func(s *Service) any { return encodeAll(s.AttachedTo(alice, nic.Attachment.Instance)...) },
		"in group":    func(s *Service) any { return s.InterfaceIDs(InGroup, nic.Groups[0]) },
		"in subnet":   func(s *Service) any { return s.InterfaceIDs(InSubnet, nic.Subnet) },
		"in VPC":      func(s *Service) any { return s.InterfaceIDs(InVPC, nic.VPC) },
		"holders":     func(s *Service) any { return s.Holders(nic.ID) },
		"free":        func(s *Service) any { return s.FreeAddresses(s.Subnet(nic.Subnet)) },
		"public":      func(s *Service) any { return s.VPCAt(nic.Addresses[0].Public) },
		"route":       func(s *Service) any { return s.TargetExists(nic.VPC, &Route{Interface: nic.ID}) },
		"desired":     func(s *Service) any { return s.Desired([]string{nic.ID}).VPCs[0].Groups[0].Members },
		"attachment": func(s *Service) any {
			return encodeAll(testutil.MustGet(s.InterfaceOfAttachment(alice, nic.Attachment.ID))(t))
		},
		"private": func(s *Service) any {
			_, found := s.Frontends.Locate(nic.VPC, nic.Addresses[1].Private)
			return encodeAll(found)
		},
	} {
		loads := 0
		s := openCaching(t, full, 100, func() error { loads++; return nil })
		for range 2 {
			if got, want := fmt.Sprint(read(s)), fmt.Sprint(read(full)); got != want {
				t.Errorf("%s: read %q, want %q", name, got, want)
			}
		}
		want := 1
		if name == "by id" || name == "holders" || name == "public" { // any tenant can name these
			want = 0
		}
		if n := len(s.mu.state.nics.byID); loads != want || n != want {
			t.Errorf("%s: %d loads and %d interfaces in memory, want %d of each", name, loads, n, want)
		}
	}
}

func TestCommitsDuringALoadAreKept(t *testing.T) {
	full, ctx := open(t), t.Context()
	deleted, changed := launch(t, full, InterfaceSpec{}), launch(t, full, InterfaceSpec{})
	launch(t, full, InterfaceSpec{})
	var s *Service
	s = openCaching(t, full, 100, func() error {
		launch(t, full, InterfaceSpec{})
		stop := func(tx *Tx) error { return tx.StopInstance(changed.Attachment.Instance) }
		return errors.Join(terminateHolder(ctx, full, deleted), full.inTx(ctx, alice, stop), s.CatchUp(ctx))
	})
	got := encodeAll(s.Interfaces(alice)...)
	if want := encodeAll(full.Interfaces(alice)...); len(got) != 3 || !slices.Equal(got, want) {
		t.Errorf("after the load, the interfaces are %q, want %q", got, want)
	}
}

func TestAFailedLoadIsNotAnEmptyAccount(t *testing.T) {
	full, failure := open(t), kv.ErrFailed
	nic := launch(t, full, InterfaceSpec{})
	s := openCaching(t, full, 100, func() error { return failure })
	if terminateHolder(t.Context(), s, nic) == nil || s.Ensure(t.Context(), alice) == nil {
		t.Error("a call succeeded although the interfaces were unreadable")
	}
	failure = nil
	testutil.Must(t, terminateHolder(t.Context(), s, nic))
	if audit(t, full); full.Interface(nic.ID) != nil {
		t.Error("the interface has outlasted its instance")
	}
}

func TestConcurrentAccountsShareASmallCache(t *testing.T) {
	const accounts, limit = 6, 10
	full, ctx := open(t), t.Context()
	s := openCaching(t, full, limit, func() error { return nil })
	account := func(n int) string { return fmt.Sprintf("%012d", n%accounts) }
	var clients sync.WaitGroup
	for n := range 2 * accounts {
		testutil.Must(t, s.Ensure(ctx, account(n)))
		clients.Go(func() {
			for round := range 6 {
				nic, err := launchFor(ctx, s, account(n))
				if err == nil && round%2 == 0 {
					err = terminateHolder(ctx, s, nic)
				}
				if err != nil {
					t.Errorf("round %d of client %d: %v", round, n, err)
				}
			}
		})
	}
	clients.Wait()
	audit(t, full)
	for n := range accounts {
		got, want := encodeAll(s.Interfaces(account(n))...), encodeAll(full.Interfaces(account(n))...)
		if len(got) != 6 || !slices.Equal(got, want) {
			t.Errorf("account %d has %q, want the 6 interfaces %q", n, got, want)
		}
	}
	testutil.Must(t, s.LoadInterfaces(alice))
	if n := len(s.mu.state.nics.byID); n > limit {
		t.Errorf("%d interfaces in memory, want at most %d", n, limit)
	}
}
