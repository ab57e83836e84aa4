// Package console serves the web console: the files that a browser loads, and the CORS headers that let them call the
// API endpoint.
//
// The console has an origin of its own, because the endpoint serves the HTML of tenants. The package guarantees that
// the console's pages reach no other origin than the endpoint, and run no script but the console's own files. It must
// not depend on any service or credential: the browser signs ordinary requests. README.md describes the browser's side.
package console

import (
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/json"
	"html"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
)

// dist/app is the output of build.mjs, and is missing in a build without Node.js.
//
//go:embed dist
var dist embed.FS

//go:embed dist/missing.html
var missingPage string

// chunked is the content length that fasthttp reports for a chunked body.
const chunked = -1

// Config holds the settings of a Console.
type Config struct {
	Console, Endpoint Origin
	Region            string
	Dir               string // output of build.mjs to serve instead of the embedded files; "" for none
}

// Console serves the files of the console.
type Console struct {
	cfg   Config
	files fs.FS // index.html, and assets/NAME-HASH.EXT.gz
}

// New returns a Console.
func New(cfg Config) *Console {
	files, _ := fs.Sub(dist, "dist/app") // fails only for an invalid name
	if cfg.Dir != "" {
		files = os.DirFS(cfg.Dir)
	}
	return &Console{cfg, files}
}

// Handle is the handler of the console's listener. Every path outside /assets/ is a view, and gets the same page.
func (c *Console) Handle(ctx *fiber.Ctx) error {
	fctx := ctx.Context()
	h := &fctx.Response.Header
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	// The body is never read, so the connection cannot be reused.
	if n := fctx.Request.Header.ContentLength(); n > 0 || n == chunked {
		httpd.WillClose(fctx)
	}
	name := string(fctx.Path()[1:])
	switch endpoint := c.cfg.Endpoint.For(fctx.Host()); {
	case !fctx.IsGet() && !fctx.IsHead():
		h.Set("Allow", "GET, HEAD")
		refuse(fctx, fasthttp.StatusMethodNotAllowed, "This is the web console. AWS tools need the endpoint.")
	case endpoint == "":
		refuse(fctx, fasthttp.StatusBadRequest, "The Host header is not valid.")
	case strings.HasPrefix(name, "assets/"):
		c.serveAsset(fctx, name)
	default:
		c.servePage(fctx, endpoint)
	}
	return nil
}

// Broken responds to a request that could not be read.
func Broken(fctx *fasthttp.RequestCtx, _ httpd.Fault) {
	refuse(fctx, fasthttp.StatusBadRequest, "The request could not be read.")
}

func refuse(fctx *fasthttp.RequestCtx, status int, message string) {
	fctx.SetStatusCode(status)
	fctx.SetContentType("text/plain; charset=utf-8")
	fctx.SetBodyString(message + "\n")
}

func (c *Console) servePage(fctx *fasthttp.RequestCtx, endpoint string) {
	fctx.SetContentType("text/html; charset=utf-8")
	fctx.Response.Header.Set("Cache-Control", "no-store")
	fctx.Response.Header.Set("Content-Security-Policy", securityPolicy(endpoint))
	page, err := fs.ReadFile(c.files, "index.html")
	if err != nil {
		fctx.SetBodyString(missingPage)
		return
	}
	settings, _ := json.Marshal(map[string]string{"endpoint": endpoint, "region": c.cfg.Region})
	fctx.SetBody(bytes.Replace(page, []byte("{settings}"), []byte(html.EscapeString(string(settings))), 1))
}

// securityPolicy returns the content security policy. Inline styles are allowed because the terminal needs them; they
// can load nothing from elsewhere. Previews and downloads of objects come from the endpoint, and so keep its origin.
func securityPolicy(endpoint string) string {
	if before, rest, ok := strings.Cut(endpoint, "["); ok { // a policy cannot name an IPv6 address
		_, port, _ := strings.Cut(rest, "]")
		endpoint = before + "*" + port
	}
	return "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; font-src 'self'; " +
		"img-src 'self' data: blob: " + endpoint + "; media-src " + endpoint + "; frame-src " + endpoint + "; " +
		"connect-src " + endpoint + " ws" + strings.TrimPrefix(endpoint, "http") + "; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}

// serveAsset sends a file without holding it in memory.
func (c *Console) serveAsset(fctx *fasthttp.RequestCtx, name string) {
	contentType := map[string]string{
		".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
		".woff2": "font/woff2",
	}[path.Ext(name)]
	file, err := c.files.Open(name + ".gz")
	if err != nil {
		refuse(fctx, fasthttp.StatusNotFound, "The console has no such file. Reload the page.")
		return
	}
	var body io.Reader = file
	if fctx.Request.Header.HasAcceptEncoding("gzip") {
		fctx.Response.Header.SetContentEncoding("gzip")
	} else if body, err = gzip.NewReader(file); err != nil {
		_ = file.Close()
		refuse(fctx, fasthttp.StatusInternalServerError, "The file is damaged.")
		return
	}
	fctx.SetContentType(contentType)
	fctx.Response.Header.Set("Vary", "Accept-Encoding")
	fctx.Response.Header.Set("Cache-Control", "public, max-age=31536000, immutable") // the name has a hash
	fctx.SetBodyStream(struct {
		io.Reader
		io.Closer
	}{body, file}, -1)
}
