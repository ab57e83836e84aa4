package cold

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// store is the record of a remote tier.
type store struct {
	Target  string
	Prefix  string // prefix of all its keys; random, so that servers can share a bucket
	Sealed  []byte // the secret from which the keys of its objects are derived
	Marker  Object // marker object that identifies the bucket
	Locks   bool
	Classes []string
}

// settings is the only row of this package in the control shard.
type settings struct {
	Stores    []*store
	Suspended bool // see ConvertSuspension
	Epoch     int64
	Pins      map[string]pin // keyed by backup destination

	revision kv.Index
}

var settingsTable = table.Table[settings]{
	Prefix: "cold.s", NoAuthority: true,
	Secrets: func(s *settings) (all []*[]byte) {
		for _, st := range s.Stores {
			all = append(all, &st.Sealed)
		}
		return all
	},
}

// Declaration declares the rows of this package in the control shard.
func Declaration() table.Declaration {
	d := settingsTable.Declaration()
	d.Families = controlstore.Unowned(settingsTable.Prefix)
	return d
}

// settings returns the current settings, which the caller must not change.
func (s *Service) settings(ctx context.Context) (*settings, error) {
	v, err := s.cfg.Store.Get(ctx, kv.Control, settingsTable.Key("", ""))
	if errors.Is(err, kv.ErrNotFound) {
		return new(settings), nil
	} else if err != nil {
		return nil, err
	}
	all := s.cached.Load()
	if all == nil || all.revision != v.Revision {
		if all, err = settingsTable.Decode(v.Data); err != nil {
			return nil, err
		}
		all.revision = v.Revision
		s.cached.Store(all)
	}
	return all, nil
}

// update changes the settings. A server without remote tiers has no row, and commits nothing.
func update(ctx context.Context, db kv.Store, change func(*settings) error) error {
	return table.Store{KV: db}.Update(ctx, "", func(tx table.Tx) error {
		old, err := settingsTable.Load(tx, "")
		if err != nil {
			return err
		}
		all := cmp.Or(old, &settings{Pins: map[string]pin{}})
		if err := change(all); err != nil || old == nil && len(all.Stores) == 0 {
			return err
		}
		return settingsTable.Put(tx, "", all)
	})
}

func (s *settings) find(match func(*store) bool) *store {
	if i := slices.IndexFunc(s.Stores, match); i >= 0 {
		return s.Stores[i]
	}
	return nil
}

func (s *settings) ofTarget(name string) *store {
	return s.find(func(st *store) bool { return st.Target == name })
}

func (s *settings) ofClass(class uint8) *store {
	return s.find(func(st *store) bool { return slices.Contains(st.Classes, storageclass.Name(class)) })
}

func (s *settings) unmap(class string) {
	for _, st := range s.Stores {
		st.Classes = slices.DeleteFunc(st.Classes, func(c string) bool { return c == class })
	}
}

// destination returns the target that should hold v's data, which is now in the target current. In both, "" means local
// storage. A locked version goes only to a tier that supports Object Lock.
func (s *settings) destination(v *Version, current string) string {
	// Prefer the tier mapped to v's class. Otherwise stay in the current tier, unless it has no classes left and is
	// being emptied.
	for _, st := range []*store{s.ofClass(v.Class), s.ofTarget(current)} {
		if st != nil && len(st.Classes) > 0 && (st.Locks || v.Lock == Lock{}) {
			return st.Target
		}
	}
	return ""
}
