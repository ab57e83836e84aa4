//go:build system

package hostnet

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

var (
	addressSeed  = flag.Uint64("addresses.seed", 1, "seed of the calls that the test of released addresses draws")
	addressSteps = flag.Int("addresses.steps", 600, "number of calls that the test of released addresses draws")
)

// The pool has two ranges of two addresses, so that addresses change owners often. The first tenant's VPC covers the
// second range.
const (
	poolOutside = "100.65.0.0/30"
	poolInside  = "100.65.1.0/30"
)

// TestReleasedAddressNeverReachesFormerOwner makes random calls as two tenants, and lets a host apply them late, with
// invalid parts, with failures and with restarts. After every call, no address in the kernel may belong to another
// account in the store. After the host has applied the network, the kernel may have nothing that was removed from the
// store.
func TestReleasedAddressNeverReachesFormerOwner(t *testing.T) {
	if !inPrivateNamespace(t) {
		return
	}
	w := newAddressWorld(t)
	for range *addressSteps {
		if w.rand.IntN(4) == 0 {
			w.hostStep()
		} else {
			w.tenantStep(w.tenants[w.rand.IntN(len(w.tenants))])
		}
		w.checkOwners()
	}
	// Networks must be removed even if the last attempt to apply them has failed.
	for _, tn := range w.tenants {
		testutil.Must(t, w.launch(tn, ids.New(ids.Instance), false))
	}
	w.net.fault = "invalid interface"
	if err := w.apply(t.Context(), w.flips); !errors.Is(err, netfw.ErrInvalid) {
		w.fatalf("applying invalid interfaces returned %v, want %v", err, netfw.ErrInvalid)
	}
	for _, tn := range w.tenants {
		for len(tn.instances) > 0 {
			w.terminate(tn, 0)
		}
		for _, e := range testutil.MustGet(w.nets.Account(tn.account))(w).ElasticIPs() {
			testutil.Must(w, w.nets.ReleaseAddress(t.Context(), tn.account, e.Allocation))
		}
	}
	testutil.Must(t, w.apply(t.Context(), w.flips))
	if names, err := link.Namespaces("au-"); err != nil || len(names) > 0 || len(w.kernel()) > 0 {
		w.fatalf("after all instances were terminated: namespaces %v (%v), addresses %v; want none", names, err,
			w.kernel())
	}
	for range 4 {
		if _, err := w.nets.AllocateAddress(t.Context(), account, nil); err != nil {
			w.fatalf("allocating the pool after everything was released: %v; want all four addresses to be free", err)
		}
	}
}

// inPrivateNamespace reports whether the test has a network namespace and a /run/netns of its own. If not, it runs the
// test in a child process that has them.
func inPrivateNamespace(t *testing.T) bool {
	const marker = "AUREOLE_TEST_PRIVATE_NAMESPACE"
	if os.Getenv(marker) != "" {
		if err := errors.Join(os.MkdirAll(link.Dir, 0o755),
			syscall.Mount("tmpfs", link.Dir, "tmpfs", 0, "")); err != nil {
			t.Fatalf("mounting %s: %v", link.Dir, err)
		}
		if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}); err != nil {
			t.Fatalf("bringing up the loopback interface: %v", err)
		}
		return true
	}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$",
		fmt.Sprint("-addresses.seed=", *addressSeed), fmt.Sprint("-addresses.steps=", *addressSteps))
	cmd.Env = append(os.Environ(), marker+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("running the test in a network namespace, which needs root: %v\n%s", err, out)
	}
	return false
}

// faultyNetwork wraps the real network of a host and injects faults into what is applied.
type faultyNetwork struct {
	*netfw.Host
	fault string
}

func (f *faultyNetwork) Apply(ctx context.Context, n netfw.Network) error {
	n.Interfaces = slices.Clone(n.Interfaces)
	first := &n.Interfaces[0]
	switch f.fault {
	case "failure":
		return errors.New("planted failure")
	case "invalid interface":
		for k := range n.Interfaces {
			i := &n.Interfaces[k]
			i.Addresses = slices.Clone(i.Addresses)
			i.Addresses[1].Public = n.CIDRs[0].Addr().Next()
		}
	case "unknown group":
		first.Groups = []string{"sg-0"}
	case "invalid ACL":
		n.ACLs = map[string]netfw.ACL{first.Subnet: {Ingress: []netfw.ACLEntry{{}}}}
	case "invalid network":
		n.MTU = 1
	}
	return f.Host.Apply(ctx, n)
}

