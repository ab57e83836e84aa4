package template_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const preamble = `
Parameters: {Env: {Type: String}, Zones: {Type: CommaDelimitedList}, Password: {Type: String, NoEcho: true}}
Mappings: {Sizes: {prod: {Web: large}}}
Conditions:
  Prod: !Equals [!Ref Env, prod]
  Test: !And [!Not [!Condition Prod], !Or [true, false]]
  HasPassword: !Not [!Equals [!Ref Password, ""]]
  Quoting: !Equals [!FindInMap [Sizes, !Ref Password, Web], x]
  Loop: !Not [!Condition Loop]
Resources: {Made: {Type: T}, Later: {Type: T}, Absent: {Type: T, Condition: Test}}
Metadata: `

// evaluate returns the text of a template's Metadata, or of the error.
func evaluate(body string) string {
	values := template.Object{"Env": "prod", "Zones": []any{"a-1", "b-2"}, "Password": "hunter2"}
	t, err := template.Parse(body, template.YAML11)
	if err == nil {
		t, err = template.NewScope(t, values).Expand(func(url string) (string, error) {
			return map[string]string{
				"s3://b/prod": "{\"Included\": {\"Ref\": \"Env\"}}",
				"s3://b/self": "Fn::Transform: {Name: AWS::Include, Parameters: {Location: s3://b/self}}",
			}[url], nil
		})
	}
	if err == nil {
		err = t.Check()
	}
	if err != nil {
		return "error " + err.Error()
	}
	s := template.NewScope(t, values)
	s.Mask = true
	s.Attribute = func(resource, attribute string) (any, error) {
		if resource == "Later" {
			return template.Unknown, nil
		}
		return "made-" + attribute, nil
	}
	s.Lookup = func(function string, args ...string) (any, error) { return "found-" + args[0], nil }
	v, err := s.Evaluate("Resources", t.Root["Metadata"])
	if err != nil {
		return "error " + err.Error()
	}
	return template.Text(v)
}

var expressions = [][2]string{
	{`[2010-09-09, 000644, "80", 80, 1.10, 22:30, True, 0x1F]`,
		`["2010-09-09","000644","80",80,1.10,"22:30",true,"0x1F"]`},
	{`{a: &x {p: 1, q: 2}, b: {q: 3, <<: *x}}`, `{"a":{"p":1,"q":2},"b":{"p":1,"q":3}}`},
	{`!Sub ["${Env} ${!HOME} ${Made.Outputs.X} ${V} $x", {V: !Ref Made}]`, `prod ${HOME} made-Outputs.X made- $x`},
	{`{a: !If [Test, !Ref Absent, !Ref AWS::NoValue], b: [!Ref AWS::NoValue, 1]}`, `{"b":[1]}`},
	{`!Select [1, [!Ref AWS::NoValue, second, !Ref Later]]`, `second`},
	{`!Join ["|", !Split [",", "a,,b"]]`, `a||b`},
	{`!Cidr [10.1.0.0/16, 2, 7]`, `["10.1.0.0/25","10.1.0.128/25"]`},
	{`!Select [255, !Cidr ["2001:db8:0:100::/56", 256, 64]]`, `2001:db8:0:1ff::/64`},
	{`[!FindInMap [Sizes, !Ref Env, Web], !FindInMap [Sizes, x, Web, DefaultValue: small]]`, `["large","small"]`},
	{`[Fn::Length: !Ref Zones, Fn::ToJsonString: {a: !Ref Env}]`, `[2,"{\"a\":\"prod\"}"]`},
	{`[Fn::Base64: !Sub "p=${Password}", !If [HasPassword, y, n], !Base64 hi]`, `["****","y","aGk="]`},
	{`!Join ["", [!Ref Password, !GetAtt Later.Arn]]`, string(template.Unknown)},
	{`!Sub "{{resolve:ssm:${Env}:2}} {{resolve:ssm-secure:x}}"`, `found-prod:2 {{resolve:ssm-secure:x}}`},
	{`{"Fn::ForEach::L": [Z, !Ref Zones, {"N&{Z}": !Ref Z}]}`, `{"Na1":"a-1","Nb2":"b-2"}`},
	{`{A: 1, Fn::Transform: {Name: AWS::Include, Parameters: {Location: !Sub "s3://b/${Env}"}}}`,
		`{"A":1,"Included":"prod"}`},

	{`!If [Quoting, a, b]`, `error a value with NoEcho`},
	{`!Ref Absent`, `error Unresolved resource dependencies [Absent]`},
	{`!If [Loop, a, b]`, `error Circular dependency`},
	{`!Cidr [10.0.0.0/24, 3, 7]`, `error Fn::Cidr requires`},
	{`!Select [2, !Ref Zones]`, `error nonexistent value at index 2`},
	{`!Sub "${Zones}"`, `error does not resolve to a string`},
	{`{"Fn::ForEach::L": [Z, [!Ref Password], {"N${Z}": 1}]}`, `error without NoEcho`},
	{`{"Fn::ForEach::L": [Z, [a, b], {Same: 1}]}`, `error keys are unique`},
	{`!Transform {Name: AWS::Include, Parameters: {Location: s3://b/self}}`, `error levels deep`},
	{strings.Repeat(`!Sub ["${A}${A}${A}${A}${A}${A}${A}${A}", {A: `, 12) + "x" + strings.Repeat("}]", 12),
		`error too large`},
}

func TestFunctions(t *testing.T) {
	for _, c := range expressions {
		got := evaluate(preamble + c[0])
		message, fails := strings.CutPrefix(c[1], "error ")
		if fails && !strings.Contains(got, message) || !fails && got != c[1] {
			t.Errorf("%s = %.300s, want %s", c[0], got, c[1])
		}
	}
}

