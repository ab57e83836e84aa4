package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// serve runs f for a call of another host. The call is broken off when the agent closes or f calls cancel.
func (a *Agent) serve(c *peer.Conn, f func(ctx context.Context, cancel func()) error) ([]byte, error) {
	a.copies.serving.RLock()
	defer a.copies.serving.RUnlock()
	if err := a.life.Err(); err != nil {
		return nil, err
	}
	if !a.cfg.Disks {
		return nil, errors.New("agent: this host has no disks")
	}
	ctx, cancel := context.WithCancel(a.life)
	defer cancel()
	defer context.AfterFunc(ctx, func() { c.Expect(0) })()
	return nil, f(ctx, cancel)
}

// ServeCopy is the handler of peer.Copy. It keeps the copy of a volume for the volume's host.
func (a *Agent) ServeCopy(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	d := peer.Decoder{Rest: request}
	account, id, turn := string(d.Bytes()), string(d.Bytes()), d.Uint()
	if d.Err != nil || !isVolume(id) {
		return nil, peer.ErrMalformed
	}
	return a.serve(c, func(ctx context.Context, cancel func()) error {
		var fetch sync.WaitGroup
		defer fetch.Wait()
		if _, err := a.expectedCopy(ctx, c.Member(), account, id, turn); err != nil { // so that a late call ends no other
			return err
		}
		release, err := a.copies.role.acquire(ctx, cancel, id)
		if err != nil {
			return err
		}
		defer release()
		v, err := a.expectedCopy(ctx, c.Member(), account, id, turn)
		if err != nil {
			return err
		}
		if a.closeMirror(id); v.Mirrored {
			fetch.Go(func() { a.standBy(ctx, v) })
		}
		return a.replicaFiles(id).Serve(c)
	})
}

// expectedCopy returns a volume if the store says that a host is to send it here.
func (a *Agent) expectedCopy(ctx context.Context, from, account, id string, turn uint64) (*compute.Volume, error) {
	v, err := a.cfg.Compute.Volume(ctx, account, id)
	if err == nil && (v.Host != from || v.Second != a.cfg.Host || uint64(v.Turn) != turn) {
		err = fmt.Errorf("agent: no copy of %s is expected from %s", id, from)
	}
	return v, err
}

// standBy fetches the image below a mirror, so that a recovery need not wait for it. A mirror needs no key.
func (a *Agent) standBy(ctx context.Context, v *compute.Volume) {
	err := a.forgetKeys(ctx, v.Account, v.ID)
	if _, fetched := a.backingOf(ctx, v); errors.Join(err, fetched) != nil && ctx.Err() == nil {
		a.log.Warn("a mirror is not prepared for a recovery", "volume", v.ID, "err", errors.Join(err, fetched))
	}
}

// leftVolumes is the key of removeLeft in the queue.
const leftVolumes = "/volumes that have left"

// removeLeft removes the files of the volumes and copies that have left this host.
func (a *Agent) removeLeft(ctx context.Context) error {
	all, failed := a.cfg.Compute.VolumesLeft(ctx, a.cfg.Host)
	for id, token := range all {
		err := a.removeUnless(ctx, id, func() (bool, error) {
			now, err := a.cfg.Compute.VolumesLeft(ctx, a.cfg.Host)
			return now[id] != token, err
		})
		if err == nil {
			err = a.cfg.Compute.LeftRemoved(ctx, a.cfg.Host, id, token)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// removeUnless removes the files and the key of a volume, unless it is needed here. No copy can arrive in between.
func (a *Agent) removeUnless(ctx context.Context, id string, needed func() (bool, error)) error {
	release, err := a.copies.role.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	if keep, err := needed(); keep || err != nil {
		return err
	}
	if err := a.removeLayers(id); err != nil || !a.cfg.Disks {
		return err
	}
	return a.hv.ForgetKey(ctx, serialOf(id))
}
