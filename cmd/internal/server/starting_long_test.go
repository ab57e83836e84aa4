//go:build long

package server_test

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestEndpointRespondsDuringALongStart(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			c := settings(t.TempDir())
			free := testutil.MustGet(net.Listen("tcp", "127.0.8.1:0"))(t)
			c.Listen, c.Hypervisor, c.TLSSelfSigned = free.Addr().String(), "off", scheme == "https"
			testutil.Must(t, free.Close())
			client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{
				TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			}}
			defer client.CloseIdleConnections()
			get := func(path string) string {
				resp, err := client.Get(scheme + "://" + c.Listen + path)
				if err != nil {
					return err.Error()
				}
				defer resp.Body.Close()
				body, _ := io.ReadAll(resp.Body)
				return resp.Status + " " + string(body)
			}
			var ready, object string
			// The start does not go on until the hook has returned.
			hooks := logHooks{"blob device open": sync.OnceFunc(func() {
				ready, object = get(awshttp.ReadinessPath), get("/bucket/key")
			})}
			s := testutil.MustGet(server.Open(t.Context(), c, slog.New(slog.NewTextHandler(hooks, nil))))(t)
			if ready != "503 Service Unavailable not ready\n" || !strings.HasPrefix(object, "503 ") ||
				!strings.Contains(object, "<Code>ServiceUnavailable</Code>") {
				t.Errorf("during the start the readiness is %q and an object %q, want 503 for both", ready, object)
			}
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			running.Go(func() { _ = s.Run(ctx, nil) })
			if got := get("/bucket/key"); !strings.Contains(got, "NoSuchBucket") {
				t.Errorf("after the start an object is %q, want NoSuchBucket", got)
			}
		})
	}
}
