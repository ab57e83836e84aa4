package compat_test

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestParse(t *testing.T) {
	for name, want := range map[string]compat.Dialect{"aws": {}, "ceph": compat.Ceph()} {
		if d, err := compat.Parse(name); err != nil || d != want {
			t.Errorf("Parse(%q) = %+v, %v, want %+v", name, d, err, want)
		}
	}
	for _, name := range []string{"", "AWS", "minio"} {
		if d, err := compat.Parse(name); err == nil || d != compat.Amazon() ||
			!strings.Contains(err.Error(), "neither aws nor ceph") {
			t.Errorf("Parse(%q) = %+v, %v, want the default dialect and an error that names both dialects", name, d,
				err)
		}
	}
}

// Every difference is one that Ceph has: a field that no dialect sets would be dead.
func TestCephSetsEveryField(t *testing.T) {
	v := reflect.ValueOf(compat.Ceph())
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() != reflect.Bool || !f.Bool() {
			t.Errorf("field %s of the Ceph dialect is %v, want true", v.Type().Field(i).Name, f)
		}
	}
}

// Operators read docs/reference/s3-ceph-dialect.md, not this package: one row of its table for each field, and no
// other row.
func TestEveryFieldIsDocumented(t *testing.T) {
	doc := string(testutil.MustGet(os.ReadFile("../../../docs/reference/s3-ceph-dialect.md"))(t))
	rows := map[string]int{}
	for _, m := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\| .+ \\| .+ \\|$").FindAllStringSubmatch(doc, -1) {
		rows[m[1]]++
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[compat.Dialect]()) {
		if rows[f.Name] != 1 {
			t.Errorf("field %s has %d rows in the documentation, want 1", f.Name, rows[f.Name])
		}
		delete(rows, f.Name)
	}
	for name := range rows {
		t.Errorf("the documentation has a row for %s, which is not a field of Dialect", name)
	}
}
