package masterkey

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxVersions = 4096
	// MaxKeepSessions is the longest duration of a session.
	MaxKeepSessions = 36 * time.Hour
	// One commit re-encrypts at most batchRows rows, and about batchBytes bytes.
	batchRows  = 32
	batchBytes = 1 << 20
	// settleTime is longer than a request takes from sealing a secret to committing it.
	settleTime = time.Minute
)

// Rotator rotates the master key. It is safe for concurrent use.
type Rotator struct {
	Keyring *Keyring
	Rows    []table.SealedRows // sealed rows of all packages
}

// Status is the state of the master key.
type Status struct {
	Version int       `json:"version"`          // the active key version, starting at 1
	Rotated time.Time `json:"rotated,omitzero"` // when that version was created
	// Pending is the number of rows that still have a secret which an older version has sealed.
	Pending int `json:"pending"`
	// SessionsUntil is when the last sessions of older versions expire. It is missing if they have expired.
	SessionsUntil time.Time `json:"sessionsUntil,omitzero"`
	// Nodes names the nodes that have the key or will get it. A single server has no list.
	Nodes []string `json:"nodes,omitempty"`
}

// Status reads all rows with secrets, and returns the state.
func (t *Rotator) Status(ctx context.Context) (Status, error) {
	const op = "masterkey.Status"
	store := t.Keyring.cfg.Store
	r, err := t.Keyring.load(ctx, store)
	if err != nil {
		return Status{}, controlstore.Failed(op, err)
	}
	s := Status{Version: len(r.Versions), Rotated: r.Rotated}
	for _, v := range r.Versions {
		if v.SessionsUntil.After(s.SessionsUntil) && v.SessionsUntil.After(time.Now()) {
			s.SessionsUntil = v.SessionsUntil
		}
	}
	roster, err := cluster.ReadCommonRoster(ctx, store)
	if err != nil {
		return Status{}, controlstore.Failed(op, err)
	}
	for _, m := range holders(store, roster) {
		s.Nodes = append(s.Nodes, m.Name)
	}
	return s, controlstore.View(ctx, store, op, func(v kv.View) (err error) {
		for _, rows := range t.Rows {
			err = errors.Join(err, t.scan(v, rows, nil, func(kv.Iterator, []byte, error) bool {
				s.Pending++
				return true
			}))
		}
		return err
	})
}

// holders returns the nodes for which the key is wrapped.
func holders(store kv.Store, r *cluster.Roster) []cluster.NodeInfo {
	if kv.Standalone(store) {
		return nil
	}
	return slices.DeleteFunc(r.Current(), func(m cluster.NodeInfo) bool { return m.Restricted })
}

// Rotate commits a new version of the key, and re-encrypts all secrets. Sessions of older versions expire after
// keepSessions at the latest. If Rotate is interrupted after the commit, Run finishes the work.
func (t *Rotator) Rotate(ctx context.Context, keepSessions time.Duration) (Status, error) {
	k := t.Keyring
	if keepSessions < 0 || keepSessions > MaxKeepSessions {
		return Status{}, errs.New(errs.Invalid, "", "sessions can be kept for at most %v", MaxKeepSessions)
	}
	key := make([]byte, iam.KeySize)
	rand.Read(key) // never fails
	err := controlstore.Update(ctx, k.cfg.Store, "masterkey.Rotate", func(b *kv.Batch) error {
		return k.planRotation(ctx, b, key, keepSessions)
	})
	if err != nil {
		return Status{}, err
	}
	k.cfg.Logger.Info("the master key was rotated", "keepSessions", keepSessions)
	if err := t.reseal(ctx); err != nil {
		return Status{}, &errs.E{Kind: errs.Unavailable, Err: err, Msg: "the new key is in use, but not all secrets " +
			"are encrypted with it yet; the server keeps retrying; see aureole admin master-key status"}
	}
	return t.Status(ctx)
}

