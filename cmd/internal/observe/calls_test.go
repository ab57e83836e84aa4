package observe_test

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// freeActions returns the actions for which testdata/free_actions.txt gives a reason, as PACKAGE:ACTION.
func freeActions(t *testing.T) map[string]bool {
	free := map[string]bool{}
	text := string(testutil.MustGet(os.ReadFile("testdata/free_actions.txt"))(t))
	for _, paragraph := range strings.Split(text, "\n\n")[1:] {
		heading, actions, _ := strings.Cut(paragraph, "\n")
		service, reason, _ := strings.Cut(heading, ": ")
		for action := range strings.FieldsSeq(actions) {
			free[service+":"+action] = reason != ""
		}
	}
	return free
}

// countedTypes returns the usage types that a successful request adds to.
func countedTypes(t *testing.T, calls observe.BilledCalls, signingName, action string) (types []string) {
	calls.Observe(&awshttp.Event{
		Service: signingName, Operation: signingName + ":" + action, Account: "111122223333", Scheme: "v4", BytesOut: 1,
	})
	testutil.Must(t, calls.Tally.Flush(t.Context(), func(_ context.Context, records []meter.Record) error {
		for _, count := range records[0].Counts {
			if p, _ := calls.Products.Find(count.Resource.Service, count.Type); p != nil { // so it can have a price
				types = append(types, count.Type)
			}
		}
		return nil
	}))
	return types
}

// S3 has no list, because it meters every operation that is not a deletion or a preflight request.
func TestEveryActionHasAMeterOrAReason(t *testing.T) {
	calls := observe.BilledCalls{Products: services.Declaration(nil).Products, Tally: new(meter.Tally)}
	free := freeActions(t)
	models := testutil.MustGet(filepath.Glob("../../../awsapi/*/model/*.json"))(t)
	for _, file := range append(models, "../../../ec2api/model/ec2.json") {
		var model struct {
			Metadata struct{ SigningName, EndpointPrefix string }
		}
		testutil.Must(t, json.Unmarshal(testutil.MustGet(os.ReadFile(file))(t), &model))
		signingName, dir := cmp.Or(model.Metadata.SigningName, model.Metadata.EndpointPrefix), filepath.Dir(file)
		for line := range strings.Lines(string(testutil.MustGet(os.ReadFile(dir + "/actions.txt"))(t))) {
			line, _, _ = strings.Cut(line, "#")
			for action := range strings.FieldsSeq(line) {
				name := filepath.Base(filepath.Dir(dir)) + ":" + action
				types := countedTypes(t, calls, signingName, action)
				if !slices.Contains(types, meter.TransferOut) && signingName != "ce" {
					t.Errorf("the bytes of %s are not metered", name)
				}
				metered := slices.ContainsFunc(types, func(s string) bool { return s != meter.TransferOut })
				if metered == free[name] {
					t.Errorf("%s must have either a meter or a reason in free_actions.txt; it counts for %v", name, types)
				}
				delete(free, name)
			}
		}
	}
	if len(free) > 0 {
		t.Errorf("free_actions.txt has actions that do not exist: %v", free)
	}
}