type tenant struct {
	account, vpc, subnet string
	instances            []string
}

// addressWorld is a store, two tenants and one host.
type addressWorld struct {
	*plan
	rand    *rand.Rand
	tenants []*tenant
	net     *faultyNetwork
	running map[string]bool // instances that the host is to have on its network
	flips   map[string]bool // changes of running that the host has not seen yet
	history []string
}

func newAddressWorld(t *testing.T) *addressWorld {
	ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
	w := &addressWorld{plan: &plan{TB: t, store: store}, rand: rand.New(rand.NewPCG(*addressSeed, 0)),
		running: map[string]bool{}}
	var err error
	w.nets, err = network.Open(ctx, network.Config{Store: store, Region: "us-east-1", Limits: network.DefaultLimits(),
		Zones:      []network.Zone{{Name: "us-east-1a", ID: "use1-az1"}},
		PublicPool: []netip.Prefix{netip.MustParsePrefix(poolOutside), netip.MustParsePrefix(poolInside)}})
	testutil.Must(w, err)
	t.Cleanup(w.nets.Close)
	for k, text := range []string{"100.65.1.0/24", "10.0.0.0/24"} {
		owner, block := strings.Repeat(fmt.Sprint(k+1), 12), netip.MustParsePrefix(text)
		vpc := testutil.MustGet(w.nets.CreateVPC(ctx, owner, network.VPCSpec{CIDR: block}))(w)
		subnet := testutil.MustGet(w.nets.CreateSubnet(ctx, owner, network.SubnetSpec{VPC: vpc.ID, CIDR: block}))(w)
		gateway := testutil.MustGet(w.nets.CreateGateway(ctx, owner, nil))(w)
		testutil.Must(w, w.nets.AttachGateway(ctx, owner, gateway.ID, vpc.ID))
		route := network.RouteSpec{Destination: netip.MustParsePrefix("0.0.0.0/0"), Gateway: gateway.ID}
		testutil.Must(w, w.nets.CreateRoute(ctx, owner, vpc.MainTable, route))
		w.tenants = append(w.tenants, &tenant{account: owner, vpc: vpc.ID, subnet: subnet.ID})
	}
	w.restart("")
	t.Cleanup(func() { w.net.Close() })
	return w
}

func (w *addressWorld) fatalf(format string, args ...any) {
	w.Helper()
	last := w.history[max(0, len(w.history)-25):]
	w.Fatalf("seed %d, step %d: %s\nlast steps:\n%s", *addressSeed, len(w.history), fmt.Sprintf(format, args...),
		strings.Join(last, "\n"))
}

// restart replaces the agent and the host's network with new ones, which adopt the kernel's state as after a crash.
func (w *addressWorld) restart(fault string) {
	if w.net != nil {
		testutil.Must(w, w.net.Close())
	}
	host := testutil.MustGet(netfw.Open(w.Context(), netfw.Config{}))(w)
	w.net = &faultyNetwork{host, fault}
	w.Network = newHostNetwork(w.TB, w.nets, w.net)
	w.flips = map[string]bool{}
	err := w.apply(w.Context(), maps.Clone(w.running))
	if fault == "" {
		testutil.Must(w, err)
	}
	w.checkOwners()
	testutil.Must(w, w.Sweep(w.Context()))
}

