package autoscaling

import (
	"bytes"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The quotas of this package.
var (
	GroupQuota = quota.Define(quota.Spec{
		Name: "auto-scaling-groups", Default: 500, Reason: "LimitExceeded", Counter: "scale.c*auto-scaling-groups",
	})
	ConfigurationQuota = quota.Define(quota.Spec{
		Name: "launch-configurations", Default: 200, Reason: "LimitExceeded", Counter: "scale.c*launch-configurations",
	})
)

const groupPrefix = "scale.g"

// Every change of a group's members or activities also writes the row of the group, so only that row needs a condition.
var (
	groupTable = table.Table[Group]{
		Prefix: groupPrefix, Quota: GroupQuota, Service: "autoscaling", Authority: groupAuthority,
		Resources: func(g *Group, found func(string, tags.Set)) {
			found("autoScalingGroup:"+g.ID+":autoScalingGroupName/"+g.Name,
				opt.Map(g.Tags, func(t Tag) tags.Tag { return t.Tag }))
		},
	}
	memberTable   = table.Table[Member]{Prefix: "scale.m", NoAuthority: true} // keyed by GROUP:INSTANCE
	activityTable = table.Table[Activity]{                                    // by GROUP:NUMBER, newest first
		Prefix: "scale.a", NoAuthority: true,
	}
	configurationTable = table.Table[LaunchConfiguration]{
		Prefix: "scale.l", Quota: ConfigurationQuota, Authority: configurationAuthority,
		Secrets: func(c *LaunchConfiguration) []*[]byte { return []*[]byte{&c.Sealed} },
	}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(groupTable.Declaration(), memberTable.Declaration(), activityTable.Declaration(),
		configurationTable.Declaration(), noticeTable.Declaration(),
		table.Declaration{Prefixes: []string{membership.RowPrefix}, Authority: table.NoAuthority(membership.RowPrefix)})
}

// readGroup returns a group with its members, or an error of kind errs.NotFound.
func (s *Service) readGroup(v kv.View, ref Ref) (*Group, error) {
	g, revision, err := groupTable.Read(v, ref.Account, ref.Name)
	if err != nil {
		return nil, err
	}
	// A different ID means that the group was deleted and its name reused.
	if g == nil || ref.ID != "" && ref.ID != g.ID {
		return nil, notFound("AutoScalingGroup name not found - AutoScalingGroup '%s' not found", errs.Clip(ref.Name))
	}
	g.revision = revision
	return g, s.members.load(v, g)
}

// Selection selects records of an account, sorted by name.
type Selection struct {
	Account string
	Names   []string // none means all
	From    string   // the first name
}

// scan calls f with the selected records of a table, until f returns false or an error.
func scan[T any](v kv.View, t *table.Table[T], sel Selection, f func(*T) (bool, error)) error {
	if len(sel.Names) == 0 {
		for row, err := range t.List(v, sel.Account, table.Range{From: sel.From}) {
			if err != nil {
				return err
			}
			if more, err := f(row.Record); !more || err != nil {
				return err
			}
		}
	}
	for _, name := range sortedSet(sel.Names) {
		record, err := t.Get(v, sel.Account, name)
		if err != nil {
			return err
		}
		if record == nil || name < sel.From {
			continue
		}
		if more, err := f(record); !more || err != nil {
			return err
		}
	}
	return nil
}

// edit is the change of one group within a commit.
type edit struct {
	*Group
	tx  *records.Tx
	now time.Time

	types  *instancetype.Catalogue
	cache  *memberCache
	before []byte // the group's encoded row before the change

	lastStored uint64             // the number of the newest activity before the change
	added      []*Activity        // activities newer than lastStored
	progress   map[uint64]outcome // progress of activities, by number
	removed    bool
}

func (s *Service) begin(tx *records.Tx, g *Group) *edit {
	e := &edit{Group: g, tx: tx, now: tx.Now.UTC().Truncate(time.Millisecond), cache: s.members, types: s.cfg.Types,
		lastStored: g.Activities, progress: map[uint64]outcome{}}
	e.before, _ = groupTable.Encode(g.withoutMembers()) // save reports the error
	return e
}

func (g Group) withoutMembers() *Group {
	g.Members = nil
	return &g
}

// save adds the change to the commit, on condition that the group's row is as it was read. An unchanged group adds
// nothing.
func (e *edit) save() error {
	if err := e.saveMembers(); err != nil {
		return err
	}
	if err := e.announceActivities(); err != nil {
		return err
	}
	if e.removed {
		e.deleteActivities(e.lastStored)
		return groupTable.Delete(e.tx.Tables(), e.Name)
	}
	row := e.withoutMembers()
	if value, err := groupTable.Encode(row); err != nil || bytes.Equal(value, e.before) {
		return err
	}
	if err := groupTable.Put(e.tx.Tables(), e.Name, row); err != nil {
		return err
	}
	return e.saveActivities()
}

func (s *Service) view(ctx context.Context, read func(kv.View) error) error {
	return controlstore.View(ctx, s.cfg.Store, "autoscaling.View", read)
}

func (s *Service) update(ctx context.Context, account string, plan func(*records.Tx) error) error {
	return s.cfg.Records.UpdateTx(ctx, "autoscaling.Update", account, plan)
}

func (s *Service) editIn(tx *records.Tx, ref Ref, f func(*edit) error) error {
	g, err := s.readGroup(tx.View, ref)
	if err != nil {
		return err
	}
	e := s.begin(tx, g)
	if err := f(e); err != nil {
		return err
	}
	return e.save()
}

// change commits a change of a group that is not being deleted. f may be called several times.
func (s *Service) change(ctx context.Context, ref Ref, f func(*edit) error) error {
	return s.update(ctx, ref.Account, func(tx *records.Tx) error {
		return s.editIn(tx, ref, func(e *edit) error {
			if e.Deleting {
				return Invalid("AutoScalingGroup %s is pending delete.", e.Name)
			}
			return f(e)
		})
	})
}