func TestAliasesCountForTheSize(t *testing.T) {
	body := fmt.Sprintf("[&a %s%s]", strings.Repeat("x", 100_000), strings.Repeat(", *a", 25))
	if got := evaluate(preamble + body); !strings.Contains(got, "too large") {
		t.Errorf("2.6 MB by aliases: %.100s, want a refusal", got)
	}
}

func TestWorkDoesNotMultiply(t *testing.T) {
	long := strings.Repeat("0", 100_000)
	loop := preamble + `{"Fn::ForEach::L": [Z, !Split ["-", ` + strings.Repeat("a-", 25) + `a], {%s}]}`
	selects := strings.Repeat("!Select [0, [", 10) + "x" + long + strings.Repeat(", !Ref AWS::NoValue]]", 10)
	for body, want := range map[string]string{
		preamble + selects:                                          "x000",
		fmt.Sprintf(loop, "N: 1."+long):                             "too large",
		fmt.Sprintf(loop, `? "Fn::ForEach::`+long+`": [Y, [], {}]`): "too large",
		preamble + `"` + strings.Repeat(`\x01`, 100_000) + `"`:      "larger than",
		"Parameters: {P: {Type: String, MinLength: [1]}}":           "Every MinLength",
		"Resources: {R: {Type: T, Condition: [1]}}":                 "Every Condition",
	} {
		if got := evaluate(body); !strings.Contains(got, want) {
			t.Errorf("got %.200s, want %s", got, want)
		}
	}
	for _, pattern := range []string{"a{0,1000}", `(?i)[\u00e0-\u00ff]*`} {
		var err error
		for n, spent := 0, new(int); n < template.MaxOutputs && err == nil; n++ {
			err = template.Parameter{"AllowedPattern": pattern}.Check("P", "", spent)
		}
		if !strings.Contains(fmt.Sprint(err), "too large") {
			t.Errorf("%s on every parameter: %v, want a refusal", pattern, err)
		}
	}
}

func TestParameterConstraints(t *testing.T) {
	for _, c := range []struct{ declaration, good, bad string }{
		{`Type: Number, MinValue: 1, MaxValue: "10"`, "10", "11"},
		{`Type: List<Number>`, "1, 2.5", "1,x"},
		{`Type: String, AllowedValues: [true, 2]`, "2", "3"},
		{`Type: String, MaxLength: 2`, "äö", "abc"},
		{`Type: CommaDelimitedList, AllowedPattern: "a|b"`, "a,b", "a,ab"},
		{`Type: String, AllowedPattern: '^(?=.*\d)(?!.*[ )]).{3,}$'`, "ab1", "a)1"},
		{`Type: String, AllowedPattern: '(?=.*\d)[\u0020-\u007E]+'`, "ab1", "abc"},
		{`Type: String, AllowedPattern: '((?=.*\d)|(?=.*[A-Z]))^.*'`, "aB", "ab"},
		{`Type: String, AllowedPattern: '^$|(?!(\d(\.(?!$)|$)){2}$).+'`, "1.2.", "1.2"},
		{`Type: String, AllowedPattern: '(?i)[(?=]\(?!a\b'`, "=!A", "P!A"},
		{`Type: String, AllowedPattern: '((?!((?!((?!.*b).)*b).)*b).)*'`, "aaa", strings.Repeat("a", 4000)}, // too costly
	} {
		parsed, err := template.Parse("Parameters: {P: {"+c.declaration+"}}", template.YAML11)
		testutil.Must(t, err)
		if good, bad := parsed.Parameter("P").Check("P", c.good, new(int)),
			parsed.Parameter("P").Check("P", c.bad, new(int)); good != nil ||
			bad == nil {
			t.Errorf("%s: %q gives %v and %q gives %v, want only the second refused", c.declaration, c.good, good,
				c.bad, bad)
		}
	}
}

func TestRefusalNamesAllLines(t *testing.T) {
	for _, body := range []string{
		"Resources:\n  Z: !Upper x\n  A:\n    - !Lower y\n",
		"{\"Resources\": {\n\t\"Z\": {\"Fn::Upper\": \"\\ud83d\\ude00\"},\n\t\"A\": [\n{\"Fn::Lower\": 1}]}}",
	} {
		parsed, err := template.Parse(body, template.YAML11)
		testutil.Must(t, err)
		const want = "line 2: Resources/Z/Fn::Upper: the function is not supported\nline 4: Resources/A/0/Fn::Lower"
		if err := parsed.Refuse(parsed.UnknownFunctions("Resources")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", body, err, want)
		}
	}
}

func FuzzTemplate(f *testing.F) {
	for _, c := range expressions {
		f.Add(preamble + c[0])
	}
	f.Fuzz(func(t *testing.T, body string) {
		if first, second := evaluate(body), evaluate(body); first != second {
			t.Errorf("two evaluations differ: %.200s and %.200s", first, second)
		}
	})
}

func TestPatternsAgreeWithPackageRegexp(t *testing.T) {
	parts := strings.Fields(`a . [^a] (a|b)* (a*)+? \b ^ $ b{1,2} (?i:Ä) (?s:.) | ()`)
	for _, first := range parts {
		for _, second := range parts {
			p := template.Parameter{"Type": "String", "AllowedPattern": first + second}
			for _, value := range []string{"", "a", "ab", "bb", "ä", "a\n", "aab"} {
				want := regexp.MustCompile("^(?:" + first + second + ")$").MatchString(value)
				if err := p.Check("P", value, new(int)); (err == nil) != want {
					t.Errorf("%s for %q: got %v, want a match: %t", first+second, value, err, want)
				}
			}
		}
	}
}