func (w *addressWorld) hostStep() {
	faults := []string{"", "", "", "", "", "failure", "invalid interface", "invalid interface", "invalid interface",
		"unknown group", "invalid ACL", "invalid network"}
	fault, restart := faults[w.rand.IntN(len(faults))], w.rand.IntN(8) == 0
	w.history = append(w.history, fmt.Sprintf("host applies: fault %q, restart %t", fault, restart))
	if restart {
		w.restart(fault)
	}
	w.net.fault = fault
	err := w.apply(w.Context(), w.flips)
	w.flips = map[string]bool{}
	if fault == "" && err != nil {
		w.fatalf("the host refused what the API had accepted: %v", err)
	}
	got, want := w.kernel(), w.stored()
	for entry := range got {
		if !want[entry] && fault != "failure" {
			w.fatalf("the kernel has %v, which the store has taken away", entry)
		}
	}
	if fault == "" && !maps.Equal(got, want) {
		w.fatalf("the kernel has %v, want %v", got, want)
	}
}

func (w *addressWorld) tenantStep(tn *tenant) {
	ctx := w.Context()
	// Draw the same numbers whatever the state is, so that a seed always gives the same calls.
	call, i, e, second := w.rand.IntN(12), w.rand.IntN(60), w.rand.IntN(60), w.rand.IntN(2)
	var instance string
	if len(tn.instances) > 0 {
		i %= len(tn.instances)
		instance = tn.instances[i]
	}
	var eip *network.ElasticIP
	if all := testutil.MustGet(w.nets.Account(tn.account))(w).ElasticIPs(); len(all) > 0 {
		eip = all[e%len(all)]
	}
	var what string
	var err error
	switch {
	case call == 0 && len(tn.instances) < 3:
		instance = ids.New(ids.Instance)
		what, err = "launches", w.launch(tn, instance, second == 0)
	case call == 1 && instance != "" && second == 0:
		what = "terminates"
		w.terminate(tn, i)
	case call == 2 && w.running[instance]:
		what, err = "stops", w.transact(tn, func(tx *network.Tx) error { return tx.StopInstance(instance) })
		w.setRunning(instance, false)
	case call <= 3 && instance != "":
		what, err = "starts", w.transact(tn, func(tx *network.Tx) error { return tx.StartInstance(instance) })
		w.setRunning(instance, err == nil || w.running[instance])
	case call == 4:
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond) // the host does not run while the call waits
		eip, _ = w.nets.AllocateAddress(short, tn.account, nil)
		cancel()
		what, err = "allocates", w.nets.CatchUp(ctx)
	case call <= 7 && eip != nil && instance != "":
		nic := w.nets.Hosts.InterfacesOf(instance)[0]
		what = "associates"
		_, err = w.nets.AssociateAddress(ctx, tn.account,
			network.AssociateSpec{Allocation: eip.Allocation, Interface: nic.ID,
				Private: nic.Addresses[second].Private, Reassociate: true})
	case call == 8 && second == 0:
		what = "adds a block that covers the pool"
		_, err = w.nets.AssociateCIDR(ctx, tn.account, tn.vpc, netip.MustParsePrefix("100.65.0.0/24"))
	case call == 9 && eip != nil && eip.Association != "":
		what, err = "disassociates", w.nets.DisassociateAddress(ctx, tn.account, eip.Association)
	case call >= 10 && eip != nil:
		if eip.Association != "" {
			testutil.Must(w, w.nets.DisassociateAddress(ctx, tn.account, eip.Association))
		}
		what, err = "releases", w.nets.ReleaseAddress(ctx, tn.account, eip.Allocation)
	default:
		return
	}
	if eip != nil {
		what += " " + eip.Public.String()
	}
	w.history = append(w.history, fmt.Sprintf("%s %s %s: %v", tn.account, what, instance, err))
	if err != nil && errs.ReasonOf(err) == "" {
		w.fatalf("the call failed with %v, want success or an error of the API", err)
	}
}

func (w *addressWorld) launch(tn *tenant, instance string, public bool) error {
	err := w.transact(tn, func(tx *network.Tx) error {
		_, err := tx.CreateInterface(network.InterfaceSpec{Subnet: tn.subnet, SecondaryN: 1, AutoPublic: &public,
			Attach: &network.Attach{Instance: instance, DeleteOnTermination: true}})
		return err
	})
	if err == nil {
		tn.instances = append(tn.instances, instance)
		w.setRunning(instance, true)
	}
	return err
}

