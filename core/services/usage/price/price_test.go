package price_test

import (
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var catalog = price.Catalog{
	Products: meter.Products{{Code: "EC2",
		Types: map[string]meter.Unit{"Box:": meter.Hours, "Bytes": meter.GiBs}}},
	InstanceTypes: []string{"t3.nano", "t3.micro", "m5.large"},
}

const start = "currency: EUR\nfrom: 2027-01-01\nprices:\n  EC2:\n"

func TestNameWinsOverTheLongestPattern(t *testing.T) {
	l := testutil.MustGet(catalog.Parse(start + "    Box:t3.*: 010\n    Box:t3.nano: 123456789.0000000001\n    Box:*: 0.1"))(t)
	for usageType, want := range map[string]string{
		"Box:t3.nano": "123456789.0000000001", "Box:t3.micro": "10", "Box:m5.large": "0.1", "Bytes": "0",
	} {
		if got := l.Of("EC2", usageType).String(); got != want {
			t.Errorf("the price of %s is %s, want %s", usageType, got, want)
		}
	}
}

func TestWrongListIsRefusedWithItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"":                                         "line 1: the list is empty",
		"- a":                                      "line 1: lines of the form",
		"currency: a: b":                           "line 1: mapping values",
		"currency: EUR":                            "line 1: a list needs",
		"\ncurrency: eur":                          `line 2: "eur" is not an ISO 4217 currency`,
		"from: 2027-02-30":                         `line 1: "2027-02-30" is not a date`,
		"form: 2027-02-01":                         `line 1: "form" is unknown`,
		start + "    Bytes: 1\n  S4: {}":           `line 6: there is no service "S4"`,
		start + "    Box:t3.nanu: 1":               "line 5: EC2 has no usage type",
		start + "    B*: 1":                        `line 5: "B*" matches usage types of different units`,
		start + "    Bytes: 0,5":                   `line 5: "0,5" is not a price`,
		start + "    Bytes: -1":                    `line 5: "-1" is not a price`,
		start + "    Bytes: 1e999999999":           "line 5:",
		start + "    Bytes: 0.00000000001":         "line 5:",
		start + "    Bytes:":                       "line 5:",
		start + "    Bytes: 1\n    Bytes: 2":       `line 6: "Bytes" is already in line 5`,
		start + "    Bytes: &2 1\n    Box:*: *2":   "line 6: aliases",
		start + "    Bytes: 1\n---\ncurrency: USD": "line 6: a file must contain one list",
	} {
		if _, err := catalog.Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want %q", text, err, want)
		}
	}
}

func TestTemplateIsAValidListOfAllTypes(t *testing.T) {
	if l := testutil.MustGet(catalog.Parse(price.Template(catalog.Products, time.Now())))(t); len(l.Prices) != 2 {
		t.Errorf("the template has the prices %v, want two", l.Prices)
	}
}
