//go:build dist

package dist

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// service returns a service of a Compose file and its health check, as Compose reads them with the variables env.
func service(t *testing.T, dir, name string, env ...string) (spec, []string) {
	t.Helper()
	out, warnings, err := harness.Try(t, harness.Command{
		Path: tool(t, "docker-compose"), Args: []string{"config", "--format", "json"},
		Dir: repository(t, "deploy/"+dir), Env: env,
	})
	if err != nil || warnings != "" {
		t.Fatalf("docker compose config in %s: %v: %s", dir, err, warnings)
	}
	var project struct {
		Services map[string]struct {
			Image       string
			Command     []string
			Environment map[string]string
			ReadOnly    bool     `json:"read_only"`
			CapDrop     []string `json:"cap_drop"`
			Healthcheck struct{ Test []string }
			Volumes     []struct{ Source, Target string }
		}
	}
	testutil.Must(t, json.Unmarshal([]byte(out), &project))
	s := project.Services[name]
	if !s.ReadOnly || fmt.Sprint(s.CapDrop) != "[ALL]" || len(s.Volumes) != 1 || s.Healthcheck.Test[0] != "CMD" {
		t.Fatalf("%s is %+v, want a read-only root, no capabilities, one volume and no shell", name, s)
	}
	result := spec{host: name, image: s.Image, args: s.Command, volume: s.Volumes[0].Source, mount: s.Volumes[0].Target}
	for name, value := range s.Environment {
		result.env = append(result.env, name+"="+value)
	}
	return result, s.Healthcheck.Test[1:]
}

// up does what "docker compose up --detach --wait NAME" does.
func up(t *testing.T, e *engine, dir, name string, env ...string) *container {
	t.Helper()
	s, check := service(t, dir, name, env...)
	_, known := e.addresses[name]
	others := len(e.addresses) > 0
	c := e.create(t, s)
	if others && !known {
		time.Sleep(6 * time.Second) // Docker's DNS knows a new name at once, but Go caches /etc/hosts for 5 s
	}
	c.daemon = start(t, c.main()...)
	await(t, name+" is healthy", c.command(check...)...)
	return c
}

// foundWithCompose takes the steps of docs/how-to/install.md.
func foundWithCompose(t *testing.T) []*container {
	const dir = "compose-cluster"
	e := newEngine(t)
	first, _ := service(t, dir, "a")
	first.args = []string{"cluster", "init"}
	testutil.MustGet(try(t, e.create(t, first).main()...))(t)
	nodes := []*container{up(t, e, dir, "a")}
	for _, name := range []string{"b", "c"} {
		token := nodes[0].exec(t, "aureole", "cluster", "token")
		testutil.Must(t, up(t, e, dir, name, "AUREOLE_JOIN="+token).stop())
		nodes = append(nodes, up(t, e, dir, name))
	}
	nodes[0].awaitTolerance(t)
	return nodes
}

func TestComposeRunsOneNode(t *testing.T) {
	e := newEngine(t)
	c := up(t, e, "compose", "aureole")
	c.putObject(t)
	testutil.Must(t, c.stop())
	up(t, e, "compose", "aureole").checkObject(t)
}

func TestComposeFormsACluster(t *testing.T) {
	checkCluster(t, foundWithCompose(t), func(node int) spec {
		s, _ := service(t, "compose-cluster", "abc"[node:node+1])
		return s
	})
}
