package region

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A region cannot see that its disk was rolled back or cloned, but its peer remembers. Each region commits a growing
// serial number and then deposits it with the peer. If the peer returns a higher number than the region knows, the
// region is a copy. After a start, a node makes and serves no other call until it has checked that.
//
// An incarnation.Witness would not do. The peer may be restored itself, and then returns an arbitrarily old token. And
// it may be hostile, so the numbers are signed: otherwise it could pause this region's backups at will.

const witnessInterval = 10 * time.Second

// deposit is a serial number with the signature of the region that has issued it.
type deposit struct {
	Serial    int64
	Signature []byte
}

func (d *deposit) message() []byte { return fmt.Appendf(nil, "aureole region witness %d", d.Serial) }

// witnessRecord is the only row of its table. State ignores it, because it changes all the time.
type witnessRecord struct {
	Issued int64   // this region's last serial number
	Held   deposit // the peer's
}

// witnessCall stores a deposit, unless that is empty, and returns the stored one.
var witnessCall = Endpoint[deposit, deposit]{Name: "witness", control: true}

// nextSerial returns a number above last. It follows the clock, so that two histories do not issue the same numbers.
func (s *Service) nextSerial(last int64) int64 {
	return max(last+1, kv.TimeOf(s.cfg.State.store).Steady.UnixNano())
}

// changeWitness returns the row, and stores it if change returns true. It also works on a full disk.
func (s *Service) changeWitness(ctx context.Context, change func(*witnessRecord) bool) (w *witnessRecord, _ error) {
	ctx = kv.WithReserve(ctx, kv.ReserveAll)
	err := controlstore.UpdateView(ctx, s.cfg.State.store, "region.Witness", func(v kv.View, b *kv.Batch) (err error) {
		tx := table.Tx{View: v, Batch: b}
		w, err = witnesses.Load(tx, "")
		if w = cmp.Or(w, new(witnessRecord)); err != nil || !change(w) {
			return err
		}
		return witnesses.Put(tx, "", w)
	})
	return w, err
}

func (s *Service) serveWitness(
	ctx context.Context, _ string, in *deposit, _ io.Reader,
) (*deposit, io.ReadCloser, error) {
	if err := s.deposits.Wait(ctx); err != nil {
		return nil, nil, unavailable(err)
	}
	w, err := s.changeWitness(ctx, func(w *witnessRecord) bool {
		if len(in.Signature) != ed25519.SignatureSize {
			return false
		}
		w.Held = *in
		return true
	})
	if err != nil {
		return nil, nil, err
	}
	return &w.Held, nil, nil
}

// checkOriginal returns nil if this region may make or serve a call.
func (s *Service) checkOriginal(ctx context.Context, call string) error {
	if err := incarnation.Paused(s.cfg.State.store); err != nil {
		s.witnessed.Store(nil)
		return unavailable(err)
	}
	if call == pairCall.Name || call == witnessCall.Name || s.witnessed.Load() != nil && s.currentState().Run != "" {
		return nil
	}
	return s.renewDeposit(ctx)
}

// renewDeposit makes this region an unconfirmed copy if the peer knows a later state of it. Concurrent callers share
// one attempt.
func (s *Service) renewDeposit(ctx context.Context) error {
	s.mu.Lock()
	attempt, running := s.renewing, s.renewing != nil
	if !running {
		attempt = &renewal{done: make(chan struct{})}
		s.renewing = attempt
	}
	s.mu.Unlock()
	if running {
		select {
		case <-attempt.done:
			return attempt.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	// Callers must not mistake the error for a response to their own call.
	if attempt.err = s.exchangeDeposit(ctx); attempt.err != nil && errs.KindOf(attempt.err) != errs.Unavailable {
		attempt.err = unavailable(attempt.err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewing = nil
	close(attempt.done)
	return attempt.err
}

type renewal struct {
	done chan struct{}
	err  error
}

func (s *Service) exchangeDeposit(ctx context.Context) error {
	store, now := s.cfg.State.store, s.currentState()
	held, err := witnessCall.Call(ctx, s, "", new(deposit), nil)
	if err != nil {
		return err
	}
	key, err := s.link.privateKey(&now.pairRecord)
	if err != nil {
		return err
	}
	if !ed25519.Verify(key.Public().(ed25519.PublicKey), held.message(), held.Signature) {
		held.Serial = 0 // from an earlier pairing, or forged
	}
	own, err := s.changeWitness(ctx, func(*witnessRecord) bool { return false })
	if err != nil {
		return err
	}
	// Confirming a copy accepts everything that other copies did before.
	confirmed, err := incarnation.ConfirmedAt(ctx, store)
	if err != nil {
		return err
	}
	if held.Serial > max(own.Issued, confirmed) {
		s.witnessed.Store(nil)
		if err := incarnation.MarkSuperseded(ctx, store, "the paired region knows a later state of it"); err != nil {
			return err
		}
	}
	own, err = s.changeWitness(ctx, func(w *witnessRecord) bool {
		w.Issued = s.nextSerial(max(w.Issued, held.Serial))
		return true
	})
	if err := cmp.Or(err, incarnation.Check(ctx, store)); err != nil {
		return err
	}
	next := &deposit{Serial: own.Issued}
	next.Signature = ed25519.Sign(key, next.message())
	if _, err := witnessCall.Call(ctx, s, "", next, nil); err != nil {
		return err
	}
	if s.witnessed.Load() == nil || now.Run == "" || now.Confirmed != confirmed {
		err := s.update(kv.WithReserve(ctx, kv.ReserveAll), func(_ table.Tx, p *pairRecord) error {
			p.Run, p.Confirmed = rand.Text(), confirmed
			return nil
		})
		if err != nil {
			return err
		}
	}
	s.witnessed.Store(new(time.Now()))
	return nil
}

// History tells services when this region may have lost what it has acknowledged to the peer. run changes before a node
// serves its first call after a start. id changes with a new pairing, and after a copy was confirmed.
func (s *Service) History() (id, run string, restored bool) {
	now := s.currentState()
	if now.Peer == nil {
		return "", "", false
	}
	return fmt.Sprintf("%.8x %d", now.Peer.Key, now.Confirmed), now.Run, now.Confirmed != 0
}

// SharedAccounts returns the accounts that are shared, or were shared until the pair was cut, sorted.
func (s *Service) SharedAccounts() []string {
	return slices.Sorted(maps.Keys(s.currentState().accounts))
}
