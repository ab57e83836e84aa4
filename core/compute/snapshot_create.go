package compute

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// maxPending is how many snapshots of one volume may be pending, as on EC2.
	maxPending = 5
	// freezeWait is how long a call waits for a host to freeze each volume, and freezePoll how often it looks.
	freezeWait = 45 * time.Second
	freezePoll = 10 * time.Millisecond
)

// SnapshotInput holds the parameters of CreateSnapshot, with Volume, or of CreateSnapshots, with Instance.
type SnapshotInput struct {
	Volume      string
	Instance    string
	NoRoot      bool
	Exclude     []string // volumes of the instance
	CopyTags    bool     // from the volumes
	Description string
	Tags        tags.Set
}

// CreateSnapshots makes snapshots of volumes. They hold what the volumes held at one instant during the call, and are
// pending until their blocks are stored.
func (s *Service) CreateSnapshots(ctx context.Context, account string, in *SnapshotInput) (all []*Snapshot, tagged map[string]tags.Set, err error) {
	err = s.freezing(ctx, "compute.CreateSnapshots", account, func(c *change) ([]*Snapshot, error) {
		group, err := in.volumes(c)
		if err != nil {
			return nil, err
		}
		all, tagged = nil, map[string]tags.Set{}
		for _, id := range group {
			p := &Snapshot{ID: ids.New(ids.Snapshot), Volume: id, Description: in.Description}
			if tagged[p.ID] = in.Tags; in.CopyTags {
				if tagged[p.ID], err = c.inheritTags(id, in.Tags); err != nil {
					return nil, err
				}
			}
			if err := c.freeze(p, Freeze{Group: group}, tagged[p.ID]); err != nil {
				return nil, err
			}
			all = append(all, p)
		}
		return all, nil
	})
	return all, tagged, err
}

// inheritTags returns the tags of a resource, changed by more.
func (c *change) inheritTags(id string, more tags.Set) (tags.Set, error) {
	have, err := tags.Of(c.v, c.account, id)
	if err != nil {
		return nil, err
	}
	have = slices.DeleteFunc(have, func(t tags.Tag) bool {
		_, replaced := more.Get(t.Key)
		return replaced || strings.HasPrefix(t.Key, "aws:")
	})
	return tags.New(append(have, more...))
}

func (in *SnapshotInput) volumes(c *change) (group []string, err error) {
	if in.Instance == "" {
		return []string{in.Volume}, nil
	}
	found, err := findAll(c.v, c.account, []string{in.Instance})
	if err != nil {
		return nil, err
	}
	i := found[0]
	if i.Desired == Terminated {
		return nil, incorrectState(i.Instance, "snapshotted")
	}
	for _, id := range in.Exclude {
		if d := i.disk(id); d == nil || d.Device == i.RootName {
			return nil, invalidValue("The volume '%s' is no data volume of the instance '%s'.", id, i.ID)
		}
	}
	for _, d := range i.Disks {
		if !d.Leaving() && !slices.Contains(in.Exclude, d.Volume) && (!in.NoRoot || d.Device != i.RootName) {
			group = append(group, d.Volume)
		}
	}
	if len(group) == 0 {
		return nil, invalidValue("The request leaves no volume of the instance '%s' to make a snapshot of.", i.ID)
	}
	return group, nil
}

