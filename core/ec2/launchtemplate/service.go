// Package launchtemplate keeps the launch templates of accounts and their versions. A version never changes, and its
// number is never used again. Every change is one commit. The package does not know what the parameters of a version
// mean, except that UserData is secret. It also keeps the fleets that were launched by templates.
//
// Rows of the control shard, each a schema byte and JSON:
//
//	launch.t<account><id>          Template
//	launch.v<account><id><number>  Version
//	launch.n<account><name>        id
//	launch.c<account>              counter of templates
//	launch.f<account><id>          Fleet
package launchtemplate

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Limits.
const (
	MaxTemplates = 5000     // of an account
	MaxVersions  = 1000     // of a template
	MaxData      = 48 << 10 // bytes of a version
)

const schema controlstore.Schema = 1

// Template is a launch template.
type Template struct {
	ID, Name  string
	Created   time.Time
	CreatedBy string
	Default   int64
	Versions  []int64  // ascending; never empty, because the default cannot be deleted
	Last      int64    // the highest number ever given
	Tags      tags.Set `json:"-"`

	revision kv.Index
}

// Version is a version of a template.
type Version struct {
	Number      int64
	Description string
	Created     time.Time
	CreatedBy   string
	Parameters  map[string]string // of RunInstances
}

// Ref names a template of an account by its id, or by its name if ID is empty.
type Ref struct{ Account, ID, Name string }

// Service keeps the templates. It is safe for concurrent use.
type Service struct {
	store  kv.Store
	sealer *iam.Sealer
}

// NewService returns a Service that uses store, and seals user data with sealer.
func NewService(store kv.Store, sealer *iam.Sealer) *Service { return &Service{store, sealer} }

const versionPrefix = "launch.v"

func templateRow(account, id string) []byte { return []byte("launch.t" + account + id) }
func nameRow(account, name string) []byte   { return []byte("launch.n" + account + name) }
func countRow(account string) []byte        { return []byte("launch.c" + account) }
func versionRow(account, id string, n int64) []byte {
	return keys.AppendUint64([]byte(versionPrefix+account+id), uint64(n))
}

func encode(record any) []byte {
	text, _ := json.Marshal(record) // encoding strings, numbers and the current time cannot fail
	return append([]byte{byte(schema)}, text...)
}

func decode(data []byte, record any) error {
	text, err := schema.Open(data)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, record)
}

func read(v kv.View, row []byte, record any) (kv.Index, error) {
	value, err := v.Get(row)
	if err != nil {
		return 0, err
	}
	return value.Revision, decode(value.Data, record)
}

func (s *Service) view(ctx context.Context, f func(kv.View) error) error {
	return controlstore.View(ctx, s.store, "launchtemplate.view", f)
}

// NameNotFound is the reason for a name that no template has.
const NameNotFound errs.Reason = "InvalidLaunchTemplateName.NotFoundException"

func find(v kv.View, r Ref) (t Template, err error) {
	if r.ID == "" {
		if _, err = read(v, nameRow(r.Account, r.Name), &r.ID); errors.Is(err, kv.ErrNotFound) {
			err = errs.New(errs.NotFound, NameNotFound,
				"The specified launch template, with template name %.128s, does not exist.", r.Name)
		}
	}
	if err == nil {
		if t.revision, err = read(v, templateRow(r.Account, r.ID), &t); errors.Is(err, kv.ErrNotFound) {
			err = errs.New(errs.NotFound, ids.LaunchTemplate.Names().Absent,
				"The specified launch template, with template ID %s, does not exist.", r.ID)
		}
	}
	return t, err
}

// Latest returns the number of the newest version.
func (t *Template) Latest() int64 { return t.Versions[len(t.Versions)-1] }

// number returns the number of a version that exists. The name is a number, $Latest, or $Default, which is the same as
// none.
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

// Get returns a template without its tags, and the version with the given name.
func (s *Service) Get(ctx context.Context, r Ref, name string) (t Template, version Version, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		if t, err = find(v, r); err != nil {
			return err
		}
		n, err := t.number(name)
		if err == nil {
			_, err = s.readVersion(v, versionRow(r.Account, t.ID, n), &version)
		}
		return err
	})
	return t, version, err
}

// Find returns a template with its tags.
func (s *Service) Find(ctx context.Context, r Ref) (t Template, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		if t, err = find(v, r); err == nil {
			t.Tags, err = tags.Of(v, r.Account, t.ID)
		}
		return err
	})
	return t, err
}

// Each calls f with the templates of an account and their tags, in the order of their ids, beginning with the id from,
// until f returns false.
func (s *Service) Each(ctx context.Context, account, from string, f func(Template) bool) error {
	return s.view(ctx, func(v kv.View) error {
		tagged := tags.NewCursor(v, account)
		err := eachTemplate(v, account, from, func(t Template) (_ bool, err error) {
			t.Tags, err = tagged.Of(t.ID)
			return err == nil && f(t), err
		})
		return errors.Join(err, tagged.Close())
	})
}

func eachTemplate(v kv.View, account, from string, f func(Template) (bool, error)) (err error) {
	it := v.Scan(kv.ScanOptions{Lower: templateRow(account, from), Upper: keys.PrefixEnd(templateRow(account, ""))})
	for more := it.First(); more; {
		var t Template
		if err = decode(it.Value(), &t); err == nil {
			more, err = f(t)
		}
		more = more && err == nil && it.Next()
	}
	return errors.Join(err, it.Close())
}

// Versions selects versions of templates.
type Versions struct {
	Ref   Ref      // the template; without an id and a name, all templates of the account
	From  string   // without a template in Ref: the id of the first template
	Names []string // numbers, $Latest or $Default; none means all
	// Wanted is asked before a version is read.
	Wanted func(template string, number int64) bool
}

// EachVersion calls f with the selected versions, by the ids of their templates and the newest first, until f returns
// false or an error. The templates have no tags.
func (s *Service) EachVersion(ctx context.Context, sel Versions, f func(Template, Version) (bool, error)) error {
	return s.view(ctx, func(v kv.View) error {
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
				var version Version
				if _, err := s.readVersion(v, versionRow(sel.Ref.Account, t.ID, n), &version); err != nil {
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
	if ids.Check(ids.Fleet, id) == nil {
		_, err = findFleet(v, account, id)
		return fleetRow(account, id), true, controlstore.Failed("launchtemplate.TagRow", err)
	}
	if ids.Check(ids.LaunchTemplate, id) != nil {
		return nil, false, nil
	}
	_, err = find(v, Ref{Account: account, ID: id})
	return templateRow(account, id), true, controlstore.Failed("launchtemplate.TagRow", err)
}
