package cold

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxStores  = 32
	markerText = "Aureole keeps the bodies of objects below this prefix. Deleting anything here loses objects.\n"
)

// Map assigns a storage class to a target's bucket, or removes the assignment if target is "". It returns when the
// work for all existing versions is queued, and must be repeated after an interruption.
func (s *Service) Map(ctx context.Context, class, target string) error {
	if number, err := storageclass.Parse(class); err != nil || storageclass.Order(number) <= 0 {
		return errs.New(errs.Invalid, "", "%q is not a storage class that lifecycle rules can transition to",
			errs.Clip(class))
	}
	all, err := s.settings(ctx)
	if err != nil {
		return err
	}
	if err := incarnation.Paused(s.cfg.Store); err != nil {
		return errs.New(errs.Conflict, "", "remote tiers are read-only: %v", err)
	}
	var probed *store
	if target != "" {
		if probed, err = s.prepare(ctx, all, target); err != nil {
			return errs.New(errs.Invalid, "", "the target %q cannot be a remote tier: %v", errs.Clip(target), err)
		}
	}
	err = update(ctx, s.cfg.Store, func(all *settings) error {
		all.unmap(class)
		if probed == nil {
			return nil
		}
		st := all.ofTarget(target)
		if st == nil {
			st = &store{Target: target, Prefix: probed.Prefix}
			// Generate the secret from which the tier's encryption keys are derived.
			st.Sealed = s.cfg.Sealer.Seal(settingsTable.Prefix, iam.NewSecret(rand.Text()+rand.Text()))
			all.Stores = append(all.Stores, st)
		}
		st.Classes, st.Locks, st.Marker = append(st.Classes, class), probed.Locks, probed.Marker
		return nil
	})
	if err != nil {
		return err
	}
	return s.enqueueAll(ctx)
}

// prepare probes a target's bucket, and returns the tier's prefix, marker object and Object Lock support.
func (s *Service) prepare(ctx context.Context, all *settings, target string) (*store, error) {
	st := &store{Prefix: "aureole-cold/" + strings.ToLower(rand.Text()) + "/"}
	if known := all.ofTarget(target); known != nil {
		st.Prefix, st.Marker = known.Prefix, known.Marker
	} else if len(all.Stores) >= maxStores {
		return nil, fmt.Errorf("there are %d already", maxStores)
	}
	b, err := s.cfg.Bucket(ctx, target)
	if err != nil {
		return nil, err
	}
	if st.Locks, err = b.Locks(ctx); err != nil {
		return nil, err
	}
	if err := probe(ctx, b, st); err != nil {
		return nil, err
	}
	if st.Marker.Key == "" || errors.Is(readMarker(ctx, b, st.Marker), fs.ErrNotExist) {
		if st.Marker, err = putMarker(ctx, b, st.Prefix+"README"); err != nil {
			return nil, err
		}
	}
	return st, readMarker(ctx, b, st.Marker)
}

// probe writes, locks, lists and deletes an object. A lock counts only if the bucket is seen to enforce it.
func probe(ctx context.Context, b Bucket, st *store) (err error) {
	o, err := putMarker(ctx, b, st.Prefix+"probe/"+rand.Text())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, purge(ctx, b, st.Prefix+"probe/", st.Locks)) }()
	if st.Locks {
		if err := b.SetLock(ctx, o, Lock{Until: time.Now().Add(time.Hour).Unix()}); err != nil {
			return err
		}
		if b.Delete(ctx, o, false) == nil {
			return errors.New("its bucket has Object Lock, but has deleted a locked version")
		}
	}
	return readMarker(ctx, b, o)
}

func putMarker(ctx context.Context, b Bucket, key string) (Object, error) {
	return b.Put(ctx, key, strings.NewReader(markerText), int64(len(markerText)))
}

func readMarker(ctx context.Context, b Bucket, o Object) error {
	r, err := b.Get(ctx, o, 0, int64(len(markerText)))
	if err != nil {
		return fmt.Errorf("read %s: %w", o.Key, err)
	}
	defer r.Close()
	text := make([]byte, len(markerText))
	if _, err := io.ReadFull(r, text); err != nil || string(text) != markerText {
		return errors.Join(fmt.Errorf("%s is not what was written", o.Key), err)
	}
	return nil
}

// enqueueAll scans all object versions and queues those that may need to change tiers.
func (s *Service) enqueueAll(ctx context.Context) error {
	for _, shard := range kv.IndexShards(s.cfg.Store) {
		for _, family := range []byte{rows.FamObject, rows.FamVersion} {
			for rest := span([]byte{family}); rest.Lower != nil; {
				page, err := s.nextPage(ctx, shard, &rest, 1000)
				if err != nil {
					return err
				}
				if err := s.enqueuePage(ctx, shard, page); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *Service) enqueuePage(ctx context.Context, shard kv.Shard, page []row) (err error) {
	var b kv.Batch
	for _, r := range page {
		// A current version's key is a family byte, an 8-byte bucket ID and the object key.
		bucket, key := rows.BucketID(binary.BigEndian.Uint64(r.key[1:])), string(r.key[9:])
		if r.key[0] == rows.FamVersion {
			if _, key, _, _, err = rows.DecodeKeyed(r.key); err != nil {
				return err
			}
		}
		if err := s.enqueueRecord(ctx, &b, bucket, key, r.Data); err != nil {
			return err
		}
	}
	if len(b.Ops) == 0 {
		return nil
	}
	return s.commit(ctx, shard, &b)
}

// CheckReplacement returns an error if a target is a remote tier and open returns a different bucket. sameAddress means
// that only the access key can differ.
func (s *Service) CheckReplacement(
	ctx context.Context, target string, sameAddress bool, open func() (Bucket, error),
) error {
	all, err := s.settings(ctx)
	if err != nil || all.ofTarget(target) == nil {
		return err
	}
	b, err := open()
	if err == nil {
		// The marker object, written by Map, identifies the tier's bucket.
		err = readMarker(ctx, b, all.ofTarget(target).Marker)
	}
	if err != nil && !(sameAddress && errors.Is(err, fs.ErrNotExist)) {
		return errs.New(errs.Conflict, "", "the target is a remote tier, so its object data must stay reachable: %v",
			err)
	}
	return nil
}

// Remove stops using a target as a remote tier, if it is one. It fails while the tier has a storage class or data.
func (s *Service) Remove(ctx context.Context, target string) error {
	var removed *store
	err := update(ctx, s.cfg.Store, func(all *settings) error {
		if removed = all.ofTarget(target); removed == nil {
			return nil
		}
		if err := incarnation.Paused(s.cfg.Store); err != nil {
			return errs.New(errs.Conflict, "", "remote tiers are read-only: %v", err)
		}
		// A move increments the tier's object counter before it rechecks the class mapping. So either this check sees
		// the move, or the move sees that the tier is unmapped.
		switch bodies, err := s.sum(ctx, rowKey(tagBodies, []byte(target))); {
		case err != nil:
			return err
		case bodies > 0 || len(removed.Classes) > 0:
			return errs.New(errs.Conflict, "", "the target is a remote tier with %d storage classes and the data of "+
				"%d objects; see aureole admin cold unmap --help", len(removed.Classes), bodies)
		}
		all.Stores = slices.DeleteFunc(all.Stores, func(st *store) bool { return st == removed })
		return nil
	})
	if err == nil && removed != nil {
		if b, err := s.cfg.Bucket(ctx, target); err == nil {
			_ = b.Delete(ctx, removed.Marker, false) // the bucket may be gone
		}
	}
	return err
}
