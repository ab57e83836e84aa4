package kms

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/cipher"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowPrefix is the key prefix of all rows of this package.
const RowPrefix = "kms."

// Rows of the control shard. Other packages keep rows there too, hence the common prefix. All account ids have the same
// length.
const (
	rowPrefix = RowPrefix
	rowKey    = "kms.k" // id -> keyRecord
	rowAlias  = "kms.a" // account, alias -> id
	rowShared = "kms.s" // alias -> id, for shared keys
	rowCount  = "kms.n" // account -> counter of its keys
)

func keyRow(id string) []byte              { return []byte(rowKey + id) }
func aliasRow(account, name string) []byte { return []byte(rowAlias + account + name) }
func countRow(account string) []byte       { return []byte(rowCount + account) }
func sharedRow(name string) []byte         { return []byte(rowShared + name) }

// families declares which account's metadata budget each of this package's rows is charged to.
func families() []controlstore.Family {
	return []controlstore.Family{
		{Prefix: rowKey, Weight: controlstore.Parsed, Owner: controlstore.Field("a")},
		// Only the operator creates shared keys.
		{Prefix: rowShared, Unowned: true, Parent: func(_, id []byte) []byte { return keyRow(string(id)) }},
	}
}

// sealContext returns the context that a version of the material is encrypted with.
func sealContext(id string, version int) string { return fmt.Sprintf("%s%s#%d", rowKey, id, version) }

// A higher schema version marks records with fields that older releases must not ignore.
const (
	symmetricSchema controlstore.Schema = 2 // added key policies
	schema          controlstore.Schema = 3 // added asymmetric and HMAC keys
)

// encode returns the value of the key's row. Older nodes can still read the rows of symmetric keys.
func (k *keyRecord) encode() []byte {
	if k.keyType().IsSymmetric() {
		return symmetricSchema.Encode(k)
	}
	return schema.Encode(k)
}

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store  kv.Store
	Sealer *iam.Sealer
	Region string       // for ARNs; "" means us-east-1
	Logger *slog.Logger // nil discards the log

	Controllers *controller.Metrics       // nil disables metrics
	Pauses      *controller.Pauses        // the accounts whose keys are neither deleted nor rotated; may be nil
	Delegate    Delegate                  // needed and used only if Sealer is keyless
	RSASlots    *controller.FairSemaphore // for generating RSA keys; nil means a quarter of the CPUs
	Regions     *region.Service           // for multi-Region keys; may be nil
}

// Service manages the keys. It is safe for concurrent use. Close it before its store.
type Service struct {
	pauses *controller.Pauses
	store  kv.Store
	sealer *iam.Sealer
	region string
	log    *slog.Logger
	index  *controlstore.Index

	regions  *region.Service
	delegate Delegate // nil unless the sealer is keyless
	rsaSlots *controller.FairSemaphore
	uses     *controller.Controller[usedKey]

	gen    atomic.Uint64 // incremented when the cache is cleared; values that were read before must not be cached
	cached sync.Map      // row -> *key, or string for an alias
	added  atomic.Uint64 // counts insertions into cached

	cancel context.CancelFunc
	done   sync.WaitGroup
}

// key is a decoded key. It is never changed.
type key struct {
	keyRecord
	id       string
	revision kv.Index
	policy   *policy.Document

	// The key type determines which of these is set. On a compute-only node, none is.
	materials []cipher.AEAD
	private   func() (crypto.Signer, error)
	macKey    iam.Secret
}

