package server_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestGuestEndpointNeedsANameOfTheCertificate(t *testing.T) {
	c := settings(t.TempDir())
	c.TLSCert, c.TLSKey, _ = harness.Certificates(t)
	c.Hypervisor, c.LibvirtSocket, c.GuestEndpoint = "libvirt", t.TempDir()+"/none", "other.example"
	_, err := server.Open(t.Context(), c, slog.New(slog.DiscardHandler))
	if err == nil || !strings.Contains(err.Error(), "guest-endpoint") ||
		!strings.Contains(err.Error(), "s3.localhost") {
		t.Errorf("Open returned %v, want an error with the setting and the names of the certificate", err)
	}
}
