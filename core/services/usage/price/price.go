// Package price reads the operator's price lists. Money is decimal and is never rounded. The package is pure.
package price

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/shopspring/decimal"
	"go.yaml.in/yaml/v3"
	"golang.org/x/text/currency"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/meter"
)

// List holds the prices in effect from one day until the next list starts.
type List struct {
	From     string  `json:"from"`     // YYYY-MM-DD, in UTC
	Currency string  `json:"currency"` // ISO 4217 code
	Prices   []Price `json:"prices"`
	FromLine int     `json:"-"` // line number of From in the parsed text
}

// Price is the price of one unit of a usage type.
type Price struct {
	Service   string          `json:"service"`   // the code of a meter.Product
	UsageType string          `json:"usageType"` // a trailing "*" matches by prefix
	Price     decimal.Decimal `json:"price"`
	Unit      string          `json:"unit"`
}

// Start returns the time from which the list holds, in Unix seconds.
func (l *List) Start() int64 {
	day, _ := time.Parse(time.DateOnly, l.From) // already validated by Parse
	return day.Unix()
}

// Of returns the price of a usage type. An exact match wins, then the longest prefix pattern. Without a match the price
// is zero.
func (l *List) Of(service, usageType string) (found decimal.Decimal) {
	longest := -1
	for _, p := range l.Prices {
		switch prefix, isPattern := strings.CutSuffix(p.UsageType, "*"); {
		case p.Service != service:
		case p.UsageType == usageType:
			return p.Price
		case isPattern && strings.HasPrefix(usageType, prefix) && len(prefix) > longest:
			found, longest = p.Price, len(prefix)
		}
	}
	return found
}

// Catalog holds the services and usage types that a price list may name.
type Catalog struct {
	Products      meter.Products
	InstanceTypes []string // suffixes for the usage types that end in a colon
}

// Units returns the units of the usage types of a service, by name.
func (c Catalog) Units(service string) map[string]meter.Unit {
	all := map[string]meter.Unit{}
	for _, p := range c.Products {
		for name, unit := range p.Types {
			switch {
			case p.Code != service:
			case strings.HasSuffix(name, ":"):
				for _, instanceType := range c.InstanceTypes {
					all[name+instanceType] = unit
				}
			default:
				all[name] = unit
			}
		}
	}
	return all
}

// Parse reads a list in YAML. Errors have the kind errs.Invalid, and name the line.
func (c Catalog) Parse(text string) (*List, error) {
	var document, further yaml.Node
	d := yaml.NewDecoder(strings.NewReader(text))
	if err := d.Decode(&document); errors.Is(err, io.EOF) {
		return nil, invalid(&yaml.Node{Line: 1}, "the list is empty")
	} else if err != nil {
		message := strings.TrimPrefix(err.Error(), "yaml: ")
		if !strings.HasPrefix(message, "line ") { // the parser does not name the first line
			message = "line 1: " + message
		}
		return nil, errs.New(errs.Invalid, "", "%s", message)
	}
	if err := d.Decode(&further); !errors.Is(err, io.EOF) {
		return nil, invalid(&further, "a file must contain one list, and nothing after it")
	}
	l := new(List)
	err := eachMember(document.Content[0], func(key, value *yaml.Node) error { return c.parseMember(l, key, value) })
	if err == nil && (l.From == "" || l.Currency == "" || l.Prices == nil) {
		err = invalid(document.Content[0], "a list needs currency, from and prices")
	}
	return l, err
}

func (c Catalog) parseMember(l *List, key, value *yaml.Node) error {
	switch key.Value {
	case "currency":
		unit, err := currency.ParseISO(value.Value)
		if l.Currency = value.Value; err != nil || unit.String() != l.Currency {
			return invalid(value, "%q is not an ISO 4217 currency code, such as EUR", errs.Clip(value.Value))
		}
	case "from":
		day, err := time.Parse(time.DateOnly, value.Value)
		l.From, l.FromLine = value.Value, value.Line
		if err != nil || day.Unix() < 0 {
			return invalid(value, "%q is not a date of the form 2027-01-31", errs.Clip(value.Value))
		}
	case "prices":
		l.Prices = []Price{}
		return eachMember(value, func(service, prices *yaml.Node) error { return c.parseService(l, service, prices) })
	default:
		return invalid(key, "%q is unknown; a list has currency, from and prices", errs.Clip(key.Value))
	}
	return nil
}

var validPrice = regexp.MustCompile(`^\d{1,9}(\.\d{1,10})?$`)

func (c Catalog) parseService(l *List, service, prices *yaml.Node) error {
	const hint = `"aureole admin prices template" prints all`
	units := c.Units(service.Value)
	if len(units) == 0 {
		return invalid(service, "there is no service %q; %s", errs.Clip(service.Value), hint)
	}
	return eachMember(prices, func(key, value *yaml.Node) error {
		matched := map[string]bool{}
		prefix, isPattern := strings.CutSuffix(key.Value, "*")
		for name, unit := range units {
			if name == key.Value || isPattern && strings.HasPrefix(name, prefix) {
				matched[unit.Name] = true
			}
		}
		names := slices.Sorted(maps.Keys(matched))
		switch {
		case len(names) == 0:
			return invalid(key, "%s has no usage type %q; %s", service.Value, errs.Clip(key.Value), hint)
		case len(names) > 1:
			return invalid(key, "%q matches usage types of different units: %s", key.Value, strings.Join(names, ", "))
		case !validPrice.MatchString(value.Value):
			return invalid(value,
				"%q is not a price such as 0.023, with at most 9 digits before the point and 10 after it",
				errs.Clip(value.Value))
		}
		l.Prices = append(l.Prices, Price{service.Value, key.Value, decimal.RequireFromString(value.Value), names[0]})
		return nil
	})
}

func eachMember(mapping *yaml.Node, member func(key, value *yaml.Node) error) error {
	if mapping.Kind != yaml.MappingNode {
		return invalid(mapping, `lines of the form "name: value" are expected here`)
	}
	lines := map[string]int{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		key, value := pair[0], pair[1]
		if key.Kind == yaml.AliasNode || value.Kind == yaml.AliasNode {
			return invalid(key, "aliases are not supported")
		}
		if first := lines[key.Value]; first != 0 {
			return invalid(key, "%q is already in line %d", key.Value, first)
		}
		lines[key.Value] = key.Line
		if err := member(key, value); err != nil {
			return err
		}
	}
	return nil
}

func invalid(at *yaml.Node, format string, args ...any) error {
	return errs.New(errs.Invalid, "", "line %d: %s", max(at.Line, 1), fmt.Sprintf(format, args...))
}

// Template returns a list that has every usage type with its unit and the price 0.
func Template(products meter.Products, from time.Time) string {
	lines := map[string][]string{}
	for _, p := range products {
		for name, unit := range p.Types {
			if strings.HasSuffix(name, ":") {
				name += "*"
			}
			lines[p.Code] = append(lines[p.Code], fmt.Sprintf("    %-44s # %s\n", name+": 0", unit.Name))
		}
	}
	text := "# Each price is for one unit. For instances, add lines such as \"BoxUsage:t3.nano: 0.005\".\n" +
		"currency: USD\nfrom: " + from.UTC().Format(time.DateOnly) + "\nprices:\n"
	for _, code := range slices.Sorted(maps.Keys(lines)) {
		slices.Sort(lines[code])
		text += "  " + code + ":\n" + strings.Join(lines[code], "")
	}
	return text
}