// Open opens the key service.
func Open(ctx context.Context, c Config) (*Service, error) {
	if c.Store == nil || c.Sealer == nil || c.Sealer.Keyless() && c.Delegate == nil {
		return nil, errors.New("kms: config: store and sealer are needed, and a keyless sealer needs a delegate")
	}
	if c.Region == "" {
		c.Region = "us-east-1"
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Service{pauses: c.Pauses, store: c.Store, sealer: c.Sealer, region: c.Region, log: c.Logger}
	s.rsaSlots = cmp.Or(c.RSASlots, newRSASlots())
	s.regions = c.Regions
	s.regions.Replicate(serviceName, replicas{s})
	var err error
	s.index, err = controlstore.OpenIndex(ctx, c.Store, c.Logger, "keys",
		map[string]controlstore.Indexer{rowKey: indexKey})
	if err != nil {
		return nil, fmt.Errorf("kms: %w", err)
	}
	if c.Sealer.Keyless() {
		s.delegate = c.Delegate
	}
	// Background work runs until Close, so it must not be canceled with Open's ctx.
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	s.done.Go(func() { controlstore.Invalidate(background, s.store, s.log, s.clearCache, s.changed) })
	if s.delegate == nil {
		s.uses = controller.New(controller.Config[usedKey]{
			Name: "kms-key-usage", Reconcile: s.storeUse, Logger: s.log, Metrics: c.Controllers,
		})
		s.done.Go(func() { s.uses.Run(background) })
		s.done.Go(func() { s.maintainHourly(background, c.Controllers) })
	}
	return s, nil
}

// Close stops watching the metadata store.
func (s *Service) Close() error {
	s.cancel()
	s.done.Wait()
	s.index.Close()
	return nil
}

// key returns a key from the cache or the metadata store.
func (s *Service) key(ctx context.Context, id string) (*key, error) {
	row := keyRow(id)
	if k, ok := s.cached.Load(string(row)); ok {
		return k.(*key), nil
	}
	gen := s.gen.Load()
	v, err := s.store.Get(ctx, kv.Control, row)
	switch {
	case errors.Is(err, kv.ErrNotFound) && id == ManagedKey:
		return s.makeManaged(ctx, "", ManagedKey, "")
	case errors.Is(err, kv.ErrNotFound):
		return nil, notFound("Key '%s' does not exist", id)
	case err != nil:
		return nil, controlstore.Failed("kms.key", err)
	}
	k, err := s.decode(id, v.Data, v.Revision)
	if err != nil {
		return nil, err
	}
	s.cachePut(gen, string(row), k)
	return k, nil
}

// maxCached is the number of insertions after which the cache is cleared.
const maxCached = 16 << 10

// cachePut caches a value, unless the cache was cleared since gen was read.
func (s *Service) cachePut(gen uint64, row string, value any) {
	if s.added.Add(1)%maxCached == 0 {
		s.cached.Clear()
	}
	s.cached.Store(row, value)
	// Check after storing, so that a concurrent clearCache cannot leave a stale entry.
	if s.gen.Load() != gen {
		s.cached.CompareAndDelete(row, value)
	}
}

// clearCache clears the cache.
func (s *Service) clearCache() {
	s.gen.Add(1)
	s.cached.Clear()
}

// changed clears the cache if the row belongs to this package. Keys are few and change rarely.
func (s *Service) changed(row []byte) {
	if bytes.HasPrefix(row, []byte(rowPrefix)) {
		s.clearCache()
	}
}

// alias returns the id of the key that an alias refers to: one of the account, or a shared one. It returns "" if there
// is no such alias.
func (s *Service) alias(ctx context.Context, account, name string) (string, error) {
	id, err := s.lookup(ctx, aliasRow(account, name))
	if id == "" && err == nil && name != DefaultAlias {
		id, err = s.lookup(ctx, sharedRow(name))
	}
	return id, err
}

func (s *Service) lookup(ctx context.Context, row []byte) (string, error) {
	if id, ok := s.cached.Load(string(row)); ok {
		return id.(string), nil
	}
	gen := s.gen.Load()
	v, err := s.store.Get(ctx, kv.Control, row)
	if errors.Is(err, kv.ErrNotFound) {
		return "", nil
	} else if err != nil {
		return "", controlstore.Failed("kms.alias", err)
	}
	id := string(v.Data)
	s.cachePut(gen, string(row), id)
	return id, nil
}

// decode decodes the row of a key and decrypts its material.
func (s *Service) decode(id string, data []byte, rev kv.Index) (*key, error) {
	k := &key{id: id, revision: rev}
	if err := schema.Decode(data, &k.keyRecord); err != nil {
		return nil, fmt.Errorf("kms: key %s: %w", id, err)
	}
	if len(k.Materials) == 0 {
		return nil, fmt.Errorf("kms: key %s: %w: no material", id, controlstore.ErrMalformed)
	}
	for i, m := range k.Materials {
		// A node without the master key cannot decrypt the material.
		if s.delegate != nil {
			break
		}
		plain, err := s.sealer.Open(sealContext(id, i+1), m.Sealed)
		if err == nil {
			err = k.addMaterial(plain)
		}
		if err != nil {
			return nil, fmt.Errorf("kms: key %s, version %d: %w", id, i+1, err)
		}
	}
	// The system key has no account, and so no policy.
	if k.Account != "" {
		var err error
		if k.policy, err = parsePolicy(k.policyText(s.region)); err != nil {
			return nil, fmt.Errorf("kms: key %s: %w: %s", id, controlstore.ErrMalformed, err.Error())
		}
	}
	return k, nil
}

// rows calls fn for every key. It reads the keys of all accounts, so it must not be used for tenant requests.
func (s *Service) rows(ctx context.Context, fn func(*key) error) error {
	view, err := s.store.View(ctx, kv.Control)
	if err != nil {
		return controlstore.Failed("kms.rows", err)
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: []byte(rowKey), Upper: keys.PrefixEnd([]byte(rowKey))})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var k *key
		if k, err = s.decode(string(it.Key()[len(rowKey):]), it.Value(), it.Revision()); err == nil {
			err = fn(k)
		}
	}
	return errors.Join(err, it.Close())
}