func (w *addressWorld) setRunning(instance string, on bool) {
	w.running[instance], w.flips[instance] = on, on
}

func (w *addressWorld) terminate(tn *tenant, k int) {
	testutil.Must(w, w.transact(tn, func(tx *network.Tx) error { return tx.ReleaseInstance(tn.instances[k]) }))
	w.setRunning(tn.instances[k], false)
	tn.instances = slices.Delete(tn.instances, k, k+1)
}

// transact commits a change as core/ec2/compute does.
func (w *addressWorld) transact(tn *tenant, change func(*network.Tx) error) error {
	b := &kv.Batch{}
	tx := w.nets.Begin(b, tn.account)
	if err := change(tx); err != nil {
		return err
	}
	tx.Flush()
	res := testutil.MustGet(w.store.Commit(w.Context(), kv.Control, b))(w)
	return w.nets.Await(w.Context(), res.Index)
}

// addressEntry is a route of the host, or an element of an address map, that gives an account a public address.
type addressEntry struct{ account, kind, public, private string }

// stored returns the entries that the store asks for.
func (w *addressWorld) stored() map[addressEntry]bool {
	all := map[addressEntry]bool{}
	for _, tn := range w.tenants {
		for _, nic := range testutil.MustGet(w.nets.Account(tn.account))(w).InterfacesAfter("", 0) {
			for _, a := range nic.Addresses {
				if a.Public.IsValid() && w.running[nic.Attachment.Instance] {
					all[addressEntry{tn.account, "route", a.Public.String(), ""}] = true
					all[addressEntry{tn.account, "public", a.Public.String(), a.Private.String()}] = true
					all[addressEntry{tn.account, "leaving", a.Public.String(), a.Private.String()}] = true
				}
			}
		}
	}
	return all
}

// kernel reads the entries from the kernel.
func (w *addressWorld) kernel() map[addressEntry]bool {
	all := map[addressEntry]bool{}
	routes := testutil.MustGet(netlink.RouteList(nil, netlink.FAMILY_V4))(w)
	for _, tn := range w.tenants {
		for _, r := range routes {
			uplink := testutil.MustGet(netlink.LinkByIndex(r.LinkIndex))(w)
			if strings.HasSuffix(uplink.Attrs().Alias, tn.vpc) {
				all[addressEntry{tn.account, "route", r.Dst.IP.String(), ""}] = true
			}
		}
		names := testutil.MustGet(link.Namespaces(netfw.NamespaceName("au", tn.vpc)))(w)
		for _, name := range names {
			w.readMaps(name, tn.account, all)
		}
	}
	return all
}

func (w *addressWorld) readMaps(namespace, owner string, into map[addressEntry]bool) {
	ns := testutil.MustGet(link.OpenNamespace(namespace))(w)
	defer ns.Close()
	conn := testutil.MustGet(nftables.New(nftables.WithNetNSFd(ns.FD()), nftables.AsLasting()))(w)
	defer conn.CloseLasting()
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "aureole"}
	for _, kind := range []string{"public", "leaving"} {
		elements := testutil.MustGet(conn.GetSetElements(&nftables.Set{Table: table, Name: kind}))(w)
		for _, e := range elements {
			public, private := netip.AddrFrom4([4]byte(e.Key)), netip.AddrFrom4([4]byte(e.Val))
			if kind == "leaving" {
				public, private = private, public
			}
			into[addressEntry{owner, kind, public.String(), private.String()}] = true
		}
	}
}

// checkOwners fails if the kernel gives an account an address that the store has given to another account.
func (w *addressWorld) checkOwners() {
	owners := map[string]string{}
	for entry := range w.stored() {
		owners[entry.public] = entry.account
	}
	for _, tn := range w.tenants {
		for _, e := range testutil.MustGet(w.nets.Account(tn.account))(w).ElasticIPs() {
			owners[e.Public.String()] = tn.account
		}
	}
	for entry := range w.kernel() {
		if owner := owners[entry.public]; owner != "" && owner != entry.account {
			w.fatalf("the kernel has %v, but the address now belongs to %s", entry, owner)
		}
	}
}
