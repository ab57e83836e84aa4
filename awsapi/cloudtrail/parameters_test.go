package cloudtrail

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/audit"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func cleaned(t *testing.T, refused bool, members map[string]any) string {
	c := cleaner{record: new(audit.Record), refused: refused}
	return string(testutil.MustGet(json.Marshal(c.document(members)))(t))
}

func TestPaddingHidesNoParameter(t *testing.T) {
	long := strings.Repeat("x", 2*maxDocument)
	var many []any
	for range 1000 {
		many = append(many, long[:8000])
	}
	for name, members := range map[string]map[string]any{
		"white space":       {"Policy": "{" + strings.Repeat(" ", 2*maxDocument) + "evidence}"},
		"a long value":      {"A": long, "Name": "evidence"},
		"a long list":       {"A": append(many, "evidence")},
		"a secret's word":   {"Policy": `{"Sid":"https://Signature=","Action":"evidence"}`},
		"a name like a URL": {"KeyName": "https://Signature=evidence"},
	} {
		if got := cleaned(t, false, members); !strings.Contains(got, "evidence") || len(got) > 3*maxDocument {
			t.Errorf("with %s the record has %d bytes: %.200s; want the evidence in a clipped record", name, len(got),
				got)
		}
	}
}

func TestRecordOfARefusedCallIsSmall(t *testing.T) {
	members := map[string]any{"Name": "evidence"}
	var list []any
	for i := range 200 {
		list = append(list, strings.Repeat("x", 8000))
		members[fmt.Sprint("Z", i)] = strings.Repeat("x", 8000)
	}
	members["A"] = list
	if got := cleaned(t, true, members); !strings.Contains(got, "evidence") || len(got) > 8<<10 {
		t.Errorf("the record has %d bytes: %.200s; want the name in at most 8 KiB", len(got), got)
	}
}
