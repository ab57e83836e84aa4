package adminapi

import (
	"io"
	"net/http"
	"strings"
)

const indexPage = `<!doctype html>
<html lang="en"><meta charset="utf-8"><title>Aureole: health and metrics</title>
<h1>Aureole: health and metrics</h1>
<ul>
<li><a href="healthz">healthz</a>: the process responds
<li><a href="readyz">readyz</a>: requests can be served, or why not
<li><a href="metrics">metrics</a>: for Prometheus
</ul>
<p>AWS tools use another port. On the server's machine, <code>aureole status</code> shows that endpoint and what needs
attention.
`

// serveIndexPage tells a browser what this listener is for. Other clients get 404, so that a health check of the
// wrong path does not pass.
func serveIndexPage(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if !strings.Contains(r.Header.Get("Accept"), "text/html") {
		http.Error(w, "not found; this port has /healthz, /readyz and /metrics", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = io.WriteString(w, indexPage)
}
