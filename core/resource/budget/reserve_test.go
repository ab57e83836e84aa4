package budget_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/integration/remedy"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Package integration/actions calls these actions on a full disk, but does not have a resource for each.
func TestEveryRemedyMayUseTheReservedSpace(t *testing.T) {
	files := testutil.MustGet(filepath.Glob("../../../awsapi/*/model/actions.txt"))(t)
	remedies := 0
	for _, file := range append(files, "../../../ec2api/model/actions.txt") {
		text := string(testutil.MustGet(os.ReadFile(file))(t))
		for _, action := range regexp.MustCompile(`(?m)^\w+`).FindAllString(text, -1) {
			if !remedy.Is(t, action) {
				continue
			}
			remedies++
			if kv.ReserveOf(budget.For(t.Context(), action)) == kv.ReserveNone {
				t.Errorf("%s in %s would be rejected on a full disk; declare it in reserveFor", action, file)
			}
		}
	}
	if remedies < 200 {
		t.Errorf("the models have %d actions that free space or revoke access, want at least 200", remedies)
	}
}
