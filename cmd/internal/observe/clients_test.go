package observe_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
)

func TestStrangersDoNotCountAsClients(t *testing.T) {
	for name, c := range map[string]struct {
		event awshttp.Event
		want  bool
	}{
		"a missing key":     {awshttp.Event{AccessKey: "A", Key: "k", Status: 404}, true},
		"an overload":       {awshttp.Event{AccessKey: "A", Status: 503}, true},
		"a public object":   {awshttp.Event{Key: "k", Status: 206}, true},
		"a denied user":     {awshttp.Event{AccessKey: "A", Key: "k", Status: 403}, false},
		"a guessed bucket":  {awshttp.Event{Key: "k", Status: 404}, false},
		"a preflight":       {awshttp.Event{Method: "OPTIONS", Key: "k", Status: 200}, false},
		"a page to sign in": {awshttp.Event{Status: 200}, false},
	} {
		counted := false
		observe.Clients(func() { counted = true }).Observe(&c.event)
		if counted != c.want {
			t.Errorf("%s: counted = %v, want %v", name, counted, c.want)
		}
	}
}
