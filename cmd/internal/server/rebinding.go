package server

import (
	"bytes"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awsapi/signin"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

const unknownHost = "Over plain HTTP, this server serves browsers only by the names that it knows. Use its address, " +
	"or ask the operator to add this name with --domain."

// withKnownHost returns a handler that protects from DNS rebinding: a web page lets its own host name resolve to this
// server, and then reads what the server shows to the visitor's address. The handler refuses a browser's unsigned
// request for an unknown name, and passes all other requests to next. With TLS, the browser itself checks the name.
func (s *Server) withKnownHost(next fiber.Handler) fiber.Handler {
	known := s.knownHosts()
	return func(c *fiber.Ctx) error {
		fctx := c.Context()
		if !mayBeRebound(fctx) || known(string(fctx.Host())) {
			return next(c)
		}
		httpd.WillClose(fctx)
		c.Status(fasthttp.StatusMisdirectedRequest)
		return c.JSON(map[string]string{"__type": "MisdirectedRequest", "message": unknownHost})
	}
}

// ownNames returns the host names that the machine and the settings give this server.
func (s *Server) ownNames() []string {
	machine, _ := os.Hostname() // on error the name is empty, which is harmless
	listen, _, _ := net.SplitHostPort(s.cfg.Listen)
	names := slices.Concat([]string{machine, listen, s.cfg.GuestEndpoint}, s.cfg.AdminHosts, s.cfg.TLSNames,
		s.cfg.TLSACME)
	for _, origin := range []string{s.cfg.ConsoleURL, s.cfg.ConsoleEndpoint, s.cfg.PublicURL} {
		if u, err := url.Parse(origin); err == nil {
			names = append(names, u.Hostname())
		}
	}
	return names
}

// knownHosts returns a function that reports whether a Host header is safe from DNS rebinding, because an attacker
// cannot control that name.
func (s *Server) knownHosts() func(host string) bool {
	names := s.ownNames()
	// Nobody can register a name in the last three domains, or a name without a dot.
	domains := slices.Concat(s.cfg.Domains, s.cfg.WebsiteDomains, []string{"internal", "local", "home.arpa"})
	return func(host string) bool {
		name := "." + strings.TrimSuffix(strings.ToLower((&url.URL{Host: host}).Hostname()), ".")
		return adminapi.KnownHost(host, names) || strings.Count(name, ".") == 1 ||
			slices.ContainsFunc(domains, func(d string) bool { return strings.HasSuffix(name, "."+strings.ToLower(d)) })
	}
}

// mayBeRebound reports whether a request could be part of a DNS rebinding attack: a browser sent it unsigned and
// without TLS, and a page could not get the same response cross-origin.
func mayBeRebound(fctx *fasthttp.RequestCtx) bool {
	h := &fctx.Request.Header
	// A page can replace User-Agent in some browsers, but cannot remove Accept-Language. It cannot set Sec-Fetch-Mode,
	// which browsers send only by TLS or to localhost, and which the fetch of Node.js sends too.
	notPlain := len(h.Peek("Sec-Fetch-Mode")) > 0
	browser := bytes.HasPrefix(h.UserAgent(), []byte("Mozilla/")) || !notPlain && len(h.PeekAll("Accept-Language")) > 0
	if !browser || fctx.IsOptions() || httpd.OriginOf(fctx).Secure ||
		notPlain && len(h.Peek("X-Forwarded-For"))+len(h.Peek("X-Forwarded-Proto")) > 0 { // a proxy terminated TLS
		return false
	}
	if path := string(fctx.Path()); strings.HasPrefix(path, signin.Prefix+"/password") ||
		strings.HasPrefix(path, signin.Prefix+"/oidc") {
		return true // these check no signature, and count failures by address
	}
	query := fctx.QueryArgs()
	// An S3 POST upload is exempt, because any page can already submit such a form cross-origin.
	form := fctx.IsPost() && query.Len() == 0 && bytes.HasPrefix(h.ContentType(), []byte("multipart/form-data"))
	return !form && len(bytes.TrimSpace(h.Peek("Authorization"))) == 0 && !query.Has("X-Amz-Signature") &&
		!query.Has("Signature")
}
