package cloudtest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/integration/memnet"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Node is a server on a host of its own. Only one goroutine at a time may start or stop it.
type Node struct {
	Name     string
	Host     memnet.Host
	Endpoint string // URL for clients
	Admin    string // URL for health checks and metrics
	Region   string

	// A test may change these fields while the node is stopped.
	AccessKey, SecretKey string   // credentials of the operator's account
	Data                 []string // data directories
	Flags                []string // flags of "aureole serve"
	Env                  []string // NAME=value, for the server and for commands

	cloud   *Cloud
	booted  time.Time
	process *process // nil while the node is stopped
}

// process is one run of a server, from its start to its stop.
type process struct {
	stop          context.CancelFunc
	force         chan struct{}
	ready, exited chan struct{}
	server        *server.Server // set before ready is closed
	err           error          // set before exited is closed
}

// NewNode returns a node with an empty data directory, without starting it. flags are passed to "aureole serve".
func (c *Cloud) NewNode(flags ...string) *Node {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	number := len(c.nodes) + 1
	name, ip := fmt.Sprint("node", number), netip.AddrFrom4([4]byte{10, 200, byte(number >> 8), byte(number)})
	n := &Node{
		Name: name, Host: c.Network.Host(ip),
		Endpoint: fmt.Sprintf("http://%s:9000", ip), Admin: fmt.Sprintf("http://%s:9001", ip),
		AccessKey: "AKIAAUREOLETEST00001", SecretKey: rand.Text(),
		Data: []string{filepath.Join(c.dir, name)}, Flags: flags, cloud: c, booted: time.Now(),
	}
	n.Region = testutil.MustGet(n.config())(c.t).Region
	c.nodes = append(c.nodes, n)
	return n
}

// Start starts a single server, and waits until it is ready. For a setting without a flag, use NewNode and Node.Env.
func (c *Cloud) Start(flags ...string) *Node {
	c.t.Helper()
	n := c.NewNode(flags...)
	testutil.Must(c.t, n.Start())
	return n
}

func (n *Node) network() platform.Network { return platform.Network{Virtual: n.Host} }

func (n *Node) dataFlags() (flags []string) {
	for _, dir := range n.Data {
		flags = append(flags, "--data", dir)
	}
	return flags
}

func (n *Node) config() (config.Config, error) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Parse(slices.Concat(n.dataFlags(), n.Flags)); err != nil {
		return config.Config{}, err
	}
	cfg, err := config.Load(flags, append([]string{
		fmt.Sprintf("AUREOLE_LISTEN=%s:9000", n.Host.IP), "AUREOLE_TRUST_PLAIN_HTTP=true", "AUREOLE_HYPERVISOR=test",
		"AUREOLE_ROOT_ACCESS_KEY_ID=" + n.AccessKey, "AUREOLE_ROOT_SECRET_ACCESS_KEY=" + n.SecretKey,
	}, n.Env...))
	cfg.Machine = config.Machine{
		Network: n.network(), Clocks: clocks{n.Name, n.booted, time.Now()},
		CPULoad: func() float64 { return 0 }, // computing takes no virtual time
	}
	return cfg, err
}

// clocks gives a node an uptime in virtual time. The real uptime would look like a clock jump.
type clocks struct {
	bootID          string
	booted, started time.Time
}

func (c clocks) Clocks() (time.Time, time.Duration) {
	// Round(0) strips the monotonic reading, which leaves the wall clock.
	return time.Now().Round(0), time.Since(c.started)
}
func (c clocks) Boot() (string, time.Duration) { return c.bootID, time.Since(c.booted) }

// Start starts the node, and waits until it is ready. A node of a cluster needs a majority for that.
func (n *Node) Start() error {
	n.Launch()
	return n.WaitReady()
}

// Launch starts the node without waiting.
func (n *Node) Launch() {
	ctx, stop := context.WithCancel(context.Background())
	p := &process{stop: stop, force: make(chan struct{}), ready: make(chan struct{}), exited: make(chan struct{})}
	n.process = p
	n.cloud.Logf("starting %s", n.Name)
	go func() {
		defer close(p.exited)
		defer stop()
		p.err = n.serve(ctx, p)
	}()
}

