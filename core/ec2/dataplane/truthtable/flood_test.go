//go:build long

package truthtable

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Clients send large headers and never finish them.
func TestUnfinishedHeadersHarmNoOtherClient(t *testing.T) {
	s := newSite(t, 1)
	go http.Serve(listenTCP(t, s.targets[0], 80), http.NotFoundHandler())
	flooded, other := s.create("flooded", balancer.HTTP, 80, s.nics...), s.create("other", balancer.HTTP, 80, s.nics...)
	responds := func(b served) bool {
		c := dial(t, s.client, "tcp", b.private, 80)
		defer c.Close()
		body, _ := get(c)
		return strings.HasPrefix(body, "404")
	}
	pid, request := flooded.proxies(), "GET / HTTP/1.1\r\n"
	for k := 0; len(request) < 60<<10; k++ { // short headers take the most memory
		request += fmt.Sprintf("A%x:\r\n", k)
	}
	for k := range 5000 {
		io.WriteString(dial(t, s.client, "tcp", flooded.private, 80), request)
		if k%100 == 99 && !(responds(flooded) && responds(other)) {
			t.Fatalf("after %d connections, a balancer does not respond", k)
		}
	}
	t.Logf("the proxy has %.0f MiB",
		number(t, testutil.MustGet(os.ReadFile("/proc/"+pid+"/status"))(t), "RssAnon")/1024)
}
