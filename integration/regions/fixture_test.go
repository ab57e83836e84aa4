package regions

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// pair is the regions site-a and site-b, which share an account whose home is site-a.
type pair[S cloudtest.Server] struct {
	t       testing.TB
	a, b    S
	link    *link
	cloud   *cloudtest.Cloud // nil with processes
	account string
	root    accessKey // of the account

	// start starts an empty region, whose operator has a secret of its own.
	start     func(region string) S
	destroy   func(S)           // stops a server abruptly and for good
	addresses map[string]string // by which the other region reaches a region
}

type (
	processPair = pair[*harness.Server] // for tests with kill -9, guests or external programs
	virtualPair = pair[*cloudtest.Node]
)

type accessKey struct{ AccessKey, SecretKey string }

// startPair starts both regions as processes with the same further flags, and pairs them.
func startPair(t testing.TB, flags ...string) *processPair {
	return startPairWith(t, func(string) []string { return flags })
}

// startPairWith is like startPair, with flags for each region.
func startPairWith(t testing.TB, flags func(region string) []string) *processPair {
	p := startUnpaired(t, flags)
	p.join(p.a, p.b)
	return p
}

// startUnpaired starts two processes, which a test may leave killed.
func startUnpaired(t testing.TB, flags func(region string) []string) *processPair {
	p := &processPair{t: t, link: &link{listen: new(net.ListenConfig).Listen, dial: new(net.Dialer).DialContext}}
	p.start = func(name string) *harness.Server {
		listen := fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
		s := harness.Start(t, harness.Options{
			Standalone: true, MayDie: true, SecretKey: rand.Text(),
			Args: slices.Concat([]string{"--region", name, "--region-listen", listen}, flags(name)),
		})
		s.Region, p.addresses[name] = name, p.link.proxy(t, listen)
		return s
	}
	p.destroy = func(s *harness.Server) {
		s.Kill()
		testutil.Must(t, os.RemoveAll(s.Data[0]))
	}
	p.startRegions()
	return p
}

// inVirtualTime runs a test with two paired regions, in parallel with other tests.
func inVirtualTime(t *testing.T, test func(*testing.T, *virtualPair), flags ...string) {
	unpairedInVirtualTime(t, func(t *testing.T, p *virtualPair) {
		p.join(p.a, p.b)
		test(t, p)
	}, flags...)
}

func unpairedInVirtualTime(t *testing.T, test func(*testing.T, *virtualPair), flags ...string) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) {
		p := &virtualPair{t: t, cloud: c, link: &link{listen: c.Client.Listen, dial: c.Client.DialContext}}
		p.start = func(name string) *cloudtest.Node {
			n := c.Start(cloudtest.RegionFlags(name, flags...)...)
			p.addresses[name] = p.link.proxy(t, n.RegionAddress())
			return n
		}
		p.destroy = func(n *cloudtest.Node) { testutil.Must(t, n.Abort()) }
		p.startRegions()
		test(t, p)
	})
}

func (p *pair[S]) startRegions() {
	p.addresses = map[string]string{}
	p.a, p.b = p.start("site-a"), p.start("site-b")
	p.account, p.root = p.createAccount(p.a, "acme")
}

// cli runs a command of the operator, which must succeed.
func (p *pair[S]) cli(s S, args ...string) string {
	p.t.Helper()
	return strings.TrimSpace(testutil.MustGet(s.CLI(args...))(p.t))
}

func (p *pair[S]) createAccount(s S, name string) (id string, root accessKey) {
	var made struct {
		Account string
		accessKey
	}
	testutil.Must(p.t, json.Unmarshal([]byte(p.cli(s, "admin", "account", "create", name)), &made))
	return made.Account, made.accessKey
}

func (p *pair[S]) join(home, other S) {
	token := p.cli(home, "region", "token", "--address", p.addresses[home.Target().Region], "--account", p.account)
	p.cli(other, "region", "pair", token, "--address", p.addresses[other.Target().Region])
}

// replaceA destroys site-a, and pairs site-b with an empty region of that name. The account's home is then site-b.
func (p *pair[S]) replaceA() {
	p.destroy(p.a)
	p.a = p.start("site-a")
	p.cli(p.b, "region", "cut")
	p.join(p.b, p.a)
}

// config returns the settings for clients of the shared account's root.
func (p *pair[S]) config(s S) aws.Config { return p.root.config(s) }

func (k accessKey) config(s cloudtest.Server) aws.Config {
	to := s.Target()
	return aws.Config{
		Region: to.Region, BaseEndpoint: &to.Endpoint, HTTPClient: cloudtest.HTTPClient(to),
		Credentials: credentials.NewStaticCredentialsProvider(k.AccessKey, k.SecretKey, ""),
	}
}

func TestMain(m *testing.M) {
	testutil.ClearAWSSettings()
	m.Run()
}