func (n *Node) serve(ctx context.Context, p *process) error {
	cfg, err := n.config()
	if err != nil {
		return err
	}
	s, err := server.Open(ctx, cfg, n.cloud.log.logger(n.Name))
	if err != nil {
		if ctx.Err() != nil {
			return nil // the test has interrupted the start
		}
		return err
	}
	p.server = s
	go func() {
		if s.PrepareEphemeral(ctx) == nil {
			close(p.ready)
		}
	}()
	return s.Run(ctx, p.force)
}

// WaitReady waits until a launched node serves requests.
func (n *Node) WaitReady() error {
	p := n.process
	select {
	case <-p.ready:
		return nil
	case <-p.exited:
		n.process = nil
		return fmt.Errorf("start %s: %w", n.Name, p.err)
	case <-time.After(testutil.Timeout):
		return fmt.Errorf("%s is not ready after %v", n.Name, testutil.Timeout)
	}
}

// Internals returns the server of a ready node, for the tests of package server.
func (n *Node) Internals() *server.Server { return n.process.server }

// Stop stops the node as SIGTERM does. It does nothing if the node is stopped.
func (n *Node) Stop() error {
	p := n.process
	if p == nil {
		return nil
	}
	n.process = nil
	n.cloud.Logf("stopping %s", n.Name)
	p.stop()
	select {
	case <-p.exited:
	case <-time.After(testutil.Timeout):
		return fmt.Errorf("%s has not stopped after %v", n.Name, testutil.Timeout)
	}
	if p.err != nil && !errors.Is(p.err, server.ErrForced) {
		return fmt.Errorf("%s has exited with an error: %w", n.Name, p.err)
	}
	return nil
}

// Abort stops a running node without finishing its requests, as a second SIGTERM does. The node still closes its files.
func (n *Node) Abort() error {
	close(n.process.force)
	n.cloud.Network.Reset(n.Host.IP)
	return n.Stop()
}

// Restart stops the node and starts it again.
func (n *Node) Restart() error {
	if err := n.Stop(); err != nil {
		return err
	}
	return n.Start()
}

// CLI runs a command of the binary on the node's host, with its data directories. It returns both output streams.
func (n *Node) CLI(args ...string) (string, error) {
	output, err := os.CreateTemp(n.cloud.dir, "output")
	if err != nil {
		return "", err
	}
	defer os.Remove(output.Name())
	defer output.Close()
	environ := append([]string{"AUREOLE_DATA=" + strings.Join(n.Data, ",")}, n.Env...)
	status := cli.MainOn(n.network(), args, environ, os.Stdin, output, output)
	text, err := os.ReadFile(output.Name())
	if status != cli.ExitOK {
		err = fmt.Errorf("aureole %s: exit status %d: %s", strings.Join(args, " "), status, text)
	}
	return string(text), err
}

// MustCLI is like CLI, but ends the test after an error. It trims the output.
func (n *Node) MustCLI(args ...string) string {
	n.cloud.t.Helper()
	return strings.TrimSpace(testutil.MustGet(n.CLI(args...))(n.cloud.t))
}

// DecodeCLI runs a command that prints JSON, and decodes its output into result.
func (n *Node) DecodeCLI(result any, args ...string) error {
	output, err := n.CLI(args...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(output), result)
}

// Target returns the node's endpoint with the operator's access key.
func (n *Node) Target() wire.Target {
	return wire.Target{
		Endpoint: n.Endpoint, Access: n.AccessKey, Secret: n.SecretKey, Region: n.Region,
		Network: platform.Network{Virtual: n.cloud.Client},
	}
}

// Account is an account with the access key of its root user.
type Account struct {
	ID                   string `json:"account"`
	AccessKey, SecretKey string
}

// CreateAccount creates an account.
func (n *Node) CreateAccount(name string) (a Account) {
	n.cloud.t.Helper()
	testutil.Must(n.cloud.t, n.DecodeCLI(&a, "admin", "account", "create", name))
	return a
}

// ClientOf returns a client that calls this node with an account's access key.
func (n *Node) ClientOf(a Account) *tenant.Client {
	client := &tenant.Client{Target: n.Target()}
	client.Target.Access, client.Target.Secret = a.AccessKey, a.SecretKey
	return client
}
