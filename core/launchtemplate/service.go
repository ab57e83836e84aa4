// Package launchtemplate keeps the launch templates of accounts and their versions. A version never changes, and its
// number is never used again. Every change is one commit. The package does not know what the parameters of a version
// mean. It also keeps the fleets that were launched by templates.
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

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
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
type Service struct{ store kv.Store }

// NewService returns a Service that uses store.
func NewService(store kv.Store) *Service { return &Service{store} }

func templateRow(account, id string) []byte { return []byte("launch.t" + account + id) }
func nameRow(account, name string) []byte   { return []byte("launch.n" + account + name) }
func countRow(account string) []byte        { return []byte("launch.c" + account) }
func versionRow(account, id string, n int64) []byte {
	return keys.AppendUint64([]byte("launch.v"+account+id), uint64(n))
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

// Get returns a template without its tags, and the versions with the given names; all if there are no names.
func (s *Service) Get(ctx context.Context, r Ref, names ...string) (t Template, versions []Version, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		if t, err = find(v, r); err != nil {
			return err
		}
		wanted := map[int64]bool{}
		for _, name := range names {
			n, err := t.number(name)
			if err != nil {
				return err
			}
			wanted[n] = true
		}
		for _, n := range t.Versions {
			if err == nil && (wanted[n] || len(names) == 0) {
				versions = append(versions, Version{})
				_, err = read(v, versionRow(r.Account, t.ID, n), &versions[len(versions)-1])
			}
		}
		return err
	})
	return t, versions, err
}

// List returns the templates of an account with their tags.
func (s *Service) List(ctx context.Context, account string) (all []Template, err error) {
	err = s.view(ctx, func(v kv.View) error {
		tagged, err := tags.All(v, account, string(ids.LaunchTemplate)+"-")
		it := v.Scan(kv.ScanOptions{Lower: templateRow(account, ""), Upper: keys.PrefixEnd(templateRow(account, ""))})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			var t Template
			err = decode(it.Value(), &t)
			t.Tags = tagged[t.ID]
			all = append(all, t)
		}
		return errors.Join(err, it.Close())
	})
	return all, err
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
