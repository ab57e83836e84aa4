package kms

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Key describes a key.
type Key struct {
	Type
	ID          string
	ARN         string // "" for the system key
	Account     string
	Description string
	Aliases     []string
	Managed     bool // created on demand
	Shared      bool // all accounts may use it
	Enabled     bool
	Created     time.Time
	Rotated     time.Time // when its newest material was created
	Versions    int       // number of versions of its material

	Deletion     time.Time // when it is to be deleted, or zero
	RotationDays int       // period of automatic rotation, or 0
	NextRotation time.Time

	Current     int    // version of the material that encrypts
	Related     string // region of the related multi-Region key, or ""
	Replica     bool
	WaitingDays int // if not 0, the deletion waits for that of the replica key, and then for this many days

	key    *key
	region string
}

// Tags returns the tags of the key.
func (k *Key) Tags() map[string]string { return maps.Clone(k.key.Tags) }

// unix returns a stored time. 0 is the zero time.
func unix(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

func (s *Service) describe(k *key) Key {
	out := Key{
		ID: k.id, Account: k.Account, Description: k.Description, Aliases: slices.Clone(k.Aliases),
		Managed: k.Managed, Shared: k.Shared, Enabled: !k.Disabled, Created: time.Unix(k.Created, 0).UTC(),
		Rotated: time.Unix(k.Materials[len(k.Materials)-1].Created, 0).UTC(), Versions: len(k.Materials),
		Deletion: unix(k.Deletion), RotationDays: k.RotationDays, NextRotation: unix(k.NextRotation), key: k,
		region: s.region, Type: k.keyType(),
		Current: k.current(), Related: s.relatedRegion(k), Replica: s.isReplica(k), WaitingDays: k.WaitingDays,
	}
	if k.Account != "" {
		out.ARN = s.ARN(k.Account, k.id)
	}
	return out
}

// Resolve returns the key that a name refers to. A name that is not an ARN is looked up in the given account. The empty
// name means the account's default key, which Resolve creates if it does not exist.
func (s *Service) Resolve(ctx context.Context, account, name string) (Key, error) {
	k, err := s.resolve(ctx, account, name)
	if err != nil {
		return Key{}, err
	}
	return s.describe(k), nil
}

// Find is like Resolve, but accepts only the forms of names that AWS accepts.
func (s *Service) Find(ctx context.Context, account, name string) (Key, error) {
	if !keyName.MatchString(name) && !strings.HasPrefix(name, aliasPrefix) && !strings.HasPrefix(name, "arn:") {
		return Key{}, notFound("Invalid keyId '%.256s'", name)
	}
	return s.Resolve(ctx, account, name)
}

// Foreign reports whether name is an ARN of another account than the given one.
func Foreign(account, name string) bool {
	r, _ := parseRef(account, name) // the account is set even if the rest is malformed
	return r.account != account
}

func (s *Service) resolve(ctx context.Context, account, name string) (*key, error) {
	if name == ManagedKey {
		return s.key(ctx, ManagedKey)
	}
	r, err := parseRef(account, cmp.Or(name, DefaultAlias))
	if err != nil {
		return nil, err
	}
	if r.alias != "" {
		if r.id, err = s.alias(ctx, r.account, r.alias); err != nil {
			return nil, err
		}
		// An AWS managed key, such as alias/aws/s3, is created when its own account first uses it.
		if r.id == "" && managedAliases[r.alias] != "" && r.account == account {
			return s.makeManaged(ctx, account, newID(), r.alias)
		}
		if r.id == "" {
			return nil, notFound("Alias arn:aws:kms:%s:%s:%s is not found.", s.region, r.account, r.alias)
		}
	}
	k, err := s.key(ctx, r.id)
	if err != nil || k.Account != r.account && !k.Shared {
		if err == nil || errs.ReasonOf(err) == NotFound {
			err = notFound("Key '%s' does not exist", s.ARN(r.account, r.id))
		}
		return nil, err
	}
	return k, nil
}

// NewKey holds the parameters of CreateKey.
type NewKey struct {
	Type        Type // zero means a symmetric key
	Account     string
	Alias       string // "" for none; the prefix alias/ may be missing
	Shared      bool   // all accounts may use the key, also by its alias
	Description string
	Policy      Policy // zero means the default
	Tags        map[string]string
	MultiRegion bool
}

func (n *NewKey) record(t Type) keyRecord {
	rec := keyRecord{
		Account: n.Account, Description: n.Description, Shared: n.Shared, Policy: n.Policy.text, Named: n.Policy.named,
		Tags: n.Tags, LastUsed: time.Now().Unix(),
	}
	if !t.IsSymmetric() {
		rec.Spec, rec.Usage = t.Spec, t.Usage
	}
	return rec
}

// maxDescription is AWS's limit.
const maxDescription = 8192

func checkDescription(text string) error {
	if utf8.RuneCountInString(text) > maxDescription {
		return invalid("A description can have at most %d characters", maxDescription)
	}
	return nil
}

// CreateKey creates a key.
func (s *Service) CreateKey(ctx context.Context, n NewKey) (Key, error) {
	if err := cmp.Or(iam.CheckAccountID(n.Account), checkDescription(n.Description)); err != nil {
		return Key{}, err
	}
	if n.Alias != "" {
		if !strings.HasPrefix(n.Alias, aliasPrefix) {
			n.Alias = aliasPrefix + n.Alias
		}
		if !validAlias(n.Alias) || strings.HasPrefix(n.Alias, reservedPrefix) {
			return Key{}, invalid(
				"%q is not a valid alias name: use letters, digits, / _ and -, not beginning with alias/aws/", n.Alias)
		}
	}
	if err := checkTags(n.Tags); err != nil {
		return Key{}, err
	}
	t := n.Type.WithDefaults()
	of, err := t.check()
	if err != nil {
		return Key{}, err
	}
	material, err := s.generate(ctx, n.Account, of)
	if err != nil {
		return Key{}, err
	}
	// The context may supply the id in advance; see package preset.
	id := cmp.Or(preset.Of(ctx).ID, newID())
	if n.MultiRegion {
		id = MultiRegionID(id)
	}
	k, err := s.create(ctx, id, n.record(t), n.Alias, material)
	if errors.Is(err, kv.ErrConditionFailed) {
		return Key{}, errs.New(errs.Exists, AlreadyExists, "An alias with the name %s already exists", n.Alias)
	}
	if err != nil {
		return Key{}, err
	}
	return s.describe(k), nil
}

// makeManaged creates a key on demand. If another call has created the key meanwhile, it returns that key.
func (s *Service) makeManaged(ctx context.Context, account, id, alias string) (*key, error) {
	material := NewDataKey()
	k, err := s.create(ctx, id, keyRecord{Account: account, Managed: true, LastUsed: time.Now().Unix()}, alias,
		material[:])
	if !errors.Is(err, kv.ErrConditionFailed) {
		return k, err
	}
	s.clearCache()
	// Only the system key has no alias. Read its row directly, because s.key may call makeManaged.
	if alias == "" {
		v, err := s.store.Get(ctx, kv.Control, keyRow(id))
		if err != nil {
			return nil, controlstore.Failed("kms.key", err)
		}
		return s.decode(id, v.Data, v.Revision)
	}
	if id, err = s.alias(ctx, account, alias); err != nil {
		return nil, err
	}
	return s.key(ctx, id)
}

// create stores a new key. It returns kv.ErrConditionFailed if the id or the alias exists.
func (s *Service) create(ctx context.Context, id string, rec keyRecord, alias string, material []byte) (*key, error) {
	rec.Created = cmp.Or(rec.Created, time.Now().Unix())
	if material != nil { // a replica key or a restored key comes with its materials
		rec.Materials = []materialRecord{s.sealMaterial(id, 1, material)}
	}
	var b kv.Batch
	if !rec.Managed {
		b.IfCounterAtMost(countRow(rec.Account), MaxKeys)
		b.Add(countRow(rec.Account), 1)
	}
	b.IfAbsent(keyRow(id))
	if alias != "" {
		rec.Aliases = []string{alias}
		b.IfAbsent(aliasRow(rec.Account, alias))
		b.Put(aliasRow(rec.Account, alias), []byte(id))
		if rec.Shared {
			b.IfAbsent(sharedRow(alias))
			b.Put(sharedRow(alias), []byte(id))
		}
	}
	data := rec.encode()
	b.Put(keyRow(id), data)
	controlstore.AddCondition(ctx, &b)
	res, err := s.store.Commit(ctx, kv.Control, &b)
	s.clearCache()
	if failed, ok := errors.AsType[*kv.ConditionError](err); ok && failed.Kind == kv.CondAtMost {
		return nil, errs.New(errs.Limit, LimitExceeded, "An account can have at most %d keys.", MaxKeys)
	} else if errors.Is(err, kv.ErrConditionFailed) {
		return nil, err
	} else if err != nil {
		return nil, controlstore.Failed("kms.create", err)
	}
	return s.decode(id, data, res.Index)
}

// SetEnabled enables or disables a key. The system key cannot be disabled.
func (s *Service) SetEnabled(ctx context.Context, account, name string, enabled bool) (Key, error) {
	return s.change(ctx, account, name, func(k *key) error {
		if k.id == ManagedKey && !enabled {
			return invalid("The server's own key cannot be disabled")
		}
		k.Disabled = !enabled
		return s.checkNotPending(k)
	})
}

// SetDescription replaces the description of a key.
func (s *Service) SetDescription(ctx context.Context, of Key, text string) error {
	return s.update(ctx, of, func(k *key) error {
		k.Description = text
		return s.checkNotPending(k)
	})
}

// Tag adds tags to a key, or replaces their values.
func (s *Service) Tag(ctx context.Context, of Key, tags map[string]string) error {
	return s.update(ctx, of, func(k *key) error {
		maps.Copy(k.Tags, tags)
		return cmp.Or(s.checkNotPending(k), checkTags(k.Tags))
	})
}

// Untag removes tags from a key.
func (s *Service) Untag(ctx context.Context, of Key, names []string) error {
	return s.update(ctx, of, func(k *key) error {
		for _, name := range names {
			delete(k.Tags, name)
		}
		return s.checkNotPending(k)
	})
}

var tagRules = tags.Rules{
	Reserved: tags.Refusal{Reason: "TagException", Message: "Tags beginning with aws: are reserved"},
	TooMany:  tags.Refusal{Reason: "TagException", Message: "Too many tags"},
}

func checkTags(all map[string]string) error {
	_, err := tagRules.Add(nil, tags.FromMap(all))
	return err
}
