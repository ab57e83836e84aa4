// Package masterkey keeps the versions of the master key, which seals (encrypts) the secrets in the metadata store, and
// rotates that key without downtime.
//
// A rotation is a single commit of one row, which lists the key versions and holds the new key wrapped with each node's
// own key. The key is thus replicated like the secrets that it encrypts: a node that has such a secret also has the
// key, however long it was offline. A node that was removed before the rotation cannot unwrap the key.
//
// # Guarantees
//
//   - The new key is durable before it seals anything. A kill at any moment leaves every secret readable.
//   - A request that begins after the commit, on any node, encrypts with the new key. Session tokens from an older key
//     are rejected, unless the rotation asked to keep sessions.
//   - The rows that [table.SealedRows] describe are re-encrypted, even if the node that began the rotation is lost.
//   - A restricted compute-only node gets no version of the master key, nor any derived key that is valid for all
//     instances.
//   - No version is ever dropped from node.key, so the newest file can decrypt every backup.
//
// The package needs the roster (the list of cluster nodes) and the node's own key. It does not know what the secrets
// are.
package masterkey

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Row is the row of the control shard with the master key versions. It is missing until the first rotation.
const Row = "cluster.masterkey"

// The purposes for which keys are encrypted in the row.
const (
	purposeNewest  = "aureole master key"
	purposeEarlier = "earlier master keys"
)

// record is the value of Row, as JSON.
type record struct {
	Versions []version         `json:"versions"`          // the oldest first
	Wrapped  map[string][]byte `json:"wrapped,omitempty"` // the newest key for each node, by its id
	Earlier  []byte            `json:"earlier"`           // the older keys, concatenated and sealed with the newest
	Rotated  time.Time         `json:"rotated"`
	// A full pass has re-encrypted all secrets with the newest key.
	Resealed bool `json:"resealed,omitempty"`
	// Settled is like Resealed, for a pass that began at least settleTime after the rotation.
	Settled bool `json:"settled,omitempty"`

	revision kv.Index
}

type version struct {
	ID            string    `json:"id"` // see idOf
	SessionsUntil time.Time `json:"sessionsUntil,omitzero"`
}

// idOf identifies a key without revealing it.
func idOf(key []byte) string {
	sum := sha256.Sum256(append([]byte("aureole master key id\x00"), key...))
	return hex.EncodeToString(sum[:12])
}

// Files keeps the keys that a node has seen. *datadir.Store implements it.
type Files interface {
	MasterKeys() ([][]byte, error)
	SaveMasterKeys([][]byte) error
}

// Config holds the dependencies and settings of a Keyring.
type Config struct {
	Store kv.Store
	Local kv.Store // this node's own replica of Store, which needs no majority; Store if there is none
	Files Files

	Node   string                   // id of this node
	Key    func() (peer.Key, error) // returns the node's own key; called only on a cluster node
	Logger *slog.Logger
}

// Keyring holds the master key versions on one node. It is safe for concurrent use.
type Keyring struct {
	cfg    Config
	sealer *iam.Sealer

	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	known    [][]byte // as in node.key, which may have keys that the metadata store does not use
	unsaved  bool     // node.key lacks some of known
	revision kv.Index // revision of the row that is in effect
	tokenKey []byte
}

// New reads the node's keys. It does not use the metadata store; Start must be called before the sealer is used.
func New(c Config) (*Keyring, error) {
	known, err := c.Files.MasterKeys()
	if err != nil {
		return nil, fmt.Errorf("master key: %w", err)
	}
	k := &Keyring{cfg: c, known: known, tokenKey: tokenKeyOf(known[0]), stop: func() {}}
	if k.sealer, err = iam.NewSealer(known[0]); err != nil {
		return nil, err
	}
	k.sealer.Reload = func() {
		if _, err := k.load(context.Background(), c.Local); err != nil {
			c.Logger.Error("cannot read the master key versions", "err", err)
		}
	}
	return k, nil
}

// Start reads the versions from the metadata store, and watches them until Close is called.
func (k *Keyring) Start(ctx context.Context) error {
	if k.sealer.Keyless() {
		return nil
	}
	sub := &kv.Subscription{Store: k.cfg.Store, Logger: k.cfg.Logger, Cache: true}
	sub.List = func(ctx context.Context) error { return k.apply(ctx, k.cfg.Store) }
	sub.Apply = func(ctx context.Context, ev kv.Event) error {
		if !slices.ContainsFunc(ev.Puts, func(p kv.KV) bool { return string(p.Key) == Row }) {
			return nil
		}
		return k.apply(ctx, k.cfg.Local)
	}
	if err := sub.Start(ctx); err != nil {
		return err
	}
	ctx, k.stop = context.WithCancel(context.WithoutCancel(ctx))
	k.running.Go(func() { sub.Run(ctx) })
	return nil
}

