package ssm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/parameter"
)

// tagKey is the key prefix of a tag filter.
const tagKey = "tag:"

// filters is a list of validated parameter filters, with default options filled in.
type filters []model.ParameterStringFilter

// fromOlderFilter converts an item of the deprecated Filters field, in which Name matches by prefix.
func fromOlderFilter(f model.ParametersFilter) model.ParameterStringFilter {
	out := model.ParameterStringFilter{Key: f.Key, Values: f.Values}
	if f.Key == "Name" {
		out.Option = "BeginsWith"
	}
	return out
}

// decodeFilters validates filters and fills in their default options. valid lists the allowed keys.
func decodeFilters(given []model.ParameterStringFilter, valid ...string) (all filters, _ error) {
	for _, f := range given {
		key, options := f.Key, []string{"Equals", "BeginsWith"}
		switch {
		case strings.HasPrefix(key, tagKey):
			key = tagKey
		case key == "Name":
			options = append(options, "Contains")
		case key == "Path":
			options = []string{"OneLevel", "Recursive"}
		case key == "Label":
			options = options[:1]
		}
		f.Option = cmp.Or(f.Option, options[0])
		switch {
		case !slices.Contains(valid, key):
			return nil, errs.New(errs.Invalid, "InvalidFilterKey", "The following filter key is not valid: %s. Valid "+
				"filter keys include: [%s].", f.Key, strings.Join(valid, ", "))
		case !slices.Contains(options, f.Option):
			return nil, errs.New(errs.Invalid, "InvalidFilterOption", "The following filter option is not valid: %s. "+
				"Valid options include: [%s].", f.Option, strings.Join(options, ", "))
		case len(f.Values) == 0 && key != tagKey:
			return nil, errs.New(errs.Invalid, "InvalidFilterValue",
				"The following filter values are missing : null for filter key %s.", f.Key)
		case slices.ContainsFunc(all, func(other model.ParameterStringFilter) bool { return other.Key == f.Key }):
			return nil, errs.New(errs.Invalid, "InvalidFilterKey", "The following filter is duplicated in the "+
				"request: %s. A request can contain only one occurrence of a specific filter.", f.Key)
		case len(all) == tags.MaxTags:
			return nil, parameter.Invalid("A request can have at most %d filters.", tags.MaxTags)
		}
		all = append(all, f)
	}
	return all, nil
}

// prefix returns the common path prefix of all matching parameters, to narrow the table scan.
func (all filters) prefix() string {
	for _, f := range all {
		if len(f.Values) == 1 && (f.Key == "Name" && f.Option != "Contains" || f.Key == "Path") {
			return parameter.Path(f.Values[0])
		}
	}
	return ""
}

// label returns the first label in a Label filter that p has, or "".
func (all filters) label(p *parameter.Parameter) string {
	for _, f := range all {
		// Labels maps each label to a version number, which is never 0.
		if i := slices.IndexFunc(f.Values, func(label string) bool { return p.Labels[label] != 0 }); i >= 0 &&
			f.Key == "Label" {
			return f.Values[i]
		}
	}
	return ""
}

func (all filters) match(p *parameter.Parameter) bool {
	for _, f := range all {
		have, exists := field(p, f.Key)
		accepts := func(wanted string) bool {
			switch {
			case f.Key == "Label":
				return p.Labels[wanted] != 0
			case f.Key == "Path":
				return isBelow(have, wanted, f.Option == "Recursive")
			case f.Option == "Contains":
				return strings.Contains(p.Name, wanted)
			case f.Key == "Name":
				wanted = parameter.Path(wanted)
			}
			return have == wanted || f.Option == "BeginsWith" && strings.HasPrefix(have, wanted)
		}
		// A tag filter without values matches any parameter that has the key.
		if !exists || len(f.Values) > 0 && !slices.ContainsFunc(f.Values, accepts) {
			return false
		}
	}
	return true
}

// field returns the parameter attribute that a filter key refers to.
func field(p *parameter.Parameter, key string) (value string, exists bool) {
	switch key {
	case "Name", "Path", "Label":
		return parameter.Path(p.Name), true
	case "Type":
		return p.Latest.Type, true
	case "KeyId":
		return p.Latest.KeyID, true
	case "Tier":
		return p.Latest.Tier, true
	case "DataType":
		return p.Latest.DataType, true
	}
	value, exists = p.Tags[strings.TrimPrefix(key, tagKey)]
	return value, exists
}

// isBelow reports whether name, which must begin with a slash, lies under path. Unless recursive is set, it must be a
// direct child.
func isBelow(name, path string, recursive bool) bool {
	rest, ok := strings.CutPrefix(name, strings.TrimSuffix(path, "/")+"/")
	return ok && (recursive || !strings.Contains(rest, "/"))
}
