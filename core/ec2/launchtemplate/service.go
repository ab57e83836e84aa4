// Package launchtemplate keeps the launch templates of accounts and their versions. A version never changes, and its
// number is never used again. Every change is one commit. The package does not know what the parameters of a version
// mean, except that UserData is secret.
package launchtemplate

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Limits.
const (
	MaxVersions = 1000     // per template
	MaxData     = 48 << 10 // bytes of a version
)

var (
	templates = table.Table[Template]{ // keyed by id
		Prefix: RowPrefix, EC2Tags: func(t *Template) *tags.Set { return &t.Tags },
		Quota: quota.Define(quota.Spec{
			Name: "launch-templates", Default: 5000, Reason: limitExceeded, Counter: "launch.c*",
			Message: "An account can have at most %d launch templates.",
		}),
		Authority: templateAuthority,
	}
	idsByName = table.Table[string]{Prefix: "launch.n", NoAuthority: true}
	versions  = table.Table[storedVersion]{ // keyed by versionName
		Prefix: "launch.v", Secrets: func(v *storedVersion) []*[]byte { return []*[]byte{&v.SealedUserData} },
		NoAuthority: true,
	}
)

// RowPrefix is the key prefix of template rows, and is followed by the account ID. Every change to a template or its
// versions writes the template's row.
const RowPrefix = "launch.t"

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(templates.Declaration(), idsByName.Declaration(), versions.Declaration())
}

// Template is a launch template.
type Template struct {
	ID, Name  string
	Created   time.Time
	CreatedBy string
	Default   int64
	Versions  []int64  // ascending; never empty, because the default cannot be deleted
	Last      int64    // the highest version number ever assigned
	Tags      tags.Set `json:"-"`

	// The principals who last changed the default version, and who last made an older version the latest. Both may be
	// nil.
	DefaultBy, LatestBy *iam.Author `json:",omitempty"`
}

// Version is a version of a template.
type Version struct {
	Number      int64
	Description string
	Created     time.Time
	CreatedBy   string
	Parameters  map[string]string // parameters of RunInstances
	Author      *iam.Author       `json:",omitempty"` // nil if an older release has stored the version
}

// Ref identifies a template of an account by its id, or by its name if ID is empty.
type Ref struct{ Account, ID, Name string }

// Service manages the templates. It is safe for concurrent use.
type Service struct {
	store  table.Store
	sealer *iam.Sealer
}

// NewService returns a Service that uses store, and seals user data with sealer.
func NewService(store table.Store, sealer *iam.Sealer) *Service { return &Service{store, sealer} }

func versionName(id string, n int64) string { return string(keys.AppendUint64([]byte(id), uint64(n))) }

// NameNotFound is the error reason for an unknown template name.
const NameNotFound errs.Reason = "InvalidLaunchTemplateName.NotFoundException"

func find(v kv.View, r Ref) (Template, error) {
	if r.ID == "" {
		id, err := idsByName.Get(v, r.Account, r.Name)
		if id == nil {
			return Template{}, cmp.Or[error](err, errs.New(errs.NotFound, NameNotFound,
				"The specified launch template, with template name %.128s, does not exist.", r.Name))
		}
		r.ID = *id
	}
	t, err := templates.Get(v, r.Account, r.ID)
	if t == nil {
		return Template{}, cmp.Or[error](err, errs.New(errs.NotFound, ids.LaunchTemplate.Names().Absent,
			"The specified launch template, with template ID %s, does not exist.", r.ID))
	}
	return *t, err
}

// Latest returns the number of the newest version.
func (t *Template) Latest() int64 { return t.Versions[len(t.Versions)-1] }

// number resolves a version name to an existing version number. The name is a number, $Latest or $Default. Empty means
// $Default.
func (t *Template) number(name string) (int64, error) {
	switch n, _ := strconv.ParseInt(name, 10, 64); {
	case name == "" || name == "$Default":
		return t.Default, nil
	case name == "$Latest":
		return t.Latest(), nil
	case slices.Contains(t.Versions, n):
		return n, nil
	}
	return 0, errs.New(errs.NotFound, "InvalidLaunchTemplateId.VersionNotFound",
		"Could not find the specified version %.32s for the launch template with ID %s.", name, t.ID)
}

// Get returns a template and the version with the given name.
func (s *Service) Get(ctx context.Context, r Ref, name string) (t Template, version Version, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		if t, err = find(v, r); err != nil {
			return err
		}
		n, err := t.number(name)
		if err == nil {
			version, err = s.readVersion(v, r.Account, t.ID, n)
		}
		return err
	})
	return t, version, err
}

// Find returns a template with its tags.
func (s *Service) Find(ctx context.Context, r Ref) (t Template, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		t, err = find(v, r)
		return err
	})
	return t, err
}

// Each calls f with the templates of an account and their tags, sorted by id, beginning with the id from, until f
// returns false.
func (s *Service) Each(ctx context.Context, account, from string, f func(Template) bool) error {
	return s.store.View(ctx, func(v kv.View) error {
		return eachTemplate(v, account, from, func(t Template) (bool, error) { return f(t), nil })
	})
}

func eachTemplate(v kv.View, account, from string, f func(Template) (bool, error)) error {
	for row, err := range templates.List(v, account, table.Range{From: from}) {
		if err != nil {
			return err
		}
		if more, err := f(*row.Record); !more || err != nil {
			return err
		}
	}
	return nil
}

// Versions selects versions of templates.
type Versions struct {
	Ref   Ref      // the template; without an id and a name, all templates of the account
	From  string   // without a template in Ref: the id of the first template
	Names []string // numbers, $Latest or $Default; none means all
	// Wanted filters versions before they are read.
	Wanted func(template string, number int64) bool
}

// EachVersion calls f with the selected versions, sorted by template id and then newest first, until f returns false or
// an error.
func (s *Service) EachVersion(ctx context.Context, sel Versions, f func(Template, Version) (bool, error)) error {
	return s.store.View(ctx, func(v kv.View) error {
		visit := func(t Template) (bool, error) {
			named := map[int64]bool{}
			for _, name := range sel.Names {
				n, err := t.number(name)
				if err != nil {
					return false, err
				}
				named[n] = true
			}
			for _, n := range slices.Backward(t.Versions) {
				if len(named) > 0 && !named[n] || !sel.Wanted(t.ID, n) {
					continue
				}
				version, err := s.readVersion(v, sel.Ref.Account, t.ID, n)
				if err != nil {
					return false, err
				}
				if more, err := f(t, version); !more || err != nil {
					return false, err
				}
			}
			return true, nil
		}
		if sel.Ref.ID+sel.Ref.Name == "" {
			return eachTemplate(v, sel.Ref.Account, sel.From, visit)
		}
		t, err := find(v, sel.Ref)
		if err == nil {
			_, err = visit(t)
		}
		return err
	})
}

// TagRow implements tags.Owner.
func (s *Service) TagRow(v kv.View, account, id string) (row []byte, mine bool, err error) {
	if ids.Check(ids.LaunchTemplate, id) != nil {
		return nil, false, nil
	}
	_, err = find(v, Ref{Account: account, ID: id})
	return templates.Key(account, id), true, controlstore.Failed("launchtemplate.TagRow", err)
}
