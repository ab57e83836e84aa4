package clients

import (
	"os"
	"strings"
	"testing"
)

// TestMain clears the developer's own AWS settings: SDKs read dozens of variables, and a test must not depend on them.
func TestMain(m *testing.M) {
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		if strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Exit(m.Run())
}

// without removes a variable from an environment. Go programs with their own HTTP client refuse AWS_CA_BUNDLE; they
// trust the certificate authority through SSL_CERT_FILE or an option.
func without(env []string, name string) []string {
	var kept []string
	for _, pair := range env {
		if !strings.HasPrefix(pair, name+"=") {
			kept = append(kept, pair)
		}
	}
	return kept
}
