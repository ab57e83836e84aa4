package iam

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/attempts"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store  kv.Store
	Sealer *Sealer
	Logger *slog.Logger // nil discards the log
	Root   RootOptions
	Random io.Reader // source of ids and secrets; nil means crypto/rand

	// Closures tracks the closed accounts. If nil, a closed account's shared resources stay accessible.
	Closures *closure.Set
	// Sharing returns how an account is shared with a paired region. It must not block. If nil, no account is shared.
	Sharing func(account string) Sharing

	// Replica is the node's own copy of Store, which can be read without a quorum; nil means Store.
	Replica kv.Store
	// CacheBytes bounds the accounts in memory; 0 means DefaultCacheBytes. A row counts as its stored size plus 256
	// bytes, and an account as at most 1 MiB. A compute-only host keeps all rows replicated to it.
	CacheBytes int

	DemandMFA Demand // whose sign-ins need MFA; "" means nobody's

	PlainHTTP bool         // also allow identity providers on other hosts without TLS
	Egress    egress.Guard // restricts connections to identity providers, except the root's
}

// RootOptions holds the root's access key and account id, if the operator sets them.
type RootOptions struct {
	AccessKeyID string // together with Secret, or empty
	Secret      Secret
	AccountID   string // if empty, generated on the first start and kept on later ones
}

// Validate returns an error if c is invalid.
func (c Config) Validate() error {
	switch {
	case c.Store == nil:
		return errors.New("iam: no store")
	case c.CacheBytes < 0:
		return errors.New("iam: the size of the cache is negative")
	case c.Sealer == nil:
		return errors.New("iam: no sealer")
	case (c.Root.AccessKeyID == "") != c.Root.Secret.IsZero():
		return invalid("The root access key id and secret must be specified together.")
	}
	if c.Root.AccessKeyID != "" {
		if err := errors.Join(CheckAccessKeyID(c.Root.AccessKeyID), CheckSecret(c.Root.Secret)); err != nil {
			return fmt.Errorf("iam: the root's key: %w", err)
		}
	}
	if c.Root.AccountID != "" {
		return CheckAccountID(c.Root.AccountID)
	}
	return nil
}

// Service manages accounts, users and access keys, and authorizes requests. It is safe for concurrent use. Close it
// before its store.
type Service struct {
	Sessions      *SessionIssuer
	SignIns       *SignIns
	MFA           *MFADevices
	Certificates  *Certificates
	LinkedRoles   *LinkedRoles
	AddedPolicies *AddedPolicies

	store  kv.Store
	sealer *Sealer
	log    *slog.Logger
	make   idGenerator
	demand Demand

	closures *closure.Set
	sharing  func(account string) Sharing
	cache    *cache
	writer   chan struct{} // held during a change
	writers  accountLocks  // per-account lock, taken before writer
	hashing  sync.Mutex    // held while a password is hashed, which takes much memory
	hashers  accountLocks  // per-account lock, taken before hashing
	sessions sessionCache
	stop     func() // stops the writer of last-used times and waits for it

	evaluations sync.Pool // holds zeroed *evaluation
	costlySteps atomic.Int64
}

// Open reads all accounts if they are few, and otherwise only the root's. It creates the root account on the first
// start, and then watches the metadata store. It returns ErrNodeKey if the secrets were encrypted with another key.
func Open(ctx context.Context, c Config) (*Service, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Random == nil {
		c.Random = rand.Reader
	}
	if c.Sharing == nil {
		c.Sharing = func(string) Sharing { return Sharing{} }
	}
	s := &Service{
		store: c.Store, sealer: c.Sealer, log: c.Logger, make: idGenerator{c.Random}, writer: make(chan struct{}, 1),
		demand: c.DemandMFA, closures: c.Closures, sharing: c.Sharing,
	}
	s.MFA = &MFADevices{s}
	s.Sessions = &SessionIssuer{s, &oidc.Verifier{PlainHTTP: c.PlainHTTP, Egress: c.Egress}}
	s.SignIns = &SignIns{s, attempts.NewLimiter(), attempts.NewLimiter()}
	s.Certificates, s.LinkedRoles, s.AddedPolicies = &Certificates{s}, &LinkedRoles{s}, &AddedPolicies{s}
	s.cache = &cache{
		store: c.Store, replica: cmp.Or(c.Replica, c.Store), sealer: c.Sealer, log: c.Logger,
		saveSoon: make(chan struct{}, 1),
	}
	// On a compute-only node the limit stays 0, which disables eviction.
	if kv.ShareOf(c.Store) == nil && !c.Sealer.Keyless() {
		s.cache.limit = cmp.Or(c.CacheBytes, DefaultCacheBytes)
	}
	if err := s.cache.open(ctx); err != nil {
		return nil, fmt.Errorf("iam: %w", err)
	}
	if err := s.ensureRoot(ctx, c.Root); err != nil {
		s.cache.close()
		return nil, err
	}
	s.stop = s.startSavingUsage(ctx)
	return s, nil
}

