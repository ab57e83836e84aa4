package queryserver

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// If fasthttp closed user values before it writes a response, a client would get the document of another.
func TestBufferIsNotReusedWhileAClientReads(t *testing.T) {
	const size = 1 << 18
	s := new(Server)
	server := fasthttp.Server{Handler: func(fctx *fasthttp.RequestCtx) {
		buf := (&exchange{Server: s, fctx: fctx}).borrowBuffer()
		buf.bytes = append(buf.bytes[:0], bytes.Repeat(fctx.Path()[1:], size)...)
		fctx.Response.SetBodyRaw(buf.bytes)
	}}
	var unread []io.Reader
	for n := range 10 {
		near, far := net.Pipe()
		t.Cleanup(func() { _ = near.Close() })
		go func() { _ = server.ServeConn(far) }()
		testutil.MustGet(fmt.Fprintf(near, "GET /%d HTTP/1.1\r\nHost: a\r\n\r\n", n))(t)
		unread = append(unread, testutil.MustGet(http.ReadResponse(bufio.NewReader(near), nil))(t).Body)
	}
	for n, body := range unread {
		if own := bytes.Count(testutil.MustGet(io.ReadAll(body))(t), fmt.Append(nil, n)); own != size {
			t.Errorf("client %d has got %d bytes of its own document, want %d", n, own, size)
		}
	}
}
