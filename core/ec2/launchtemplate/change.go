package launchtemplate

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const limitExceeded errs.Reason = "LaunchTemplateLimitExceeded"

var validName = regexp.MustCompile(`^[a-zA-Z0-9()./_-]{3,}$`)

// change calls f with a template, and commits the template with the other changes of f.
func (s *Service) change(ctx context.Context, r Ref, f func(table.Tx, *Template) error) (t Template, err error) {
	err = s.store.Update(ctx, r.Account, func(tx table.Tx) (err error) {
		if t, err = find(tx.View, r); err != nil {
			return err
		}
		if err := f(tx, &t); err != nil {
			return err
		}
		return templates.Put(tx, t.ID, &t)
	})
	return t, err
}

// add assigns the next version number and stores the version.
func (s *Service) add(tx table.Tx, t *Template, v *Version) error {
	t.Last++
	v.Number, t.Versions, t.LatestBy = t.Last, append(t.Versions, t.Last), nil
	data := storedVersion{Version: *v}
	data.Author = nil // the author does not count toward MaxData
	value, err := versions.Encode(&data)
	if err != nil {
		return err
	}
	if len(t.Versions) > MaxVersions || len(value) > MaxData {
		return errs.New(errs.Limit, limitExceeded, "A launch template can have at most %d versions of %d bytes each.",
			MaxVersions, MaxData)
	}
	return s.putVersion(tx, t.ID, v)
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
	err = s.store.Update(ctx, account, func(tx table.Tx) error {
		id, made, err := templates.Create(tx, token, func() (string, *Template, error) {
			if taken, err := idsByName.Get(tx.View, account, name); taken != nil || err != nil {
				return "", nil, cmp.Or[error](err, errs.New(errs.Exists,
					"InvalidLaunchTemplateName.AlreadyExistsException", "Launch template name already in use."))
			}
			t := &Template{
				ID: ids.New(ids.LaunchTemplate), Name: name, Created: first.Created, CreatedBy: first.CreatedBy,
				Default: 1, Tags: set,
			}
			if err := s.add(tx, t, &first); err != nil {
				return "", nil, err
			}
			return t.ID, t, idsByName.Put(tx, name, &t.ID)
		})
		if err != nil {
			return err
		}
		if made == nil {
			// A retry after the template was deleted fails with NotFound.
			_, err = find(tx.View, Ref{Account: account, ID: id})
			return err
		}
		t = *made
		return nil
	})
	return t, err
}

// AddVersion adds a version to a template and sets its number.
func (s *Service) AddVersion(ctx context.Context, r Ref, version *Version, token idempotency.Token) (Template, error) {
	return s.change(ctx, r, func(tx table.Tx, t *Template) error {
		made, seen, err := token.Lookup(tx.View)
		switch {
		case err != nil:
		case seen:
			version.Number, err = t.number(made[0])
		default:
			err = s.add(tx, t, version)
			token.Record(tx.Batch, strconv.FormatInt(version.Number, 10))
		}
		return err
	})
}

// SetDefault makes a version the default.
func (s *Service) SetDefault(ctx context.Context, r Ref, version string, by iam.Author) (Template, error) {
	return s.change(ctx, r, func(_ table.Tx, t *Template) (err error) {
		t.DefaultBy = &by
		if t.Default, err = t.number(version); err != nil {
			return errs.New(errs.NotFound, errs.ReasonOf(err),
				"The launch template version %.32s is not found for the specified launch template.", version)
		}
		return nil
	})
}

// DeleteVersions deletes those of the given versions that exist and are not the default, and returns their numbers.
func (s *Service) DeleteVersions(
	ctx context.Context, r Ref, numbers []int64, by iam.Author,
) (t Template, deleted []int64, err error) {
	t, err = s.change(ctx, r, func(tx table.Tx, t *Template) error {
		deleted = nil
		for _, n := range numbers {
			if i := slices.Index(t.Versions, n); i >= 0 && n != t.Default {
				if n == t.Latest() {
					t.LatestBy = &by
				}
				t.Versions, deleted = slices.Delete(t.Versions, i, i+1), append(deleted, n)
				tx.Batch.Delete(versions.Key(r.Account, versionName(t.ID, n)))
			}
		}
		return nil
	})
	return t, deleted, err
}

// Delete deletes a template and its versions.
func (s *Service) Delete(ctx context.Context, r Ref) (t Template, err error) {
	err = s.store.Update(ctx, r.Account, func(tx table.Tx) (err error) {
		if t, err = find(tx.View, r); err != nil {
			return err
		}
		for _, n := range t.Versions {
			tx.Batch.Delete(versions.Key(r.Account, versionName(t.ID, n)))
		}
		if err := idsByName.Delete(tx, t.Name); err != nil {
			return err
		}
		return templates.Delete(tx, t.ID)
	})
	return t, err
}
