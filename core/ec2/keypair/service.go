package keypair

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Service generates, imports, lists and deletes key pairs.
type Service struct{ store table.Store }

// NewService returns a Service that uses store.
func NewService(store table.Store) *Service { return &Service{store} }

// Create generates a key pair and returns it with its private key, which is not stored.
func (s *Service) Create(
	ctx context.Context, account, name, kind string, format Format, set tags.Set,
) (Pair, string, error) {
	if err := checkName(name); err != nil {
		return Pair{}, "", err
	}
	// Check the name before generating the key, which takes time.
	if err := s.checkNameFree(ctx, account, name); err != nil {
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

func (s *Service) checkNameFree(ctx context.Context, account, name string) error {
	_, err := s.store.KV.Get(ctx, kv.Control, nameRow(account, name))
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
	return p, s.store.Update(ctx, account, func(tx table.Tx) error {
		if _, err := tx.View.Get(nameRow(account, p.Name)); !errors.Is(err, kv.ErrNotFound) {
			return cmp.Or(err, duplicate(p.Name))
		}
		tx.Batch.IfAbsent(nameRow(account, p.Name))
		tx.Batch.Put(nameRow(account, p.Name), encode(p))
		tx.Batch.Put(idRow(account, p.ID), []byte(p.Name))
		tags.Put(tx.Batch, account, p.ID, set)
		return tx.Charge(Quota, 1)
	})
}

// Delete deletes the key pair with the given name, or with the given id if name is empty. If there is none, removed is
// false and err is nil.
func (s *Service) Delete(ctx context.Context, account, name, id string) (p Pair, removed bool, err error) {
	err = s.store.Update(ctx, account, func(tx table.Tx) (err error) {
		v, b := tx.View, tx.Batch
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
		tags.Delete(b, account, p.ID)
		return tx.Charge(Quota, -1)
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
	v, err := s.store.KV.View(ctx, kv.Control)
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
