package server_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

func TestEvery503SaysHowLongToWait(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	r := s.operator()
	s.setQuota(r, "concurrent-calls", 0)
	expecting := tenant.REST("s3", "PUT", "/bucket/key", []byte("body"))
	expecting.Request.Set("Expect", "100-continue")
	for _, call := range []tenant.Call{
		tenant.REST("s3", "GET", "/", nil), tenant.Query("ec2", "DescribeVpcs", ""), expecting,
	} {
		if got := r.send(call); got.Status != 503 || got.Header.Get("x-amz-retry-after") != "1000" ||
			got.Header.Get("Retry-After") != "1" {
			t.Errorf("%s: got %d %v, want 503 and a second in both headers", call.Name, got.Status, got.Header)
		}
	}
}
