package observe

import (
	"net/http"

	"github.com/aureole-cloud/aureole/awshttp"
)

// Clients is an observer that is called for each request to which background work should yield: a signed request that
// was not denied, or a successful request for a public object. Unauthenticated clients cannot trigger it in a region
// without public objects.
type Clients func()

// Observe implements awshttp.Observer.
func (count Clients) Observe(e *awshttp.Event) {
	signed := e.AccessKey != "" && e.Status != http.StatusUnauthorized && e.Status != http.StatusForbidden
	if signed || e.Key != "" && e.Method != http.MethodOptions && e.Status < http.StatusMultipleChoices {
		count()
	}
}