// apply reads [Row] and activates its key versions.
func (k *Keyring) apply(ctx context.Context, from kv.Store) error {
	_, err := k.load(ctx, from)
	return err
}

// Close stops watching the metadata store.
func (k *Keyring) Close() {
	k.stop()
	k.running.Wait()
}

// Sealer returns the sealer, which always uses the versions that are in effect.
func (k *Keyring) Sealer() *iam.Sealer { return k.sealer }

// Sync returns the content of node.key, after making sure that the file has every version that was committed before
// the call.
func (k *Keyring) Sync(ctx context.Context) ([][]byte, error) {
	if _, err := k.load(ctx, k.cfg.Store); err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.known), k.save()
}

// load reads and returns [Row]. It activates the row's key versions unless a newer revision is already active.
func (k *Keyring) load(ctx context.Context, from kv.Store) (*record, error) {
	v, err := from.Get(ctx, kv.Control, []byte(Row))
	k.mu.Lock()
	defer k.mu.Unlock()
	// The key was never rotated, so the first key in node.key is the only version.
	if errors.Is(err, kv.ErrNotFound) {
		return &record{Versions: []version{{ID: idOf(k.known[0])}}, Resealed: true}, nil
	}
	r := &record{revision: v.Revision}
	if err == nil {
		err = json.Unmarshal(v.Data, r)
	}
	if err == nil && r.revision > k.revision {
		err = k.adopt(r)
	}
	if err != nil {
		return nil, fmt.Errorf("master key: %w", err)
	}
	return r, nil
}

// adopt activates a row's key versions, unwrapping and saving any keys that this node lacks. The caller holds k.mu.
func (k *Keyring) adopt(r *record) error {
	versions, err := k.keysOf(r)
	if wrapped := r.Wrapped[k.cfg.Node]; err != nil && wrapped != nil {
		if err := k.unwrap(wrapped, r.Earlier); err != nil {
			return fmt.Errorf("version %d cannot be decrypted with this node's key: %w", len(r.Versions), err)
		}
		versions, err = k.keysOf(r)
	}
	if err != nil {
		return err
	}
	if err := k.save(); err != nil {
		// A node must keep running with a full disk. The row has the keys for the next start.
		k.cfg.Logger.Warn("node.key lacks the newest master key", "err", err)
	}
	if err := k.sealer.SetKeys(versions); err != nil {
		return err
	}
	k.revision = r.revision
	k.tokenKey = tokenKeyOf(versions[len(versions)-1].Key)
	return nil
}

// keysOf returns the keys of a row's versions. The caller holds k.mu.
func (k *Keyring) keysOf(r *record) (versions []iam.MasterKey, err error) {
	byID := make(map[string][]byte)
	for _, key := range k.known {
		byID[idOf(key)] = key
	}
	for i, v := range r.Versions {
		if byID[v.ID] == nil {
			return nil, fmt.Errorf("%w: node.key lacks version %d; use the newest node.key of this server or cluster",
				iam.ErrNodeKey, i+1)
		}
		versions = append(versions, iam.MasterKey{Key: byID[v.ID], SessionsUntil: v.SessionsUntil})
	}
	return versions, nil
}

// unwrap decrypts a row's keys and adds them to k.known. The caller holds k.mu.
func (k *Keyring) unwrap(wrapped, earlier []byte) error {
	own, err := k.cfg.Key()
	if err != nil {
		return err
	}
	newest, err := own.Unwrap(purposeNewest, wrapped)
	if err != nil {
		return err
	}
	sealer, err := iam.NewSealer(newest)
	if err != nil {
		return err
	}
	others, err := sealer.Open(purposeEarlier, earlier)
	if err != nil {
		return err
	}
	for key := range slices.Chunk(append([]byte(others.Reveal()), newest...), iam.KeySize) {
		k.learn(key)
	}
	return nil
}

func (k *Keyring) learn(key []byte) {
	if !slices.ContainsFunc(k.known, func(have []byte) bool { return bytes.Equal(have, key) }) {
		k.known, k.unsaved = append(k.known, key), true
	}
}

func (k *Keyring) save() error {
	if k.unsaved {
		if err := k.cfg.Files.SaveMasterKeys(k.known); err != nil {
			return fmt.Errorf("master key: %w", err)
		}
	}
	k.unsaved = false
	return nil
}

func tokenKeyOf(master []byte) []byte {
	mac := hmac.New(sha256.New, master)
	mac.Write([]byte("tokens of the metadata service"))
	return mac.Sum(nil)
}

// TokenKey returns the key for instance metadata service tokens, or nil without the master key. It is derived from the
// newest version, and does not reveal that version.
func (k *Keyring) TokenKey() []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.tokenKey
}
