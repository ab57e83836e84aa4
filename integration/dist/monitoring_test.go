//go:build dist

package dist

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func promtool(t *testing.T) string { return cached(t, "prometheus/usr/bin/promtool") }

func TestAlertsFireWhenTheyShould(t *testing.T) {
	sh(t, `"$1" check config "$2" && "$1" test rules testdata/alerts.yml`,
		promtool(t), repository(t, "deploy/prometheus/prometheus.yml"))
	cases := read(t, "testdata/alerts.yml")
	rules := read(t, repository(t, "deploy/prometheus/alerts.yml"))
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(rules, -1) {
		if !strings.Contains(cases, `alertname="`+m[1]+`"`) {
			t.Errorf("no case in testdata/alerts.yml lets %s fire", m[1])
		}
	}
}

func TestDashboardAndAlertsFitARealCluster(t *testing.T) {
	nodes := foundWithCompose(t)
	first, hub := nodes[0], nodes[0].engine.hub
	first.putObject(t)
	testutil.MustGet(try(t, first.call(t, "ec2", "/", "-d", "Action=DescribeVpcs&Version=2016-11-15")...))(t)
	testutil.MustGet(try(t, first.call(t, "iam", "/", "-d", "Action=ListUsers&Version=2010-05-08")...))(t)
	if _, err := try(t, first.call(t, "s3", "/bucket/missing")...); err == nil {
		t.Fatal("a missing object was found")
	}
	first.awaitTolerance(t)

	rules := read(t, repository(t, "deploy/prometheus/alerts.yml"))
	dashboard := read(t, repository(t, "deploy/grafana/aureole.json"))
	metrics := hub.sh(t, `curl -fsS --noproxy '*' $1:9001/metrics`, first.address)
	for _, name := range regexp.MustCompile(`\b(aureole|process|go)_\w+`).FindAllString(rules+dashboard, -1) {
		if !strings.Contains(metrics, "\n"+name+"{") && !strings.Contains(metrics, "\n"+name+" ") {
			t.Errorf("the server has no metric %s", name)
		}
	}

	dir := t.TempDir()
	write(t, filepath.Join(dir, "alerts.yml"), rules)
	write(t, filepath.Join(dir, "prometheus.yml"), strings.NewReplacer("15s", "2s", `"127.0.0.1:9001"`,
		fmt.Sprintf(`"%s:9001", "%s:9001", "%s:9001"`, nodes[0].address, nodes[1].address, nodes[2].address),
	).Replace(read(t, repository(t, "deploy/prometheus/prometheus.yml"))))
	start(t, hub.command(cached(t, "prometheus/usr/bin/prometheus"), "--config.file", dir+"/prometheus.yml",
		"--storage.tsdb.path", dir+"/data", "--web.listen-address", "127.0.0.1:9090")...)
	awaitResult := func(query string) {
		t.Helper()
		eventually(t, query+" has a result", func() error {
			out, err := try(t, hub.command("curl", "-sS", "--fail-with-body", "--noproxy", "*",
				"127.0.0.1:9090/api/v1/query", "--data-urlencode", "query="+query)...)
			if err == nil && strings.Contains(out, `"result":[]`) {
				err = errors.New("no series")
			}
			return err
		})
	}

	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	testutil.Must(t, json.Unmarshal([]byte(dashboard), &board))
	queries := 0
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			awaitResult(strings.NewReplacer("$instance", ".+", "$__rate_interval", "1m").Replace(target.Expr))
			queries++
		}
	}
	if queries == 0 {
		t.Error("the dashboard has no queries")
	}
	// The disk of the machine that runs the test may be almost full.
	awaitResult(`absent(ALERTS{alertname!="AureoleDeviceAlmostFull"}) and on () ` +
		`count(count_over_time(aureole_health_ready[1m]) > 3) == 3`)

	testutil.Must(t, nodes[2].stop())
	for _, alert := range []string{"Down", "NodeUnreachable", "NoNodeMayFail", "Problem"} {
		awaitResult(`ALERTS{alertname="Aureole` + alert + `"}`)
	}
}
