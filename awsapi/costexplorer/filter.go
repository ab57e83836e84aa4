package costexplorer

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/costexplorer/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/usage"
)

// maxExpressions limits the size of a filter, which is evaluated for every charge.
const maxExpressions = 50

// item is a charge as filters and groups see it.
type item struct {
	*usage.Charge
	region  string
	encoded string // the encoded tags that decoded caches
	decoded map[string]string
}

func (i *item) tags() map[string]string {
	if i.encoded != i.Tags {
		i.encoded, i.decoded = i.Tags, i.TagMap()
	}
	return i.decoded
}

type (
	attribute func(*item) string
	predicate func(*item) bool
)

func dimension(name string) (attribute, error) {
	all := map[string]attribute{
		"INSTANCE_TYPE":  instanceType,
		"LINKED_ACCOUNT": func(i *item) string { return i.Account },
		"RECORD_TYPE":    func(*item) string { return "Usage" },
		"REGION":         func(i *item) string { return i.region },
		"RESOURCE_ID":    func(i *item) string { return cmp.Or(i.ID, "NoResourceId") },
		"SERVICE":        func(i *item) string { return i.Product.Name },
		"SERVICE_CODE":   func(i *item) string { return i.Product.Code },
		"USAGE_TYPE":     func(i *item) string { return i.Type },
	}
	if all[name] == nil {
		return nil, invalid("The dimension %q is not supported. Valid values are %s.", errs.Clip(name),
			strings.Join(slices.Sorted(maps.Keys(all)), ", "))
	}
	return all[name], nil
}

func instanceType(i *item) string {
	// Usage types that the product does not declare have the form PREFIX:INSTANCE-TYPE.
	if _, declared := i.Product.Types[i.Type]; declared {
		return "NoInstanceType"
	}
	_, name, _ := strings.Cut(i.Type, ":")
	return name
}

// compile returns the predicate of a filter, which may be nil. count counts the expressions.
func compile(e *model.Expression, count *int) (predicate, error) {
	if e == nil {
		return func(*item) bool { return true }, nil
	}
	roots := []bool{e.And != nil, e.Or != nil, e.Not != nil, e.Dimensions != nil, e.Tags != nil}
	switch *count++; {
	case *count > maxExpressions:
		return nil, invalid("A filter can have at most %d expressions.", maxExpressions)
	case len(slices.DeleteFunc(roots, func(set bool) bool { return !set })) != 1:
		return nil, invalid("An expression must have exactly one of And, Or, Not, Dimensions and Tags.")
	case e.Not != nil:
		p, err := compile(e.Not, count)
		return func(i *item) bool { return !p(i) }, err
	case e.Dimensions != nil:
		a, err := dimension(e.Dimensions.Key)
		if err != nil {
			return nil, err
		}
		return oneOf(a, e.Dimensions.Values, e.Dimensions.MatchOptions)
	case e.Tags != nil:
		return compileTags(e.Tags)
	case len(e.And)+len(e.Or) < 2:
		return nil, invalid("And and Or expressions must have at least 2 operands.")
	}
	var operands []predicate
	for _, operand := range slices.Concat(e.And, e.Or) {
		p, err := compile(&operand, count)
		if err != nil {
			return nil, err
		}
		operands = append(operands, p)
	}
	deciding := e.Or != nil // the operand value that short-circuits the expression
	return func(i *item) bool {
		return slices.ContainsFunc(operands, func(p predicate) bool { return p(i) == deciding }) == deciding
	}, nil
}

func compileTags(t *model.TagValues) (predicate, error) {
	key := opt.Value(t.Key)
	switch absent := slices.Contains(t.MatchOptions, "ABSENT"); {
	case absent && len(t.Values) > 0:
		return nil, invalid("The match option ABSENT takes no Values.")
	case absent && key == "":
		return func(i *item) bool { return i.Tags == "" }, nil
	case absent:
		return func(i *item) bool { _, has := i.tags()[key]; return !has }, nil
	case key == "":
		return nil, invalid("A filter for tags needs a Key.")
	}
	return oneOf(func(i *item) string { return i.tags()[key] }, t.Values, t.MatchOptions)
}

func oneOf(a attribute, values, options []string) (predicate, error) {
	for _, option := range options {
		if option != "EQUALS" && option != "CASE_SENSITIVE" {
			return nil, invalid("The match option %s is not supported. Valid values are EQUALS and CASE_SENSITIVE, "+
				"and ABSENT for tags.", option)
		}
	}
	if len(values) == 0 {
		return nil, invalid("A filter needs Values.")
	}
	values = slices.Sorted(slices.Values(values))
	return func(i *item) bool { _, found := slices.BinarySearch(values, a(i)); return found }, nil
}
