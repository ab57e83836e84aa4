package snapshot

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// mapsPerPass is how many maps one call of FreeChunks checks round-robin, besides the queued ones. A map is a
	// snapshot's block list in the chunk store, and has the snapshot's ID.
	mapsPerPass = 500
	// maxQueued limits Service.queued. A map that does not fit is left to the round-robin scan.
	maxQueued = 1024
)

// queue queues a block map for the next call of FreeChunks.
func (s *Service) queue(id string) {
	select {
	case s.queued <- id:
	default:
	}
}

// watchReleases is a controller source that runs FreeChunks after each commit that writes records.FreeChunksRow. It
// queues the snapshots that the commit changed.
func (s *Service) watchReleases(ctx context.Context, c *controller.Controller[controller.Singleton]) {
	wake := func(context.Context) error {
		c.AddNow(controller.Singleton{})
		return nil
	}
	changed := func(row []byte) {
		if id, ok := bytes.CutPrefix(row, []byte(records.SnapshotPrefix)); ok {
			s.queue(string(id))
		}
	}
	s.store.Subscribe(ctx, s.log, wake, func(ctx context.Context, commit kv.Event) error {
		if !slices.ContainsFunc(commit.Puts, func(put kv.KV) bool { return string(put.Key) == records.FreeChunksRow }) {
			return nil
		}
		for _, put := range commit.Puts {
			changed(put.Key)
		}
		for _, row := range commit.Deletes {
			changed(row)
		}
		return wake(ctx)
	})
}

// nextMaps returns the ids of the queued maps, and of the next ones in round-robin order.
func (s *Service) nextMaps(ctx context.Context) ([]string, error) {
	all, err := s.chunks.Maps(ctx, *s.checked.Load(), mapsPerPass)
	if err != nil {
		return nil, err
	}
	if len(all) > 0 {
		s.checked.Store(new(all[len(all)-1]))
	}
	for n := range all { // a cross-region copy's manifest is deleted with its snapshot's map
		all[n] = strings.TrimSuffix(all[n], manifestSuffix)
	}
	for range len(s.queued) {
		select {
		case id := <-s.queued:
			all = append(all, id)
		default: // a concurrent call has taken the id
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// FreeChunks deletes maps that no snapshot, copy or volume needs, and their chunks. It checks the maps of the snapshots
// that have lately failed or been deleted, and 500 others round-robin. It also expires StartSnapshot snapshots that
// have timed out.
func (s *Service) FreeChunks(ctx context.Context) error {
	some, err := s.nextMaps(ctx) // must precede the view: a snapshot's row is created before its map
	if err != nil {
		return err
	}
	var late, unneeded []string
	var forget kv.Batch
	err = s.store.View(ctx, func(v kv.View) error {
		for _, id := range some {
			if needed, err := s.mapNeeded(v, id, &forget); err != nil {
				return err
			} else if !needed {
				unneeded = append(unneeded, id)
			}
		}
		return s.store.EachDue(v, records.SnapshotPrefix, time.Now(), func(row []byte) (bool, error) {
			var p records.Snapshot
			_, err := records.Get(v, row, &p)
			if err == nil && p.TimedOut(s.store.Time().Earliest) {
				late = append(late, p.ID)
			}
			return true, records.IgnoreNotFound(err)
		})
	})
	if err != nil {
		return err
	}
	if len(forget.Ops) > 0 {
		err = s.store.Commit(ctx, &forget)
	}
	for _, id := range late {
		err = errors.Join(err, s.FailSnapshot(ctx, id, "The snapshot was not completed within its timeout."))
	}
	for _, id := range unneeded {
		err = errors.Join(err, s.chunks.Delete(ctx, id), s.chunks.Delete(ctx, id+manifestSuffix))
	}
	return errors.Join(err, s.chunks.Collect(ctx))
}

// mapNeeded reports whether a snapshot, a copy or a volume needs a map. If none does, it adds the deletion of the rows
// about the map's users to forget. A map that outlasts its snapshot is queued again.
func (s *Service) mapNeeded(v kv.View, id string, forget *kv.Batch) (bool, error) {
	usable := func(p *records.Snapshot) bool { return p.State != records.SnapshotError }
	p, _, err := records.GetSnapshot(v, id)
	if records.IgnoreNotFound(err) != nil || err == nil && usable(p) {
		return true, err
	}
	copies, err := s.store.CopiesOf(v, id)
	if err != nil {
		return true, err
	}
	needed := slices.ContainsFunc(copies, usable)
	users, err := records.Users(v, id)
	if err == nil && !needed {
		needed, err = records.Find(v, records.VolumePrefix, users, id, func(d *records.Volume) bool {
			// A volume needs its snapshot until it is initialized, or permanently if the snapshot is its backing file.
			return d.From.Snapshot == id && (d.Creating || d.Filling || d.Overlay)
		})
	}
	if needed && len(s.queued) < maxQueued/8 { // leaves room for new deletions
		s.queue(id)
	} else if !needed && len(users) > 0 {
		records.ForgetUsers(forget, id)
	}
	return needed, err
}
