package health_test

import (
	"encoding/json"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	return string(testutil.MustGet(os.ReadFile("../../../" + name))(t))
}

func TestEveryProblemNamesItsPage(t *testing.T) {
	source := readFile(t, "core/cluster/health/health.go")
	for _, m := range regexp.MustCompile(`Kind = "(\w+)"`).FindAllStringSubmatch(source, -1) {
		if !slices.Contains(health.Kinds(), health.Kind(m[1])) {
			t.Errorf("Kinds lacks %s", m[1])
		}
	}
	for _, kind := range health.Kinds() {
		var sent struct{ What, Page string }
		encoded := testutil.MustGet(json.Marshal(health.Problem{Kind: kind, What: "w"}))(t)
		if err := json.Unmarshal(encoded, &sent); err != nil || sent.What != "w" {
			t.Fatalf("a problem is encoded as %s: %v", encoded, err)
		}
		for _, title := range []string{"What it means", "What is at risk", "What to do"} {
			if !strings.Contains(readFile(t, sent.Page), "\n## "+title+"\n") {
				t.Errorf("%s lacks the section %q", sent.Page, title)
			}
		}
		if !strings.Contains(readFile(t, "docs/problems/README.md"), "]("+path.Base(sent.Page)+")") {
			t.Errorf("the list of problems lacks %s", sent.Page)
		}
	}
}

func TestEveryAlertNamesItsPage(t *testing.T) {
	for _, rule := range strings.Split(readFile(t, "deploy/prometheus/alerts.yml"), "- alert: ")[1:] {
		m := regexp.MustCompile(`runbook_url: "(.*)"`).FindStringSubmatch(rule)
		if m == nil {
			t.Fatalf("the alert %s has no runbook_url", strings.Fields(rule)[0])
		}
		readFile(t, strings.ReplaceAll(m[1], "{{ $labels.kind }}", string(health.KindJob)))
	}
}
