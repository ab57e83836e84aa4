package adminapi

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCephKeyStaysOutOfErrorsAndTheAuditLog(t *testing.T) {
	c := &call{route: new(Route)}
	body := `{"pool":"volumes","user":"u","monitors":["m:3300"],"key":"malformed secret"}`
	c.bind(t.Context(), httptest.NewRequest("PUT", "/", strings.NewReader(body)))
	c.request.SetPathValue("name", "ceph")
	_, err := new(handler).addCephPool(c.request)
	if text := fmt.Sprint(c.Members(), err); err == nil || strings.Contains(text, "secret") ||
		!strings.Contains(text, "volumes") {
		t.Errorf("the audit record and the error are %s, want the pool and no key", text)
	}
}