// Close stops watching the metadata store. The Service still serves reads from its cache.
func (s *Service) Close() {
	s.stop()
	s.cache.close()
}

// Secret returns the credential of an access key. If there is no such key, the error is an *errs.E with the reason
// InvalidAccessKeyID.
func (s *Service) Secret(_ context.Context, accessKeyID string) (Credential, error) {
	return s.secret(accessKeyID, true)
}

// secret implements Secret. Without load, the key's account is not loaded before the principal is used.
func (s *Service) secret(accessKeyID string, load bool) (Credential, error) {
	s.cache.RLock()
	c, ok := s.cache.dir.creds[accessKeyID]
	s.cache.RUnlock()
	if !ok {
		k, err := s.cache.key(accessKeyID)
		if err == nil && k.ID != "" && !k.Off {
			c, ok, err = s.cache.credential(k, load)
		}
		if err != nil {
			return Credential{}, err
		}
	}
	if !ok || s.sealer.Keyless() {
		return Credential{}, unknownKey(accessKeyID)
	}
	// Mark the account as recently used, to delay its eviction.
	c.account.Touch()
	return c.Credential, nil
}

func unknownKey(id string) error {
	const shown = 128
	id = string([]byte(id[:min(len(id), shown)])) // copied, because it may share memory with a request
	return &errs.E{Op: "iam.Secret", Kind: errs.Unauthenticated, Reason: InvalidAccessKeyID, Resource: id,
		Msg:    "The AWS Access Key Id you provided does not exist in our records.",
		Detail: map[string]string{"AWSAccessKeyId": id}}
}

// Root returns the root's access key id and credential.
func (s *Service) Root() (accessKeyID string, c Credential) {
	s.cache.RLock()
	defer s.cache.RUnlock()
	accessKeyID = s.cache.dir.root.Key
	return accessKeyID, s.cache.dir.creds[accessKeyID].Credential
}

// Account returns an account by its id.
func (s *Service) Account(_ context.Context, id string) (Account, error) {
	a, err := s.cache.account(id)
	if a.ID == "" {
		return Account{}, cmp.Or(err, noAccount(id))
	}
	return a.public(), nil
}

// FindAccount returns an account by its id or its alias.
func (s *Service) FindAccount(ctx context.Context, idOrAlias string) (Account, error) {
	id, err := s.cache.findAccount(idOrAlias)
	if err != nil {
		return Account{}, err
	}
	return s.Account(ctx, id)
}

// AccountByCanonicalID returns an account by its canonical id, which S3's grants use.
func (s *Service) AccountByCanonicalID(ctx context.Context, canonical string) (Account, error) {
	var a accountRecord
	id, err := s.cache.unlessCached(rowCanonical, canonical, func(d *directory) bool {
		a = d.accounts[d.byCanon[canonical]]
		return a.ID != ""
	})
	switch {
	case id != nil:
		return s.Account(ctx, string(id))
	case a.ID == "":
		return Account{}, cmp.Or(err, noAccount(canonical))
	}
	return a.public(), nil
}

// AccountByEmail returns the account that was created with an e-mail address. The spelling must match exactly. If
// several accounts have the address, none is found.
func (s *Service) AccountByEmail(_ context.Context, address string) (Account, error) {
	if address == "" {
		return Account{}, noAccount(address)
	}
	ids, err := s.cache.withEmail(address)
	if err != nil {
		return Account{}, err
	}
	var found []accountRecord
	for _, id := range ids {
		if a, err := s.cache.account(id); err != nil {
			return Account{}, err
		} else if a.Email == address {
			found = append(found, a)
		}
	}
	if len(found) != 1 {
		return Account{}, noAccount(address)
	}
	return found[0].public(), nil
}

func noAccount(id string) error {
	return errs.New(errs.NotFound, NoSuchEntity, "There is no account %q.", id).On(id)
}

// Sealer returns the Sealer of the Config, for services that store secrets of their own.
func (s *Service) Sealer() *Sealer { return s.sealer }
