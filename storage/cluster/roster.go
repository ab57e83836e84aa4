package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

const (
	rosterRow = "cluster.roster"

	// MaxMembers is the most members that a cluster may have. Each has a replica of the whole store.
	MaxMembers = 32
)

// ErrRefused means that a change of the members is not possible. Nothing was changed.
var ErrRefused = errors.New("refused")

// State is the state of a member.
type State string

// The states.
const (
	Joining  State = "joining" // admitted, but it has not finished its first start
	Active   State = "active"
	Draining State = "draining" // answers requests, but is to have no vote and no blobs
	Removed  State = "removed"
)

// Member is a server of the cluster.
type Member struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address"` // host:port for other members
	Zone    string `json:"zone,omitempty"`
	Host    bool   `json:"host,omitempty"` // it runs instances
	State   State  `json:"state"`
}

// Roster is the list of members, in the order in which they have joined. It is one row of the control shard, and it is the
// plan that the leaders of all shards work towards.
type Roster struct {
	Members     []Member     `json:"members"`
	Invitations []invitation `json:"invitations,omitempty"`
}

// Current returns the members that were not removed.
func (r *Roster) Current() []Member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m Member) bool { return m.State == Removed })
}

// Find returns the current member with an id, a name or an address; nil if there is none.
func (r *Roster) Find(what string) *Member {
	for i, m := range r.Members {
		if m.State != Removed && (m.ID == what || m.Name == what || m.Address == what) {
			return &r.Members[i]
		}
	}
	return nil
}

// Voters returns the ids of the members that are to vote for a shard.
func (r *Roster) Voters(s kv.Shard) []string { return replicated.Voters(r.roles(), s) }

func (r *Roster) roles() (all []replicated.Member) {
	for _, m := range r.Members {
		role := replicated.Learner
		switch m.State {
		case Active:
			role = replicated.Eligible
		case Removed:
			role = replicated.Leaving
		}
		host := m.Address[:max(0, strings.LastIndexByte(m.Address, ':'))]
		all = append(all, replicated.Member{ID: m.ID, Zone: cmp.Or(m.Zone, host), Role: role})
	}
	return all
}

// put adds a member under a name that is free, or updates what a member says about itself.
func (r *Roster) put(m Member) error {
	if other := r.Find(m.Address); other != nil && other.ID != m.ID {
		return fmt.Errorf("%w: member %s has the address %s; if that one is lost, remove it first", ErrRefused, other.Name, m.Address)
	}
	if have := r.Find(m.ID); have != nil {
		have.Address, have.Host = m.Address, m.Host
		return nil
	}
	if slices.ContainsFunc(r.Members, func(o Member) bool { return o.ID == m.ID }) {
		return fmt.Errorf("%w: this member was removed; join again with an empty folder", ErrRefused)
	}
	if len(r.Current()) >= MaxMembers {
		return fmt.Errorf("%w: a cluster has at most %d members", ErrRefused, MaxMembers)
	}
	for name, n := m.Name, 2; r.Find(m.Name) != nil; n++ {
		m.Name = fmt.Sprint(name, "-", n)
	}
	r.Members = append(r.Members, m)
	return nil
}

// ReadRoster returns the roster of a store, which is empty if there is none.
func ReadRoster(ctx context.Context, store kv.Store) (*Roster, error) {
	r, _, err := readRoster(ctx, store)
	return r, err
}

func readRoster(ctx context.Context, store kv.Store) (*Roster, kv.Value, error) {
	r := new(Roster)
	v, err := store.Get(ctx, kv.Control, []byte(rosterRow))
	if err == nil {
		err = json.Unmarshal(v.Data, r)
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, v, fmt.Errorf("cluster: read the members: %w", err)
	}
	return r, v, nil
}

// ChangeRoster commits a change of the roster. change may be called several times.
func ChangeRoster(ctx context.Context, store kv.Store, change func(*Roster) error) error {
	for {
		r, old, err := readRoster(ctx, store)
		if err == nil {
			err = change(r)
		}
		if err != nil {
			return err
		}
		text, err := json.Marshal(r)
		if err != nil || slices.Equal(text, old.Data) {
			return err
		}
		b := new(kv.Batch)
		b.IfRevision([]byte(rosterRow), old.Revision)
		b.Put([]byte(rosterRow), text)
		if _, err := store.Commit(ctx, kv.Control, b); !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
	}
}
