package keypair

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Service generates, imports, lists and deletes key pairs.
type Service struct{ store kv.Store }

// NewService returns a Service that uses store.
func NewService(store kv.Store) *Service { return &Service{store} }

// Create generates a key pair and returns it with its private key, which is not stored.
func (s *Service) Create(
	ctx context.Context, account, name, kind string, format Format, set tags.Set,
) (Pair, string, error) {
	if err := checkName(name); err != nil {
		return Pair{}, "", err
	}
	// Check the name before generating the key, which takes time.
	if err := s.free(ctx, account, name); err != nil {
		return Pair{}, "", err
	}
	made, err := generate(kind)
	if err != nil {
		return Pair{}, "", err
	}
	private, err := made.encode(format, name)
	if err != nil {
		return Pair{}, "", err
	}
	p, err := s.put(ctx, account, Pair{
		Name: name, Type: kind, Fingerprint: made.fingerprint(), PublicKey: line(made.public, name),
	}, set)
	return p, private, err
}

// Import stores a public key.
func (s *Service) Import(ctx context.Context, account, name string, material []byte, set tags.Set) (Pair, error) {
	if err := checkName(name); err != nil {
		return Pair{}, err
	}
	public, kind, err := parsePublic(material)
	if err != nil {
		return Pair{}, err
	}
	fingerprint, err := importedFingerprint(public, kind)
	if err != nil {
		return Pair{}, err
	}
	return s.put(ctx, account, Pair{
		Name: name, Type: kind, Fingerprint: fingerprint, PublicKey: line(public, name),
	}, set)
}

func checkName(name string) error {
	const most = 255
	if name == "" || len(name) > most {
		return errs.New(errs.Invalid, BadValue,
			"Value for parameter KeyName is invalid. It must have between 1 and %d characters.", most)
	}
	for i := range len(name) {
		if name[i] < ' ' || name[i] > '~' {
			return errs.New(errs.Invalid, BadValue,
				"Value for parameter KeyName is invalid. Character sets beyond ASCII are not supported.")
		}
	}
	return nil
}

func duplicate(name string) error {
	return errs.New(errs.Exists, Duplicate, "The keypair '%s' already exists.", name).On(name)
}

func (s *Service) free(ctx context.Context, account, name string) error {
	_, err := s.store.Get(ctx, kv.Control, nameRow(account, name))
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return nil
	case err != nil:
		return errs.Wrap("keypair.Create", errs.Internal, err)
	}
	return duplicate(name)
}

func (s *Service) put(ctx context.Context, account string, p Pair, set tags.Set) (Pair, error) {
	p.ID, p.Created = ids.New(ids.KeyPair), time.Now().UTC().Truncate(time.Millisecond)
	var b kv.Batch
	b.IfAbsent(nameRow(account, p.Name))
	b.IfAbsent(idRow(account, p.ID))
	b.IfCounterAtMost(countRow(account), MaxPairs)
	b.Put(nameRow(account, p.Name), encode(p))
	b.Put(idRow(account, p.ID), []byte(p.Name))
	b.Add(countRow(account), 1)
	tags.Put(&b, account, p.ID, set)
	_, err := s.store.Commit(ctx, kv.Control, &b)
	var failed *kv.ConditionError
	switch {
	case errors.As(err, &failed) && failed.Kind == kv.CondAtMost:
		return Pair{}, errs.New(errs.Limit, LimitExceeded, "The maximum number of key pairs (%d) has been reached.",
			MaxPairs)
	case errors.Is(err, kv.ErrConditionFailed):
		return Pair{}, duplicate(p.Name)
	}
	return p, errs.Wrap("keypair.put", errs.Internal, err)
}

// Delete deletes the key pair with the given name, or with the given id if name is empty. If there is none, removed is
// false and err is nil.
func (s *Service) Delete(ctx context.Context, account, name, id string) (p Pair, removed bool, err error) {
	err = controlstore.UpdateView(ctx, s.store, "keypair.Delete", func(v kv.View, b *kv.Batch) (err error) {
		if name != "" {
			p, err = Get(v, account, name)
		} else {
			p, err = GetByID(v, account, id)
		}
		if err != nil {
			return err
		}
		b.IfExists(idRow(account, p.ID))
		b.Delete(nameRow(account, p.Name))
		b.Delete(idRow(account, p.ID))
		b.Add(countRow(account), -1)
		tags.Delete(b, account, p.ID)
		return nil
	})
	if errs.ReasonOf(err) == NotFound {
		return Pair{}, false, nil
	}
	return p, err == nil, err
}

// Tagged is a key pair and its tags.
type Tagged struct {
	Pair
	Tags tags.Set
}

// List returns the key pairs of an account and their tags, from one snapshot.
func (s *Service) List(ctx context.Context, account string) (_ []Tagged, err error) {
	v, err := s.store.View(ctx, kv.Control)
	if err != nil {
		return nil, errs.Wrap("keypair.List", errs.Internal, err)
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	pairs, err := list(v, account)
	if err != nil {
		return nil, errs.Wrap("keypair.List", errs.Internal, err)
	}
	all, err := tags.All(v, account, string(ids.KeyPair)+"-")
	if err != nil {
		return nil, errs.Wrap("keypair.List", errs.Internal, err)
	}
	out := make([]Tagged, len(pairs))
	for i, p := range pairs {
		out[i] = Tagged{p, all[p.ID]}
	}
	return out, nil
}

// TagRow implements tags.Owner.
func (s *Service) TagRow(v kv.View, account, id string) (row []byte, mine bool, err error) {
	if ids.Check(ids.KeyPair, id) != nil {
		return nil, false, nil
	}
	row = idRow(account, id)
	_, err = v.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, true, ids.NotFound(ids.KeyPair, id)
	}
	return row, true, errs.Wrap("keypair.TagRow", errs.Internal, err)
}

var _ tags.Owner = (*Service)(nil)
