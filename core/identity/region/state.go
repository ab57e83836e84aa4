package region

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Site describes how a region is reached.
type Site struct {
	Name      string            `json:"name"`
	Addresses []string          `json:"addresses"` // HOST:PORT of its listeners for the peer
	Endpoint  string            `json:"endpoint"`  // HOST:PORT for clients
	Key       ed25519.PublicKey `json:"key"`
}

// pairRecord is the only row of its table.
type pairRecord struct {
	Sealed     []byte      // the seed of this region's key
	Peer       *Site       // nil unless paired
	Invitation *invitation // the outstanding pairing token, if any
	Limit      int64       // bytes a second; 0 means no limit
	Run        string      // see Service.History
	Confirmed  int64       // see Service.History

	Buckets map[string]bool `json:",omitempty"` // the accounts whose buckets are replicated automatically

	revision kv.Index
}

// accountRecord is the row of an account that is shared, or was shared until the pair was cut.
type accountRecord struct {
	Follows     bool      // the peer is the account's home region
	Cut         bool      // unpaired; the account remains guarded (see iam.Sharing)
	Epoch       int64     // incremented when the home region changes; the higher epoch wins
	Digest      string    // digest of the identities that were last replicated
	Serial      int64     // grows with each new Digest; a home with a lower one than its replica has gone back
	LiftedUntil time.Time // the guard is suspended until this time

	revision kv.Index
}

const rowPrefix = "region."

var (
	// NoAuthority leaves a table out of the review of an account's access and stored work after a compromise.
	pairs = table.Table[pairRecord]{
		Prefix: rowPrefix + "p", Secrets: func(p *pairRecord) []*[]byte { return []*[]byte{&p.Sealed} },
		NoAuthority: true,
	}
	accounts  = table.Table[accountRecord]{Prefix: rowPrefix + "a", NoAuthority: true}
	witnesses = table.Table[witnessRecord]{Prefix: rowPrefix + "w", NoAuthority: true}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(pairs.Declaration(), accounts.Declaration(), witnesses.Declaration(), table.Declaration{
		Families: append(controlstore.Unowned(pairs.Prefix, witnesses.Prefix),
			controlstore.Uncounted(accounts.Prefix)...),
	}, links.Declaration())
}

// State holds the rows of this package in memory. It is safe for concurrent use. A nil State has no peer.
type State struct {
	*controlstore.Follower

	store   kv.Store
	log     *slog.Logger
	current atomic.Pointer[snapshot]
}

// snapshot is immutable once it is published.
type snapshot struct {
	pairRecord
	accounts map[string]accountRecord
	index    kv.Index // commit index of the last change
}

// OpenState reads the rows and then watches the metadata store, until Close is called.
func OpenState(ctx context.Context, store kv.Store, log *slog.Logger) (_ *State, err error) {
	s := &State{store: store, log: log}
	s.Follower, err = controlstore.LoadAndWatch(ctx, store, log, controlstore.Memory{
		Prefix: rowPrefix, What: "the paired region", Load: s.load, Apply: s.apply,
	})
	if err != nil {
		return nil, fmt.Errorf("region: %w", err)
	}
	return s, nil
}

func (s *State) now() *snapshot {
	if s == nil {
		return new(snapshot)
	}
	return s.current.Load()
}

func (s *State) load(it kv.Iterator, index kv.Index) (err error) {
	next := &snapshot{accounts: map[string]accountRecord{}, index: index}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = next.put(string(it.Key()), it.Value(), it.Revision())
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return err
	}
	s.current.Store(next)
	return nil
}

func (s *State) apply(ev kv.Event) {
	var next *snapshot
	// changes reports whether a row is this package's, and copies the snapshot at the first such row.
	changes := func(key []byte) bool {
		own := len(key) > len(rowPrefix) && string(key[:len(rowPrefix)]) == rowPrefix && string(key) != witnesses.Prefix
		if own && next == nil {
			old := s.now()
			next = &snapshot{old.pairRecord, maps.Clone(old.accounts), ev.Index}
		}
		return own
	}
	for n, put := range ev.Puts {
		if !changes(put.Key) {
			continue
		}
		if err := next.put(string(put.Key), put.Value, ev.Revision(n)); err != nil {
			s.log.Error("a row of the paired region is unreadable", "err", err)
		}
	}
	for _, key := range ev.Deletes {
		if changes(key) {
			// The pair's row is never deleted, so this is an account's row.
			delete(next.accounts, string(key[len(accounts.Prefix):]))
		}
	}
	if next != nil {
		s.current.Store(next)
	}
}

func (s *snapshot) put(key string, value []byte, revision kv.Index) error {
	if id, ok := strings.CutPrefix(key, accounts.Prefix); ok {
		a, err := accounts.Decode(value)
		if err == nil {
			a.revision = revision
			s.accounts[id] = *a
		}
		return err
	}
	if key != pairs.Prefix {
		return nil
	}
	p, err := pairs.Decode(value)
	if err == nil {
		p.revision = revision
		s.pairRecord = *p
	}
	return err
}

// shares reports whether the peer may make calls for an account.
func (s *snapshot) shares(account string) bool {
	a, ok := s.accounts[account]
	return ok && !a.Cut && s.Peer != nil
}

func (s *snapshot) isPeer(key ed25519.PublicKey) bool { return s.Peer != nil && s.Peer.Key.Equal(key) }

// Sharing is the callback for iam.Config.
func (s *State) Sharing(account string) iam.Sharing {
	now := s.now()
	a, ok := now.accounts[account]
	if !ok {
		return iam.Sharing{}
	}
	sharing := iam.Sharing{Exposed: true, Guarded: !kv.TimeOf(s.store).Latest.Before(a.LiftedUntil)}
	if a.Follows && now.Peer != nil {
		sharing.Home = now.Peer.Name
	}
	return sharing
}
