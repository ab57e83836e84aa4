package compute

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Each calls f with the instances of an account and their tags, sorted by id, beginning after the id after, until f
// returns false. Terminated instances are included as long as they are visible. All instances come from one snapshot,
// and Each reads no more rows than f is called for. When f gets an instance, reads of the network include the
// instance's last change. f must not change the instance or the tags: they are shared.
func (s *Service) Each(ctx context.Context, account, after string, f func(*records.Instance, tags.Set) bool) error {
	err := s.store.View(ctx, func(v kv.View) (err error) {
		tagged := tags.NewCursor(v, account)
		defer func() { err = errors.Join(err, tagged.Close()) }()
		bounds := records.PrefixRange(records.InstancePrefix + account)
		if after != "" {
			// Appending a zero byte gives the first key after that row.
			bounds.Lower = append(records.InstanceRow(account, after), 0)
		}
		it := v.Scan(bounds)
		defer func() { err = errors.Join(err, it.Close()) }()
		for ok := it.First(); ok; ok = it.Next() {
			i, err := s.decodeAfterNetwork(ctx, it.Key(), it.Value(), it.Revision())
			if err != nil {
				return err
			}
			set, err := tagged.Of(i.ID)
			if err != nil {
				return err
			}
			if !f(i, set) {
				break
			}
		}
		return nil
	})
	return controlstore.Failed("compute.Each", err)
}

// EachOf is like Each for the given ids, in their order. It skips ids that do not exist.
func (s *Service) EachOf(
	ctx context.Context, account string, ids []string, f func(*records.Instance, tags.Set) bool,
) error {
	err := s.store.View(ctx, func(v kv.View) error {
		for _, id := range ids {
			row := records.InstanceRow(account, id)
			val, err := v.Get(row)
			if errors.Is(err, kv.ErrNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			i, err := s.decodeAfterNetwork(ctx, row, val.Data, val.Revision)
			if err != nil {
				return err
			}
			set, err := tags.Of(v, account, id)
			if err != nil {
				return err
			}
			if !f(i, set) {
				break
			}
		}
		return nil
	})
	return controlstore.Failed("compute.EachOf", err)
}

// decodeAfterNetwork decodes an instance row, after waiting for the in-memory network state to catch up with the row's
// revision. Otherwise a stopped instance could still show its public address.
func (s *Service) decodeAfterNetwork(ctx context.Context, key, value []byte, rev kv.Index) (*records.Instance, error) {
	if err := s.store.Network().Await(ctx, rev); err != nil {
		return nil, err
	}
	return s.store.DecodeInstance(key, value, rev)
}

// Instances returns all instances of an account. As with Each, they are shared and must not be changed.
func (s *Service) Instances(ctx context.Context, account string) ([]*records.Instance, error) {
	var all []*records.Instance
	err := s.Each(ctx, account, "", func(i *records.Instance, _ tags.Set) bool {
		all = append(all, i)
		return true
	})
	return all, err
}

// Instance returns one instance of an account.
func (s *Service) Instance(ctx context.Context, account, id string) (*records.Instance, error) {
	var i *records.Instance
	err := s.store.View(ctx, func(v kv.View) (err error) {
		i, _, err = records.GetInstance(v, account, id)
		return err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return nil, ids.NotFound(ids.Instance, id)
	}
	return i, controlstore.Failed("compute.Instance", err)
}

// Console is an instance's serial console output.
type Console struct {
	Output []byte
	Time   time.Time // time of the last output
}

// MaxConsole is how many bytes at the end of a console are kept for GetConsoleOutput.
const MaxConsole = 64 << 10

// ConsoleOutput returns the end of what an instance wrote to its serial console. EC2 keeps it for an hour after the
// instance was terminated (https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_GetConsoleOutput.html); here it
// is kept as long as the terminated instance is visible.
func (s *Service) ConsoleOutput(ctx context.Context, account, id string) (Console, error) {
	i, err := s.Instance(ctx, account, id)
	if err != nil {
		return Console{}, err
	}
	none := Console{Time: records.Time(i.Changed)}
	if s.cfg.Console == nil {
		return none, nil
	}
	out, err := s.cfg.Console(ctx, i.Host, i.ID, MaxConsole)
	if err != nil {
		return Console{}, controlstore.Failed("compute.ConsoleOutput", err)
	}
	if out.Time.IsZero() {
		out.Time = none.Time
	}
	return out, nil
}

// Screenshot returns a JPEG picture of the display of a running instance. With wake, a key is pressed first.
func (s *Service) Screenshot(ctx context.Context, account, id string, wake bool) ([]byte, error) {
	i, err := s.Instance(ctx, account, id)
	if err != nil {
		return nil, err
	}
	if i.State != records.Running {
		return nil, errs.New(errs.Conflict, records.IncorrectState,
			"The instance '%s' is not in the 'running' state.", id).On(id)
	}
	picture, err := s.cfg.Screenshot(ctx, i.Host, id, wake)
	switch {
	case err != nil:
		return nil, &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable,
			Msg: "The display cannot be read from the instance's host.", Err: err}
	case len(picture) == 0:
		return nil, records.Unsupportedf("The instance '%s' has no display.", id)
	}
	return picture, nil
}

// MaxInstances returns how many instances an account may have.
func (s *Service) MaxInstances(account string) int64 {
	return s.store.Quotas().Limit(account, quota.Instances)
}

// Tags returns the tags that an account has given a resource.
func (s *Service) Tags(ctx context.Context, account, id string) (set tags.Set, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		set, err = tags.Of(v, account, id)
		return err
	})
	return set, controlstore.Failed("compute.Tags", err)
}

// TagRow implements tags.Owner.
func (s *Service) TagRow(v kv.View, account, id string) (row []byte, mine bool, err error) {
	kind, _ := ids.KindOf(id)
	switch kind {
	case ids.Instance:
		row = records.InstanceRow(account, id)
		_, _, err = records.GetInstance(v, account, id)
	case ids.Image, ids.Kernel, ids.RAMDisk:
		var img *records.Image
		row = records.ImageRow(id)
		if img, _, err = records.GetImage(v, id); err == nil && !s.store.ImageVisible(img, account) {
			err = kv.ErrNotFound
		}
	case ids.Volume:
		row = records.VolumeRow(account, id)
		_, _, err = records.FindVolume(v, account, id)
	case ids.Snapshot:
		var p *records.Snapshot
		if p, _, err = s.store.FindSnapshot(v, account, id); err == nil {
			row = p.Row()
		}
	case ids.CapacityReservation:
		row = records.ReservationRow(account, id)
		_, err = v.Get(row)
	case ids.PlacementGroup:
		row = records.GroupRow(account, id)
		_, err = v.Get(row)
	case ids.ExportImageTask:
		row = records.ExportRow(account, id)
		_, err = v.Get(row)
	case ids.ImportImageTask, ids.ImportSnapshotTask:
		row = records.ImportRow(account, id)
		_, err = v.Get(row)
	default:
		return nil, false, nil
	}
	if errors.Is(err, kv.ErrNotFound) {
		err = ids.NotFound(kind, id)
	}
	return row, true, err
}

// Count returns the number of instances in each state, over all accounts, for metrics.
func (s *Service) Count(ctx context.Context) (n map[string]int, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		n, err = records.CountStates(v)
		return err
	})
	return n, err
}
