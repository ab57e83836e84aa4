package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"syscall"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// linkCheckRounds is the number of calls of staleMirrors after which all connections are compared with the records.
const linkCheckRounds = 5

// staleMirrors also acts on the failures that the helper process has found. It touches no file and takes no volume's
// lock, because all other work on a volume may be stuck on a hung disk.
func (st *Store) staleMirrors() (volumes []string) {
	ctx, cancel := context.WithTimeout(st.lifetime, helperTimeout)
	defer cancel()
	st.mu.Lock()
	sets := maps.Clone(st.sets)
	st.rounds++
	checkLinks := st.rounds%linkCheckRounds == 0
	st.mu.Unlock()
	states, err := st.helper.States(ctx)
	for id, set := range sets {
		if state := states[id]; err == nil && (state.Failure != nil || !set.Matches(state)) {
			set.Abandon()
		}
		if set.Closed() || !states[id].InSync {
			volumes = append(volumes, id)
		}
	}
	for id, state := range states {
		if state.Failure != nil {
			err = errors.Join(err, st.failOver(ctx, id, state))
		} else if state.Connected && checkLinks {
			err = errors.Join(err, st.endObsoleteLink(ctx, id, state))
		}
	}
	if err != nil && st.lifetime.Err() == nil {
		st.log.Warn("cannot check the mirrored volumes", "err", err)
	}
	return volumes
}

// failOver lets the mirror of a volume take over from the failed local copy. That commit also orders the instance to
// restart. failOver then powers the guest off by itself, since the usual way of stopping it needs the disk.
func (st *Store) failOver(ctx context.Context, id string, state volumeio.State) error {
	hosting := st.cfg.Compute.Hosting
	v, err := hosting.Volume(ctx, state.Account, id)
	if err != nil {
		return ignoreDeparted(err)
	}
	// Ask the helper again: the volume may have been repaired and handed back since state was read.
	if v.Host == st.cfg.Host && v.Protected() && errors.Is(st.localFailure(v), errLost) {
		st.log.Error("the local copy of a volume has failed; its mirror takes over", "volume", id, "err", state.Failure)
		if err := hosting.VolumeCreated(ctx, v, errLost.Msg); err != nil {
			return err
		}
	}
	if v.Instance == "" {
		return nil
	}
	// Find the process first, so that the record cannot be about an earlier one.
	pid, err := st.cfg.Hypervisor.Process(v.Instance)
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	i, err := hosting.InstanceOn(ctx, st.cfg.Host, v.Instance)
	if err != nil || i == nil || i.State != records.Stopping || !i.Force {
		return err
	}
	if pid <= 0 { // only the hypervisor can confirm that the guest is off
		if m, err := st.cfg.Hypervisor.Get(ctx, i.ID); m.State.On() || err != nil &&
			!errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
	} else if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("power off %s: %w", i.ID, err)
	}
	return hosting.Report(ctx, i.Account, i.ID,
		records.Observation{Kind: records.ObservedStopped, Boot: i.Boot, Host: st.cfg.Host})
}

// endObsoleteLink disconnects a host that no longer has a copy of the volume, for example because it was removed from
// the cluster. Its helper process would otherwise keep the connection.
func (st *Store) endObsoleteLink(ctx context.Context, id string, state volumeio.State) error {
	v, err := st.cfg.Compute.Hosting.Volume(kv.AllowStale(ctx, true), state.Account, id)
	if err != nil || v.PlacementEpoch <= state.Epoch && v.Error == "" {
		return ignoreDeparted(err)
	}
	return st.helper.EndLinks(ctx, id, state.Epoch+1)
}

// ignoreDeparted ignores the error for a volume whose files this host is about to remove.
func ignoreDeparted(err error) error {
	if errs.KindOf(err) == errs.NotFound {
		return nil
	}
	return err
}
