package tier

import (
	"slices"
	"testing"
	"testing/fstest"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestFindGivesEachTestTheTagOfItsTier(t *testing.T) {
	fsys := fstest.MapFS{}
	for name, text := range map[string]string{
		"a/plain_test.go": "package a\nfunc TestMain() {}\nfunc Testable() {}\nfunc TestA() { go f() }\nfunc " +
			"FuzzB() {}",
		"b/root_test.go":       "//go:build system && linux\n\npackage b\nfunc TestC() { wg.Go(f) }",
		"c/typo_test.go":       "//go:build sytem\n\npackage c\nfunc TestD() {}",
		"c/testdata/x_test.go": "package x\nfunc TestE() {}",
		"module/go.mod":        "module other",
		"module/x_test.go":     "package x\nfunc TestF() {}",
	} {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	want := []Test{
		{"a", "a/plain_test.go", "TestA", "", true},
		{"a", "a/plain_test.go", "FuzzB", "", false},
		{"b", "b/root_test.go", "TestC", "system", true},
		{"c", "c/typo_test.go", "TestD", NoTier, false},
	}
	if got := testutil.MustGet(Find(fsys))(t); !slices.Equal(got, want) {
		t.Errorf("Find returned %v, want %v", got, want)
	}
}
