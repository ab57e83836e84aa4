//go:build long

package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func TestAuditKeepsTheCallsToRemovedNodes(t *testing.T) {
	var configs []config.Config
	var nodes []*running
	var clients []*tenant.Client
	for _, n := range []string{"1", "2", "3", "4"} {
		c := nodeSettings(t, "n"+n, "127.0.8."+n)
		c.AuditInterval = time.Hour
		if len(nodes) > 0 {
			c.Join = token(t, configs[0])
		}
		r := start(t, c)
		defer func() { r.stop(); <-r.done }()
		testutil.Eventually(t, "the server catches up",
			func() bool { _, err := os.Stat(filepath.Join(c.Data[0], "server.json")); return err == nil })
		client := &tenant.Client{Target: wire.Target{
			Endpoint: r.Info().Endpoint, Region: "us-east-1", Access: accessKey, Secret: secretKey,
		}}
		defer client.Close()
		configs, nodes, clients = append(configs, c), append(nodes, r), append(clients, client)
	}
	out := testutil.MustGet(os.Create(filepath.Join(t.TempDir(), "out")))(t)
	defer out.Close()
	run := func(args ...string) {
		t.Helper()
		testutil.Eventually(t, strings.Join(args, " ")+" succeeds", func() bool {
			return cli.Main(append(args, "--data", configs[0].Data[0]), nil, nil, out, out) == 0
		})
	}
	testutil.MustGet(clients[3].Do(tenant.Query("iam", "CreateUser", "UserName=on-drained")))(t)
	testutil.MustGet(clients[2].Do(tenant.Query("iam", "CreateUser", "UserName=on-stopped")))(t)
	run("cluster", "drain", "n4")
	run("cluster", "remove", "n4")
	nodes[2].stop()
	nodes[2].done <- nodes[2].wait(t)
	run("cluster", "remove", "--force", "n3")
	lookup := tenant.JSON("cloudtrail", "com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101.LookupEvents", "{}")
	for _, want := range []string{"on-drained", "on-stopped", "AuditGap"} {
		testutil.Eventually(t, "LookupEvents finds "+want, func() bool {
			body, err := clients[0].Do(lookup)
			return err == nil && strings.Contains(string(body), want)
		})
	}
}
