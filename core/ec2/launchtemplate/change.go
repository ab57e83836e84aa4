package launchtemplate

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const limitExceeded errs.Reason = "LaunchTemplateLimitExceeded"

var validName = regexp.MustCompile(`^[a-zA-Z0-9()./_-]{3,}$`)

// change calls f with a template and a batch, and commits the changes of both.
func (s *Service) change(
	ctx context.Context, r Ref, f func(kv.View, *kv.Batch, *Template) error,
) (t Template, err error) {
	err = controlstore.UpdateView(ctx, s.store, "launchtemplate.change", func(v kv.View, b *kv.Batch) (err error) {
		if t, err = find(v, r); err == nil {
			err = f(v, b, &t)
			b.IfRevision(templateRow(r.Account, t.ID), t.revision)
			b.Put(templateRow(r.Account, t.ID), encode(t))
		}
		return err
	})
	return t, err
}

// add gives a version the next number and adds it to b.
func (s *Service) add(b *kv.Batch, account string, t *Template, v *Version) error {
	t.Last++
	v.Number, t.Versions = t.Last, append(t.Versions, t.Last)
	if len(t.Versions) > MaxVersions || len(encode(v)) > MaxData {
		return errs.New(errs.Limit, limitExceeded, "A launch template has at most %d versions of %d bytes each.",
			MaxVersions, MaxData)
	}
	row := versionRow(account, t.ID, v.Number)
	b.Put(row, s.encodeVersion(row, v))
	return nil
}

// Create creates a template with its first version.
func (s *Service) Create(
	ctx context.Context, account, name string, first Version, set tags.Set, token idempotency.Token,
) (t Template, err error) {
	if len(name) > 128 || !validName.MatchString(name) {
		return t, errs.New(errs.Invalid, "InvalidLaunchTemplateName.MalformedException",
			"A launch template name must be between 3 and 128 characters, and may contain letters, numbers, and the "+
				"following characters: - ( ) . / _.")
	}
	err = controlstore.UpdateView(ctx, s.store, "launchtemplate.Create", func(v kv.View, b *kv.Batch) error {
		made, seen, err := token.Lookup(v)
		if err == nil && seen {
			t, err = find(v, Ref{Account: account, ID: made[0]})
		}
		if err != nil || seen {
			return err
		}
		if _, err := v.Get(nameRow(account, name)); !errors.Is(err, kv.ErrNotFound) {
			return cmp.Or[error](err,
				errs.New(errs.Exists, "InvalidLaunchTemplateName.AlreadyExistsException",
					"Launch template name already in use."))
		}
		if n, err := controlstore.Counter(v, countRow(account)); err != nil || n >= MaxTemplates {
			return cmp.Or[error](err,
				errs.New(errs.Limit, limitExceeded, "An account has at most %d launch templates.", MaxTemplates))
		}
		t = Template{
			ID: ids.New(ids.LaunchTemplate), Name: name, Created: first.Created, CreatedBy: first.CreatedBy, Default: 1,
		}
		err = s.add(b, account, &t, &first)
		b.IfAbsent(nameRow(account, name))
		b.IfCounterAtMost(countRow(account), MaxTemplates)
		b.Add(countRow(account), 1)
		b.Put(nameRow(account, name), encode(t.ID))
		b.Put(templateRow(account, t.ID), encode(t))
		tags.Put(b, account, t.ID, set)
		token.Record(b, t.ID)
		return err
	})
	t.Tags = set
	return t, err
}

// AddVersion adds a version to a template and sets its number.
func (s *Service) AddVersion(ctx context.Context, r Ref, version *Version, token idempotency.Token) (Template, error) {
	return s.change(ctx, r, func(v kv.View, b *kv.Batch, t *Template) error {
		made, seen, err := token.Lookup(v)
		switch {
		case err != nil:
		case seen:
			version.Number, err = t.number(made[0])
		default:
			err = s.add(b, r.Account, t, version)
			token.Record(b, strconv.FormatInt(version.Number, 10))
		}
		return err
	})
}

// SetDefault makes a version the default.
func (s *Service) SetDefault(ctx context.Context, r Ref, version string) (Template, error) {
	return s.change(ctx, r, func(_ kv.View, _ *kv.Batch, t *Template) (err error) {
		if t.Default, err = t.number(version); err != nil {
			return errs.New(errs.NotFound, errs.ReasonOf(err),
				"The launch template version %.32s is not found for the specified launch template.", version)
		}
		return nil
	})
}

// DeleteVersions deletes those of the given versions that exist and are not the default, and returns their numbers.
func (s *Service) DeleteVersions(ctx context.Context, r Ref, numbers []int64) (t Template, deleted []int64, err error) {
	t, err = s.change(ctx, r, func(_ kv.View, b *kv.Batch, t *Template) error {
		deleted = nil
		for _, n := range numbers {
			if i := slices.Index(t.Versions, n); i >= 0 && n != t.Default {
				t.Versions, deleted = slices.Delete(t.Versions, i, i+1), append(deleted, n)
				b.Delete(versionRow(r.Account, t.ID, n))
			}
		}
		return nil
	})
	return t, deleted, err
}

// Delete deletes a template and its versions.
func (s *Service) Delete(ctx context.Context, r Ref) (t Template, err error) {
	err = controlstore.UpdateView(ctx, s.store, "launchtemplate.change", func(v kv.View, b *kv.Batch) (err error) {
		if t, err = find(v, r); err != nil {
			return err
		}
		b.IfRevision(templateRow(r.Account, t.ID), t.revision)
		b.Delete(templateRow(r.Account, t.ID))
		b.Delete(nameRow(r.Account, t.Name))
		b.Add(countRow(r.Account), -1)
		for _, n := range t.Versions {
			b.Delete(versionRow(r.Account, t.ID, n))
		}
		tags.Delete(b, r.Account, t.ID)
		return nil
	})
	return t, err
}