// planRotation adds the row with a new key to b. The commit depends on the roster: a node is either admitted before,
// and has the key wrapped for it, or afterwards, and gets the key with its admission.
func (k *Keyring) planRotation(ctx context.Context, b *kv.Batch, key []byte, keepSessions time.Duration) error {
	roster, err := cluster.DependOnRoster(ctx, k.cfg.Store, b)
	if err != nil {
		return err
	}
	old, err := k.load(ctx, k.cfg.Store)
	if err != nil {
		return err
	}
	if len(old.Versions) >= maxVersions {
		return errs.New(errs.Limit, "", "the master key has %d versions, which is the limit", maxVersions)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	versions, err := k.keysOf(old)
	if err != nil {
		return err
	}
	sealer := new(iam.Sealer)
	if err := sealer.SetKeys(append(versions, iam.MasterKey{Key: key})); err != nil {
		return err
	}
	r := record{Rotated: time.Now().UTC(), Wrapped: make(map[string][]byte)}
	var earlier []byte
	for i, v := range old.Versions {
		// The outgoing version gets the new deadline. The deadlines of older versions can only move earlier.
		if until := r.Rotated.Add(keepSessions); keepSessions == 0 {
			v.SessionsUntil = time.Time{} // the zero time is expired even on nodes whose clocks are behind
		} else if i == len(old.Versions)-1 || v.SessionsUntil.After(until) {
			v.SessionsUntil = until
		}
		r.Versions, earlier = append(r.Versions, v), append(earlier, versions[i].Key...)
	}
	r.Versions = append(r.Versions, version{ID: idOf(key)})
	r.Earlier = sealer.Seal(purposeEarlier, iam.NewSecret(string(earlier)))
	for _, m := range holders(k.cfg.Store, roster) {
		if r.Wrapped[m.ID], err = m.Key.Wrap(purposeNewest, key); err != nil {
			return fmt.Errorf("the key of node %s: %w", m.Name, err)
		}
	}
	if len(r.Wrapped) == 0 { // node.key holds the only copy of the key
		k.learn(key)
		if err := k.save(); err != nil {
			return err
		}
	}
	return r.put(b, old.revision)
}

func (r *record) put(b *kv.Batch, revision kv.Index) error {
	data, err := json.Marshal(r)
	b.IfRevision([]byte(Row), revision)
	b.Put([]byte(Row), data)
	return err
}

// Run finishes rotations that were interrupted, until ctx is done. A request that began before a rotation may commit a
// secret with the old key afterwards, so Run also scans all rows again once settleTime has passed.
func (t *Rotator) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	// checked is the last version that this process has rescanned after settleTime. Version 1 needs no scan.
	k, checked := t.Keyring, 1
	job := controller.New(controller.Config[controller.Singleton]{
		Name: "master-key", Logger: log, Metrics: metrics,
		Sources: []controller.Source[controller.Singleton]{controller.Every(settleTime)},
		Reconcile: controller.Job(func(ctx context.Context) error {
			r, err := k.load(ctx, k.cfg.Store)
			if err != nil {
				return err
			}
			settled := time.Since(r.Rotated).Abs() > settleTime
			if r.Resealed && (!settled || r.Settled || checked == len(r.Versions)) {
				return nil
			}
			if err = t.reseal(ctx); err == nil && settled {
				checked = len(r.Versions)
			}
			return err
		}),
	})
	kv.Coordinate(ctx, k.cfg.Store, job.Run)
}

// reseal re-encrypts all secrets with the newest key, and records completion. An unreadable row does not block the
// others.
func (t *Rotator) reseal(ctx context.Context) error {
	k := t.Keyring
	began, err := k.load(ctx, k.cfg.Store)
	if err != nil {
		return err
	}
	settled := time.Since(began.Rotated) > settleTime
	for _, rows := range t.Rows {
		err = errors.Join(err, t.resealRows(ctx, rows))
	}
	if err != nil {
		return err
	}
	return controlstore.Update(ctx, k.cfg.Store, "masterkey.reseal", func(b *kv.Batch) error {
		r, err := k.load(ctx, k.cfg.Store)
		if err != nil || r.Resealed && (r.Settled || !settled) || len(r.Versions) != len(began.Versions) {
			return err
		}
		r.Resealed, r.Settled = true, settled
		return r.put(b, r.revision)
	})
}

func (t *Rotator) resealRows(ctx context.Context, rows table.SealedRows) (unreadable error) {
	for from := []byte(rows.Prefix); from != nil; {
		var next []byte
		err := controlstore.UpdateView(ctx, t.Keyring.cfg.Store, "masterkey.reseal",
			func(v kv.View, b *kv.Batch) error {
				size := 0
				next = nil
				err := t.scan(v, rows, from, func(it kv.Iterator, value []byte, err error) bool {
					row := slices.Clone(it.Key())
					if err != nil {
						unreadable = fmt.Errorf("row %q: %w", row, err)
						return true
					}
					b.IfRevision(row, it.Revision())
					b.Put(row, value)
					if size += len(value); len(b.Ops) >= batchRows || size >= batchBytes {
						// Appending a zero byte gives the first key after row.
						next = append(slices.Clone(row), 0)
					}
					return next == nil
				})
				// Writing the guard row makes the owning package's concurrent changes conflict, so they cannot restore
				// an old ciphertext.
				if len(b.Ops) > 0 && rows.Guard != "" {
					b.Put([]byte(rows.Guard), nil)
				}
				return err
			})
		if err != nil {
			return err
		}
		from = next
	}
	return unreadable
}

// scan calls found for each row that has a secret of an older key, or cannot be read, until found returns false. value
// is the row re-encrypted with the newest key. from is the first row, or nil.
func (t *Rotator) scan(
	v kv.View, rows table.SealedRows, from []byte, found func(it kv.Iterator, value []byte, err error) bool,
) error {
	if from == nil {
		from = []byte(rows.Prefix)
	}
	it := v.Scan(kv.ScanOptions{Lower: from, Upper: keys.PrefixEnd([]byte(rows.Prefix))})
	for ok := it.First(); ok; ok = it.Next() {
		var changed bool
		var failed error
		value, err := rows.Rewrite(it.Key(), it.Value(), func(context string, sealed *[]byte) {
			old, err := t.Keyring.sealer.Reseal(context, sealed)
			changed, failed = changed || old, errors.Join(failed, err)
		})
		if err = errors.Join(err, failed); (changed || err != nil) && !found(it, value, err) {
			break
		}
	}
	return it.Close()
}
