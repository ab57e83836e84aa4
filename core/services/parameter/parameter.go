// Package parameter keeps the parameters of Systems Manager's Parameter Store, with their versions, labels and tags.
//
// # Guarantees
//
//   - A version never changes. A parameter keeps its newest [MaxVersions] versions, and never drops one with a label.
//   - Every value is sealed with the master key. A SecureString is also encrypted with a KMS key, which the caller must
//     be allowed to use, and is bound to the ARN of its parameter.
//
// # Out of scope
//
// Wire protocols and authorization, which the API front end handles. The public parameters that name images are not
// stored here.
package parameter

import (
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// MaxVersions is how many versions of a parameter are kept.
const MaxVersions = 100

var (
	parameters = table.Table[Parameter]{ // keyed by path
		Prefix: "param.p", NoAuthority: true,
		Quota:     quota.Define(quota.Spec{Name: "parameters", Default: 10_000, Reason: "ParameterLimitExceeded"}),
		Service:   "ssm",
		Resources: func(p *Parameter, found func(string, tags.Set)) { found(resource(p.Name), tags.FromMap(p.Tags)) },
	}
	versions = table.Table[Version]{ // keyed by versionName
		Prefix: "param.v", NoAuthority: true,
		Secrets: func(v *Version) []*[]byte { return []*[]byte{&v.Sealed} },
	}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(parameters.Declaration(), versions.Declaration())
}

// Parameter is a parameter without its values.
type Parameter struct {
	Name   string            // as given at creation; a leading slash is not significant
	Latest Version           // without Sealed
	Oldest int64             // the number of the oldest version that is kept
	Labels map[string]int64  `json:",omitempty"` // maps labels to version numbers
	Tags   map[string]string `json:",omitempty"`
}

// Version is a value of a parameter with its settings.
type Version struct {
	Number                      int64
	Type, DataType, Tier        string
	KeyID                       string `json:",omitempty"` // key ID of a SecureString, as the request has named the key
	Description, AllowedPattern string `json:",omitempty"`
	Modified                    time.Time
	ModifiedBy                  string // an ARN
	Sealed                      []byte `json:",omitempty"`
}

// Path returns name with a leading slash.
func Path(name string) string { return "/" + strings.TrimPrefix(name, "/") }

func resource(name string) string { return "parameter" + Path(name) }

// versionName returns a version's row name. The separator is a colon, which names cannot contain.
func versionName(name string, number int64) string {
	return fmt.Sprintf("%s:%019d", Path(name), number)
}

// Load returns a parameter, or nil if it does not exist. The commit fails if the parameter changes concurrently.
func Load(tx table.Tx, name string) (*Parameter, error) { return parameters.Load(tx, Path(name)) }

// List returns parameters in the order of their paths, which are the names of the rows.
func List(tx table.Tx, paths table.Range) iter.Seq2[table.Row[Parameter], error] {
	return parameters.List(tx.View, tx.Account, paths)
}

// VersionNotFound is the error reason for a version or a label that a parameter does not have.
const VersionNotFound errs.Reason = "ParameterVersionNotFound"

// Number returns the number of the version that a selector names: a number, a label, or "" for the latest version.
func (p *Parameter) Number(selector string) (int64, error) {
	n, err := strconv.ParseInt(selector, 10, 64)
	if selector == "" {
		n = p.Latest.Number
	} else if err != nil {
		n = p.Labels[selector]
	}
	// An unknown label gives 0, which is below every version.
	if n < p.Oldest || n > p.Latest.Number {
		return 0, errs.New(errs.NotFound, VersionNotFound, "Systems Manager could not find version %s of %s. Verify "+
			"the version and try again.", errs.Clip(selector), p.Name)
	}
	return n, nil
}

// Version returns the version that a selector names; see [Parameter.Number].
func (p *Parameter) Version(tx table.Tx, selector string) (*Version, error) {
	n, err := p.Number(selector)
	if err != nil {
		return nil, err
	}
	v, err := versions.Get(tx.View, tx.Account, versionName(p.Name, n))
	if v == nil && err == nil {
		return nil, errs.New(errs.Corrupt, "", "version %d of the parameter %s has no row", n, p.Name)
	}
	return v, err
}

// Delete deletes a parameter with all its versions.
func (p *Parameter) Delete(tx table.Tx) error {
	for n := p.Oldest; n <= p.Latest.Number; n++ {
		tx.Batch.Delete(versions.Key(tx.Account, versionName(p.Name, n)))
	}
	return parameters.Delete(tx, Path(p.Name))
}

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: validation, Message: "The tag key {key} is specified more than once."},
	Reserved:  tags.Refusal{Reason: validation, Message: "Tag keys cannot start with aws:."},
	TooMany:   tags.Refusal{Reason: "TooManyTagsError", Message: "A parameter can have at most 50 tags."},
}

// Tag adds the tags in set and deletes the keys in remove.
func (p *Parameter) Tag(tx table.Tx, set []tags.Tag, remove []string) (err error) {
	if p.Tags, err = tagRules.Add(p.Tags, set); err != nil {
		return err
	}
	for _, key := range remove {
		tags.Remove(p.Tags, key)
	}
	return parameters.Put(tx, Path(p.Name), p)
}

const maxLabels = 10 // per version

var validLabel = regexp.MustCompile(`^[a-zA-Z_.-][\w.-]*$`)

// LabelsOf returns the labels of a version, sorted. The result is not nil.
func (p *Parameter) LabelsOf(number int64) []string {
	labels := []string{}
	for _, label := range slices.Sorted(maps.Keys(p.Labels)) {
		if p.Labels[label] == number {
			labels = append(labels, label)
		}
	}
	return labels
}

// Label moves labels to a version, and returns those that are not valid.
func (p *Parameter) Label(tx table.Tx, number int64, labels []string) (invalid []string, _ error) {
	// Unlike maps.Clone, this never returns a nil map.
	invalid, p.Labels = []string{}, maps.Collect(maps.All(p.Labels))
	for _, label := range labels {
		// A label such as -1 would be read as a number.
		if _, err := strconv.Atoi(label); err == nil || !validLabel.MatchString(label) || isReserved(label) {
			invalid = append(invalid, label)
		} else {
			p.Labels[label] = number
		}
	}
	if len(p.LabelsOf(number)) > maxLabels {
		return nil, errs.New(errs.Limit, "ParameterVersionLabelLimitExceeded", "A parameter version can have maximum "+
			"%d labels. Move one or more labels to another version and try again.", maxLabels)
	}
	return invalid, parameters.Put(tx, Path(p.Name), p)
}

// Unlabel removes labels from a version. invalid has those that the version did not have.
func (p *Parameter) Unlabel(tx table.Tx, number int64, labels []string) (removed, invalid []string, _ error) {
	removed, invalid = []string{}, []string{}
	for _, label := range slices.Compact(slices.Sorted(slices.Values(labels))) {
		if p.Labels[label] == number {
			delete(p.Labels, label)
			removed = append(removed, label)
		} else {
			invalid = append(invalid, label)
		}
	}
	return removed, invalid, parameters.Put(tx, Path(p.Name), p)
}
