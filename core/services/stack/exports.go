package stack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Export is an output that other stacks of the account can import.
type Export struct {
	Stack     string // ARN
	Value     string
	Importers map[string]string `json:",omitempty"` // names of stacks, by id
}

// Exports calls yield with each of an account's exports and its name, starting after the name after.
func (s *Service) Exports(ctx context.Context, account, after string, yield func(*Export, string) bool) error {
	return each(ctx, s, &exports, account, "", after, yield)
}

// Importers returns the sorted names of the stacks that use an export.
func (s *Service) Importers(ctx context.Context, account, name string) ([]string, error) {
	x, err := read(ctx, s, func(v kv.View) (*Export, error) { return exports.Get(v, account, name) })
	return slices.Sorted(maps.Values(opt.Value(x).Importers)), err
}

// importValue returns the value of an export. Unless importer is nil, it atomically registers that stack as an
// importer, which keeps the export from changing.
func (s *Service) importValue(ctx context.Context, account, name string, importer *Stack) (value string, _ error) {
	err := s.Tables.Update(ctx, account, func(tx table.Tx) error {
		x, err := exports.Load(tx, name)
		// A stack cannot import its own export.
		if x == nil || importer != nil && x.Stack == importer.ARN {
			return cmp.Or(err, template.Invalid("No export named %.255s found.", name))
		}
		value = x.Value
		if importer == nil || x.Importers[importer.ID] != "" {
			return nil
		}
		st, err := stacks.Load(tx, importer.ID)
		if st == nil {
			return err
		}
		st.Imports = append(st.Imports, name)
		if err := stacks.Put(tx, st.ID, st); err != nil {
			return err
		}
		if x.Importers == nil {
			x.Importers = map[string]string{}
		}
		x.Importers[st.ID] = st.Name
		return exports.Put(tx, name, x)
	})
	return value, err
}

// releaseImports releases the stack's imports, except the given ones. The caller must put the stack.
func (st *Stack) releaseImports(tx table.Tx, used []string) error {
	before := st.Imports
	st.Imports = nil
	for _, name := range before {
		if slices.Contains(used, name) {
			st.Imports = append(st.Imports, name)
		} else if x, err := exports.Load(tx, name); err != nil {
			return err
		} else if x != nil {
			delete(x.Importers, st.ID)
			if err := exports.Put(tx, name, x); err != nil {
				return err
			}
		}
	}
	return nil
}

// setExports replaces the stack's exports with those in the given outputs. If another stack conflicts, setExports
// changes nothing and returns the reason. The caller must put the stack.
func (st *Stack) setExports(tx table.Tx, outputs []Output) (refusal string, _ error) {
	wanted, changes := map[string]*Export{}, map[string]*Export{}
	for _, o := range outputs {
		if wanted[o.Export] != nil {
			return "The Outputs section contains duplicate Export names: [" + o.Export + "].", nil
		} else if o.Export != "" {
			wanted[o.Export] = &Export{Stack: st.ARN, Value: o.Value}
		}
	}
	for _, name := range slices.Concat(st.Exports, template.Names(wanted)) {
		switch x, err := exports.Load(tx, name); {
		case err != nil:
			return "", err
		case x != nil && x.Stack != st.ARN:
			// A stack's ARN ends in /NAME/ID.
			return "Export with name " + name + " is already exported by stack " + path.Base(path.Dir(x.Stack)), nil
		case x != nil && wanted[name] != nil && x.Value == wanted[name].Value:
		case x == nil || len(x.Importers) == 0:
			changes[name] = wanted[name]
		default:
			verb := "update"
			if wanted[name] == nil {
				verb = "delete"
			}
			return fmt.Sprintf("Cannot %s export %s as it is in use by %s.", verb, name,
				strings.Join(slices.Sorted(maps.Values(x.Importers)), ", ")), nil
		}
	}
	st.Exports = template.Names(wanted)
	for name, x := range changes {
		if x == nil {
			tx.Batch.Delete(exports.Key(st.Account, name))
		} else if err := exports.Put(tx, name, x); err != nil {
			return "", err
		}
	}
	return "", nil
}

// stackOutput implements Fn::GetStackOutput.
func (s *Service) stackOutput(ctx context.Context, who iam.Principal, name, key, region, role string) (string, error) {
	if region != "" && region != s.Region || role != "" {
		return "", template.Invalid("Fn::GetStackOutput supports neither another Region nor RoleArn.")
	}
	st, err := s.Find(ctx, who.AccountID, name)
	if err != nil {
		return "", err
	}
	st = cmp.Or(st, s.NewStack(who.AccountID, errs.Clip(name)))
	err = s.IAM.Authorize(ctx, iam.Request{
		Principal: who, Action: "cloudformation:DescribeStacks", Resource: st.ARN, Context: st.ConditionKeys(),
	})
	if err != nil {
		return "", err
	}
	outputs, err := s.Outputs(ctx, st)
	if i := slices.IndexFunc(outputs, func(o Output) bool { return o.Key == key }); i >= 0 {
		return outputs[i].Value, nil
	}
	return "", cmp.Or(err, template.Invalid("There is no stack %s with the output %s.", st.Name, errs.Clip(key)))
}

// Outputs returns the outputs of a stack. Until an update has made new outputs, these are the previous ones.
func (s *Service) Outputs(ctx context.Context, st *Stack) ([]Output, error) {
	return read(ctx, s, func(v kv.View) ([]Output, error) {
		now, err := stacks.Get(v, st.Account, st.ID)
		if now == nil {
			return nil, err
		}
		id := now.Stable
		if now.Status == UpdateCleanup {
			id = now.Version
		}
		found, err := versions.get(s, v, st.Account, st.row(id))
		return opt.Value(found).Outputs, err
	})
}
