package filter

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOperators(t *testing.T) {
	for _, c := range [][3]string{ // a policy for the member a, a value that matches, and one that does not
		{`["x",5]`, `[1,5.0]`, `"5"`},
		{`[null]`, `null`, `false`},
		{`[{"prefix":"ab"}]`, `"abc"`, `"cab"`},
		{`[{"suffix":"ab"}]`, `"cab"`, `"abc"`},
		{`[{"equals-ignore-case":"ab"}]`, `"AB"`, `"ABC"`},
		{`[{"anything-but":["x","y"]}]`, `"z"`, `"y"`},
		{`[{"numeric":[">",0,"<=",5]}]`, `5`, `0`},
		{`[{"cidr":"10.0.0.0/24"}]`, `"10.0.0.9"`, `"10.0.1.9"`},
		{`{"b":[{"exists":true}]}`, `{"b":1}`, `{"c":1}`},
		{`{"$or":[{"b":[1]},{"c":[2]}]}`, `{"c":2}`, `{"c":1}`},
	} {
		p := testutil.MustGet(Parse(`{"a":`+c[0]+"}", true))(t)
		for i, value := range c[1:] {
			steps := 1000
			if got := p.Match(Body(`{"a":`+value+"}"), &steps); got != (i == 0) {
				t.Errorf("%s with %s: got %v", c[0], value, got)
			}
		}
	}
}
