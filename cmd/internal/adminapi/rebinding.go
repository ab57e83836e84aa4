package adminapi

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// checkHost rejects requests whose Host header has an unknown name. This protects from DNS rebinding: a web page lets
// its own host name resolve to an address that only the user's browser can reach, and then reads the responses. The
// Host header still has the name of the page. IP addresses in the header are always allowed, so health checks by
// address need no setting. /healthz is not checked, because it reveals nothing.
func checkHost(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" && !KnownHost(r.Host, names) {
			writeError(w, http.StatusMisdirectedRequest,
				fmt.Sprintf("this server is not known as %q; add the name with --admin-host", r.Host))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// KnownHost reports whether a header Host has an address, localhost, or one of the names.
func KnownHost(host string, names []string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	// browsers always send a Host header
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || host == "" {
		return true
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost") ||
		slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, host) })
}