// freeze adds the snapshot p of the volume p.Volume to the commit.
func (c *change) freeze(p *Snapshot, f Freeze, tagged tags.Set) error {
	d, rev, err := findVolume(c.v, c.account, p.Volume)
	switch {
	case err != nil:
		return err
	case !d.usable():
		return incorrectVolume(d)
	case d.Moving:
		return errMoving(d)
	case d.MultiAttach && d.Instance != "":
		return unsupported("The Multi-Attach volume '%s' must be detached for a snapshot.", d.ID)
	case d.Unfrozen() != nil:
		return errs.New(errs.Limit, SnapshotRate, "The maximum per volume CreateSnapshot request rate has been exceeded. Use an increasing or variable sleep interval between requests.")
	case len(d.Pending) >= maxPending:
		return errs.New(errs.Limit, PendingSnapshotLimit, "Maximum allowed in-progress snapshots for a single volume exceeded.")
	}
	if d.Instance != "" {
		i, rev, err := getInstance(c.v, c.account, d.Instance)
		if err != nil {
			return err
		}
		if disk := i.disk(d.ID); i.Desired == Terminated && disk != nil && disk.Delete { // its files may be gone already
			return errs.New(errs.Conflict, WrongState, "The volume '%s' is being deleted with instance '%s'", d.ID, i.ID).On(d.ID)
		}
		if i.MoveTo != "" || i.Host != d.Host {
			return errMoving(d)
		}
		c.b.IfRevision(instanceRow(c.account, i.ID), rev)
	}
	d.Layer++
	f.Snapshot, f.Layer = p.ID, d.Layer
	d.Pending = append(d.Pending, f)
	c.putVolume(d, rev)
	p.SizeGiB, p.Key = d.SizeGiB, d.Key
	return c.addSnapshot(p, tagged)
}

// freezing commits a change that makes snapshots of volumes, and waits until the host has frozen those that decide returns.
// Callers thaw their file systems when the call returns, so a snapshot that is not frozen by then fails.
func (s *Service) freezing(ctx context.Context, op, account string, decide func(*change) ([]*Snapshot, error)) (err error) {
	if err := s.checkHypervisor(); err != nil {
		return err
	}
	var all []*Snapshot
	poll(ctx, freezeWait/3, func() bool {
		err = s.transact(ctx, op, func(v kv.View, b *kv.Batch) (err error) {
			c := s.begin(v, b, account)
			if all, err = decide(c); err != nil {
				return err
			}
			return c.finish()
		})
		return errs.ReasonOf(err) != SnapshotRate // another freeze of the volume is under way
	})
	if err != nil {
		return err
	}
	unfrozen := func(p *Snapshot) bool {
		d, err := s.Volume(ctx, account, p.Volume)
		if err != nil {
			return errs.KindOf(err) != errs.NotFound
		}
		return d.Unfrozen() != nil && d.Unfrozen().Snapshot == p.ID
	}
	if poll(ctx, time.Duration(len(all))*freezeWait, func() bool { return !slices.ContainsFunc(all, unfrozen) }) {
		return nil
	}
	const problem = "The host of the volume did not freeze it in time."
	for _, p := range all {
		err = errors.Join(err, s.FailSnapshot(ctx, p.ID, problem))
	}
	return &errs.E{Op: op, Kind: errs.Unavailable, Reason: Unavailable, Msg: problem, Err: err}
}

// poll reports whether done became true within a time.
func poll(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(freezePoll):
		}
	}
	return true
}

// CopyInput holds the parameters of CopySnapshot.
type CopyInput struct {
	Source      string
	Description string
	Encryption  Encryption
	Tags        tags.Set
}

// CopySnapshot makes a snapshot with the content of another. It is pending until it has been copied.
func (s *Service) CopySnapshot(ctx context.Context, who iam.Principal, in *CopyInput) (p *Snapshot, err error) {
	err = s.transact(ctx, "compute.CopySnapshot", func(v kv.View, b *kv.Batch) (err error) {
		c := s.begin(v, b, who.AccountID)
		if p, err = c.copySnapshot(ctx, who, in, ""); err != nil {
			return err
		}
		return c.finish()
	})
	return p, err
}

func (c *change) copySnapshot(ctx context.Context, who iam.Principal, in *CopyInput, image string) (*Snapshot, error) {
	from, err := c.source(in.Source, nil)
	if err != nil {
		return nil, err
	}
	p := &Snapshot{ID: ids.New(ids.Snapshot), Image: image, Description: in.Description, SizeGiB: from.SizeGiB, Disk: from.Disk}
	if !from.imported() {
		p.From = *from.content()
	}
	if p.Key, err = c.s.newKey(ctx, c.v, who, p.ID, in.Encryption, &p.From); err != nil {
		return nil, err
	}
	if p.Key.ID == from.Key.ID && from.Account == c.account { // as on EC2; the two then share their chunks
		p.Key = from.Key
	}
	c.b.Put(copyRow(p.ID), schema.Encode(&assignment{Account: c.account}))
	return p, c.addSnapshot(p, in.Tags)
}
