package cloudtrail

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func cleaned(t *testing.T, refused bool, members map[string]any) string {
	c := cleaner{record: new(audit.Record), refused: refused}
	return string(testutil.MustGet(json.Marshal(c.document(members)))(t))
}

func TestPaddingHidesNoParameter(t *testing.T) {
	long := strings.Repeat("x", 2*maxDocument)
	var many, escaped, nested []any
	for range 1000 {
		many = append(many, long[:8000])
		escaped = append(escaped, map[string]any{"Key": long[:123], "Value": strings.Repeat("\x01", 250)})
		nested = append(nested, map[string]any{"Tag": slices.Repeat([]any{"a"}, 100)})
	}
	for name, members := range map[string]map[string]any{
		"white space":            {"Policy": "{" + strings.Repeat(" ", 2*maxDocument) + "evidence}"},
		"a long value":           {"A": long, "Name": "evidence"},
		"a long list":            {"A": append(many, "evidence")},
		"escaped characters":     {"A": append(escaped, map[string]any{"Key": "k", "Value": "evidence"}), "Z": long},
		"many short values":      {"A": append(nested, map[string]any{"Tag": []any{"evidence"}})},
		"a key like a signature": {"ImageLocation": "s3://bucket/key?Signature=evidence"},
		"a signed URL":           {"Url": "https://host/evidence?Signature=s"},
		"a secret's word":        {"Policy": `{"Sid":"https://Signature=","Action":"evidence"}`},
		"a name like a URL":      {"KeyName": "https://Signature=evidence"},
	} {
		if got := cleaned(t, false, members); !strings.Contains(got, "evidence") || len(got) > 256<<10 {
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
	for i := range 10 {
		members[fmt.Sprint("B", i)] = strings.Repeat("\x01", 250)
	}
	if got := cleaned(t, true, members); !strings.Contains(got, "evidence") || len(got) > 8<<10 {
		t.Errorf("the record has %d bytes: %.200s; want the name in at most 8 KiB", len(got), got)
	}
}

func TestRecordHasAPresignedURLWithoutItsSecrets(t *testing.T) {
	got := cleaned(t, false, map[string]any{
		"ImageLocation": "http://host/b/k?X-Amz-Security-Token=canary&X-Amz-Expires=60&X-Amz-Signature=canary",
	})
	if strings.Contains(got, "canary") || !strings.Contains(got, "host/b/k?") || !strings.Contains(got, "Expires=60") {
		t.Errorf("the record has %s, want the URL without the token and the signature", got)
	}
}
