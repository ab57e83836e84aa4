package lint

import (
	"slices"
	"strings"
)

// layers lists for each package of the module which other packages of the module it may import. A package uses the
// entry with the longest prefix of its path. "x/..." stands for x and all packages below it. A package without an entry
// is an error, so each new package needs a decision about its imports.
var layers = map[string][]string{
	"cmd": {"cmd/...", "awshttp/...", "s3api/...", "ec2api/...", "awsapi/...", "core/...", "storage/...",
		"hypervisor/...", "netfw/...", "console"},

	"console": {"awshttp/httpd"},

	"s3api":  {"s3api/...", "awshttp/...", "core/..."},
	"ec2api": {"ec2api/...", "awshttp/...", "core/..."},
	"awsapi": {"awsapi/...", "awshttp/...", "core/..."},
	// Shared by the front ends: the HTTP server, signatures, and the Query protocol.
	"awshttp": {"awshttp/...", "core/budget", "core/errs", "core/iam", "core/sigv4"},

	"core/bundle":       {},
	"core/errs":         {},
	"core/ids":          {"core/errs"},
	"core/instancetype": {},
	"core/keypair":      {"core/controlstore", "core/errs", "core/ids", "core/tags", "storage/kv", "storage/keys"},
	"core/idempotency":  {"core/controller", "core/errs", "storage/kv", "storage/keys"},
	"core/tags":         {"core/controlstore", "core/errs", "storage/kv", "storage/keys"},
	"core/controlstore": {"core/errs", "storage/kv/derived", "storage/kv", "storage/kv/share", "storage/keys"},
	"core/budget": {"core/controller", "core/controlstore", "core/errs",
		"storage/kv/derived", "storage/kv", "storage/keys"},
	"core/audit":        {"core/controller", "core/diskspace", "core/iam", "core/object"},
	"core/controller":   {"core/errs", "storage/kv"},
	"core/checksum":     {"core/checksum/md5batch"},
	"core/s3select":     {},
	"core/compat":       {},
	"core/sigv4":        {"core/errs"},
	"core/iam/policy":   {"core/errs"},
	"core/iam/oidc":     {"core/errs"},
	"core/iam/attempts": {},
	"core/iam/dpop":     {},
	"core/iam": {"core/errs", "core/iam/attempts", "core/iam/oidc", "core/iam/policy", "core/controlstore",
		"storage/kv", "storage/kv/share", "storage/keys"},
	"core/network": {"netfw/constraint", "core/errs", "core/idempotency", "core/ids", "core/tags", "storage/keys",
		"core/controller", "core/controlstore", "core/iam/policy", "storage/kv", "storage/kv/share"},
	"core/dataplane": {"core/network", "netfw"},
	"core/kms": {"core/controller", "core/errs", "core/iam", "core/iam/policy", "core/controlstore",
		"storage/kv", "storage/keys"},
	"core/object": {"core/object/...", "core/controller", "core/errs", "core/checksum/...", "core/compat",
		"core/iam", "core/kms", "core/iam/policy", "core/controlstore", "storage/blob", "storage/blobref",
		"core/quota", "storage/blobpool", "storage/keys", "storage/kv"},
	"core/masterkey": {"core/controller", "core/controlstore", "core/errs", "core/iam", "storage/cluster",
		"storage/keys", "storage/kv", "storage/peer"},
	"core/hostaccess": {"core/balancer", "core/chunk", "core/compute/records", "core/controlstore", "core/network",
		"core/object/rows", "core/quota", "storage/cluster", "storage/keys", "storage/kv", "storage/kv/share"},
	"core/hostsecrets": {"core/agent/metadata", "core/compute/records", "core/errs", "core/iam", "core/kms",
		"netfw/imds", "storage/peer"},
	"core/connect":   {"core/compute/records", "core/errs"},
	"core/chunk":     {"core/controlstore", "core/errs", "storage/keys", "storage/kv"},
	"core/schedule":  {},
	"core/migration": {"core/controlstore", "core/errs", "core/object", "storage/keys", "storage/kv"},
	"core/diskspace": {},
	"core/quota":     {"core/controlstore", "core/errs", "storage/keys", "storage/kv"},

	"core/ec2policy": {"core/compute", "core/compute/...", "core/errs", "core/iam", "core/keypair", "core/network",
		"core/tags"},
	"core/launch": {"core/compute", "core/compute/...", "core/controlstore", "core/ec2policy", "core/errs",
		"core/iam", "core/idempotency", "core/ids", "core/instancetype", "core/launchtemplate", "core/network",
		"core/tags"},
	"core/autoscaling": {"core/alarm", "core/autoscaling/membership", "core/balancer", "core/budget",
		"core/compute/records", "core/controller", "core/controlstore", "core/ec2policy", "core/errs", "core/iam",
		"core/launch", "core/launchtemplate", "core/metric", "core/quota", "core/tags", "storage/kv"},
	"core/autoscaling/membership": {"core/compute/records", "storage/kv"},
	"core/fleet": {"core/budget", "core/compute/records", "core/controller", "core/controlstore", "core/ec2policy",
		"core/errs", "core/iam", "core/idempotency", "core/ids", "core/launch", "core/quota", "core/tags",
		"storage/kv"},
	"core/launchtemplate": {"core/controlstore", "core/errs", "core/iam", "core/idempotency",
		"core/ids", "core/tags", "storage/keys", "storage/kv"},

	// The workers of core/object. None of them imports core/object, which implements their interfaces.
	"core/object/bloblease": {"core/controller", "core/object/rows", "storage/keys", "storage/kv"},
	"core/object/collector": {"core/object/bloblease", "core/object/rows", "storage/blobref", "storage/keys",
		"storage/kv", "storage/repair"},
	"core/object/lifecycle": {"core/controller", "core/errs", "core/object/bucketconfig", "core/object/rows",
		"storage/keys", "storage/kv"},
	"core/object/outbox": {"core/errs", "core/controller", "core/object/rows", "storage/keys", "storage/kv"},
	"core/object/notify": {"core/errs", "core/object/bucketconfig", "core/object/outbox", "core/object/rows",
		"core/object/storageclass", "storage/kv"},
	"core/object/replication": {"core/errs", "core/iam", "core/object/bucketconfig", "core/object/outbox",
		"core/object/rows", "core/object/tagging"},

	// The pure parts of core/object.
	"core/object/bucketconfig": {"core/errs", "core/object/storageclass", "core/object/tagging"},
	"core/checksum/md5batch":   {},
	"core/object/rows":         {"core/checksum", "core/controlstore", "storage/blobref", "storage/keys", "storage/kv"},
	"core/object/tagging":      {"core/errs"},
	"core/object/storageclass": {"core/errs"},

	// EC2's control plane, from the bottom up.
	"core/compute/records": {"core/chunk", "core/controller", "core/controlstore", "core/errs", "core/iam",
		"core/ids", "core/network", "core/quota", "core/schedule", "core/tags", "storage/keys", "storage/kv",
		"storage/kv/share"},
	"core/compute/diskfile": {"core/chunk", "core/controller", "core/diskspace", "core/errs", "core/iam",
		"core/quota"},
	"core/compute/placement": {"core/compute/records", "core/errs", "core/schedule", "storage/kv"},
	"core/compute/volumekey": {"core/chunk", "core/compute/records", "core/errs", "core/iam", "core/kms"},
	"core/compute": {"core/compute/placement", "core/compute/records", "core/compute/volumekey",
		"core/controller", "core/controlstore", "core/errs", "core/iam", "core/idempotency", "core/ids", "core/network",
		"core/quota", "core/tags", "storage/keys", "storage/kv"},
	"core/compute/snapshot": {"core/chunk", "core/compute/diskfile", "core/compute/placement",
		"core/compute/records", "core/compute/volumekey", "core/controller", "core/controlstore", "core/errs",
		"core/iam", "core/idempotency", "core/ids", "core/tags", "storage/keys", "storage/kv"},
	"core/compute/image": {"core/chunk", "core/compute", "core/compute/diskfile", "core/compute/records",
		"core/compute/snapshot", "core/compute/volumekey", "core/controller", "core/controlstore", "core/errs",
		"core/bundle", "core/compat", "core/iam", "core/idempotency", "core/ids", "core/tags", "storage/kv"},
	"core/compute/recyclebin": {"core/compute/image", "core/compute/records", "core/compute/snapshot",
		"core/controller", "core/controlstore", "core/errs", "core/ids", "storage/kv"},
	"core/compute/hosting": {"core/network",
		"core/compute/placement", "core/compute/records", "core/compute/snapshot",
		"core/controller", "core/controlstore", "core/errs", "core/schedule", "storage/kv"},
	"core/compute/controlplane": {"core/chunk", "core/compute/...", "core/controller", "core/iam", "core/kms",
		"core/diskspace", "core/network", "core/quota", "storage/kv"},

	// The agent connects the records in the store with the machines and networks of the host.
	"core/agent": {"core/agent/...", "core/compute/...", "core/controller", "core/iam", "core/network",
		"core/connect", "core/errs", "core/flowlog", "core/metric",
		"core/diskspace", "hypervisor", "hypervisor/fence", "netfw/imds", "storage/kv", "storage/peer"},
	"core/cluster/health": {"storage/blobpool", "storage/blobref", "storage/cluster", "storage/kv",
		"storage/index", "storage/kv/replicated", "storage/ring", "storage/blob", "storage/clock", "core/errs"},
	"core/cluster": {"core/agent", "core/cluster/health", "core/compute/...", "core/controller", "core/controlstore",
		"core/errs", "core/host", "core/masterkey", "storage/blob", "storage/blobpool/...", "storage/blobref",
		"core/delivery", "core/hostsecrets", "core/iam", "core/kms", "storage/cluster", "storage/datadir",
		"storage/kv/...", "storage/peer", "storage/repair", "storage/ring", "storage/index", "core/connect",
		"core/metric", "core/flowlog"},
	"core/diskimage": {"core/chunk", "core/compute/...", "hypervisor", "hypervisor/image"},
	"core/host": {"core/compute/...", "core/errs", "hypervisor", "netfw/imds", "storage/datadir",
		"storage/peer", "core/connect"},
	"core/systembucket": {"core/compute/...", "core/errs", "core/iam", "core/object/...", "core/quota", "storage/kv"},
	"core/agent/instance": {"core/agent/internal/...", "core/controller", "core/compute", "core/compute/records",
		"core/errs", "core/agent/hostnet", "core/agent/imagecache", "core/agent/volume", "hypervisor",
		"core/agent/inventory", "core/diskspace", "hypervisor/image", "storage/kv", "storage/peer",
		"storage/volumemirror"},
	"core/agent/volume": {"core/agent/internal/...", "core/controller", "core/compute/records", "core/errs",
		"core/chunk", "core/kms", "storage/kv", "hypervisor", "hypervisor/image", "hypervisor/nbd", "storage/peer",
		"storage/volumemirror"},
	"core/agent/imagecache": {"core/agent/internal/...", "core/controller", "core/compute", "core/compute/records",
		"core/diskspace", "core/errs", "hypervisor", "hypervisor/image"},
	"core/agent/balancing": {"core/agent/hostnet", "core/balancer/...", "core/controller", "core/controlstore",
		"core/errs", "core/flowlog", "core/iam", "core/metric", "core/network", "netfw", "storage/kv"},
	"core/balancer/proxy": {"core/balancer", "hypervisor/confine"},
	"core/agent/space":    {"core/compute/records", "core/controller", "core/diskspace", "hypervisor"},
	"core/agent/hostnet": {"core/compute/...", "core/controller", "core/dataplane", "core/network", "hypervisor",
		"core/flowlog", "netfw", "storage/kv"},
	"core/agent/inventory":   {"core/compute/records", "storage/kv"},
	"core/agent/statuscheck": {"core/agent/inventory", "core/compute/...", "core/controller", "hypervisor"},
	"core/agent/metadata": {"core/compute/records", "core/errs", "core/iam", "core/network", "core/tags",
		"core/autoscaling/membership", "netfw/imds", "storage/kv"},
	"core/agent/internal": {"core/compute/...", "core/controller", "core/diskspace", "core/errs", "hypervisor",
		"hypervisor/image"},

	"core/flowlog": {"core/controller", "core/controlstore", "core/errs", "core/iam", "core/object",
		"core/dataplane", "core/network", "netfw"},
	"core/reachability": {"core/compute/records", "core/controlstore", "core/errs", "core/idempotency", "core/ids",
		"core/quota", "core/tags", "storage/keys", "storage/kv",
		"core/dataplane", "core/network", "netfw", "netfw/constraint", "netfw/nft"},

	"core/balancer": {"core/compute/records", "core/controlstore", "core/errs", "core/iam",
		"core/ids", "core/network", "core/quota", "storage/keys", "storage/kv"},

	"core/metric": {"core/controller", "core/controlstore", "core/errs", "core/quota", "storage/keys", "storage/kv"},
	"core/alarm": {"core/controller", "core/controlstore", "core/errs", "core/iam", "core/metric", "core/quota",
		"storage/keys", "storage/kv"},
	"core/metric/survey": {"core/compute/...", "core/metric", "core/object", "storage/kv"},
	"core/agent/usage": {"core/agent/inventory",
		"core/agent/internal/vm", "core/compute/records", "core/metric", "core/network", "hypervisor",
		"core/autoscaling/membership", "netfw"},
	"core/alarm/ec2action": {"core/alarm", "core/compute", "core/ec2policy", "core/errs", "core/iam"},

	"core/delivery": {"core/errs", "core/iam", "core/object/...", "storage/keys", "storage/kv"},

	"storage/clock":    {"storage/keys", "storage/kv"},
	"storage/blobref":  {},
	"storage/keys":     {},
	"storage/kv":       {},
	"storage/kv/fsm":   {"storage/keys", "storage/kv", "storage/pebbledb"},
	"storage/pebbledb": {},
	"storage/kv/local": {"storage/keys", "storage/kv", "storage/kv/fsm", "storage/pebbledb",
		"storage/kv/derived"},
	"storage/kv/local/localtest": {"storage/kv", "storage/kv/local"},
	"storage/kv/kvtest":          {"integration/testutil", "storage/keys", "storage/kv"},
	"storage/kv/replicated":      {"storage/kv", "storage/kv/fsm", "storage/kv/local", "storage/peer"},
	"storage/kv/share":           {"storage/keys", "storage/kv", "storage/kv/derived"},
	"storage/kv/derived":         {"storage/keys", "storage/kv"},
	"storage/kv/mysql":           {"storage/kv"},
	"storage/kv/mysql/indextest": {"integration/mysqltest", "integration/testutil", "storage/kv", "storage/kv/mysql"},
	"storage/kv/remote": {"storage/keys", "storage/kv", "storage/kv/share", "storage/kv/replicated",
		"storage/peer"},
	"storage/peer": {"storage/peer"},
	"storage/cluster": {"storage/kv", "storage/kv/share", "storage/kv/local", "storage/kv/remote",
		"storage/kv/replicated", "storage/clock",
		"storage/peer"},
	"storage/blobpool/remote":     {"storage/blob", "storage/blobpool", "storage/blobref", "storage/peer"},
	"storage/index":               {"storage/cluster", "storage/kv", "storage/peer"},
	"storage/volumemirror":        {"storage/peer"},
	"storage/pebbledb/mirrorfs":   {},
	"storage/ring":                {"storage/blobref"},
	"storage/blob":                {"storage/blobref", "storage/pebbledb"},
	"storage/erasure":             {"storage/blobref"},
	"storage/blobpool":            {"storage/blob", "storage/blobref", "storage/erasure", "storage/ring"},
	"storage/blobpool/devicetest": {"storage/blob", "storage/blobpool", "storage/blobref"},
	"storage/backup":              {"storage/blob", "storage/blobpool", "storage/blobref", "storage/erasure"},
	"storage/repair": {"storage/blob", "storage/blobref", "storage/blobpool", "storage/kv",
		"storage/ring"},
	"storage/datadir": {"storage/blob", "storage/blobpool", "storage/blobref", "storage/cluster",
		"storage/kv", "storage/kv/local", "storage/kv/replicated", "storage/pebbledb/mirrorfs", "storage/repair",
		"storage/ring"},
	"storage/recovery": {"storage/backup", "storage/blob", "storage/blobpool/...", "storage/blobref",
		"storage/cluster", "storage/datadir", "storage/kv/...", "storage/pebbledb", "storage/peer", "storage/repair",
		"storage/index", "storage/ring"},

	"netfw":            {"netfw/..."},
	"netfw/nft":        {"netfw/constraint"},
	"netfw/constraint": {},
	"netfw/link":       {"netfw/constraint"},
	"netfw/hostfw":     {"netfw/link", "netfw/nft"},
	"netfw/dhcp":       {},
	"netfw/tunnel":     {},
	"netfw/dns":        {},
	"netfw/imds":       {},
	"netfw/ntp":        {},

	"hypervisor":           {},
	"hypervisor/acl":       {},
	"hypervisor/confine":   {"hypervisor/acl"},
	"hypervisor/apparmor":  {},
	"hypervisor/libvirt":   {"hypervisor", "hypervisor/acl", "hypervisor/apparmor"},
	"hypervisor/memory":    {"hypervisor"},
	"hypervisor/hypertest": {"hypervisor"},
	"hypervisor/image":     {"hypervisor", "hypervisor/confine"},
	"hypervisor/fence":     {},
	"hypervisor/nbd":       {},
	"hypervisor/tinyimage": {},

	"integration": {"integration/...", "core/checksum", "core/sigv4"},

	"integration/testutil": {},
	"integration/tier":     {},
}

// libraries lists the packages that may import certain libraries, by the prefix of the library's path. All others must
// not. This keeps the use of a technology in one place, so that it can be replaced there.
var libraries = map[string][]string{
	"github.com/klauspost/reedsolomon": {"storage/erasure", "cmd/internal/migrate/xl"},
	"github.com/hashicorp/raft":        {"storage/kv/replicated"},
	"github.com/cockroachdb/pebble/v2": {"storage/..."},
	"github.com/gofiber/":              {"awshttp/...", "s3api/...", "ec2api/...", "console", "cmd/internal/server"},
	"github.com/valyala/fasthttp": {"awshttp/...", "s3api/...", "ec2api/...", "console", "cmd/internal/server",
		"integration/bench"},
	"github.com/spf13/":      {"cmd/..."},
	"github.com/knadh/":      {"cmd/..."},
	"github.com/prometheus/": {"cmd/...", "integration/..."},
	"github.com/aws/": {"core/delivery", "cmd/internal/remote", "cmd/internal/migrate/...",
		"integration/..."},
	"github.com/go-sql-driver/":    {"storage/kv/mysql", "integration/..."},
	"github.com/go-jose/":          {"core/iam/oidc"},
	"github.com/nats-io/":          {"core/delivery"},
	"github.com/hanwen/":           {"integration/faultfs"},
	"github.com/vishvananda/":      {"netfw/..."},
	"github.com/google/nftables":   {"netfw/nft"},
	"github.com/insomniacslk/dhcp": {"netfw/dhcp"},
	"golang.zx2c4.com/wireguard":   {"netfw/tunnel"},
	"github.com/miekg/dns":         {"netfw/dns"},
	"encoding/xml": {"s3api/...", "cmd/internal/adminapi", "cmd/internal/migrate/...", "awsapi/cloudtrail",
		"core/bundle", "hypervisor/libvirt", "integration/..."},
	"log": {},
	"net/http": {"core/delivery", "core/iam/oidc", "cmd/...", "s3api/...", "netfw/imds", "core/balancer/proxy",
		"integration/...", "storage/recovery", "awshttp/websocket"},
	"github.com/coder/websocket":         {"awshttp/websocket", "cmd/internal/remote", "integration/..."},
	"github.com/digitalocean/go-libvirt": {"hypervisor/libvirt"},
	"libvirt.org/go/libvirtxml":          {"hypervisor/libvirt"},
}

// Imports finds imports that the layers do not allow. Tests may import any library, and any package of the module that
// is not in a higher layer.
func Imports(pkgs []*Package) []Finding {
	var found []Finding
	for _, p := range pkgs {
		from := p.Path()
		allowed, ok := layerOf(from)
		if !ok {
			found = append(found, Finding{
				p.ImportPath, "is in no layer; add it to the table in integration/lint/layers.go",
			})
			continue
		}
		for _, imp := range p.Imports {
			to, own := strings.CutPrefix(imp, Module+"/")
			switch {
			case own && to != from && !matches(to, allowed):
				found = append(found, Finding{p.ImportPath, "may not import " + to})
			case !own && !libraryAllowed(imp, from):
				found = append(found, Finding{p.ImportPath, "may not import " + imp})
			}
		}
		for _, imp := range slices.Concat(p.TestImports, p.XTestImports) {
			to, own := strings.CutPrefix(imp, Module+"/")
			if own && rank(to) > rank(from) {
				found = append(found, Finding{p.ImportPath, "its tests may not import " + to + ", a layer above"})
			}
		}
	}
	return found
}

// layerOf returns the entry with the longest prefix of path.
func layerOf(path string) ([]string, bool) {
	for prefix := path; ; {
		if l, ok := layers[prefix]; ok {
			return l, true
		}
		i := strings.LastIndexByte(prefix, '/')
		if i < 0 {
			return nil, false
		}
		prefix = prefix[:i]
	}
}

func libraryAllowed(imp, from string) bool {
	for lib, allowed := range libraries {
		if imp == strings.TrimSuffix(lib, "/") ||
			strings.HasPrefix(imp, strings.TrimSuffix(lib, "/")+"/") && lib != "log" && lib != "net/http" {
			return matches(from, allowed)
		}
	}
	return true
}

func matches(path string, patterns []string) bool {
	for _, p := range patterns {
		base, all := strings.CutSuffix(p, "/...")
		if path == base || all && strings.HasPrefix(path, base+"/") {
			return true
		}
	}
	return false
}

// rank returns the number of a package's layer, counted from the bottom. Tests may import packages of the same layer
// and of lower ones. integration has the lowest number, because the tests of all packages may use it.
func rank(path string) int {
	for i, prefix := range []string{
		"integration", "storage", "netfw", "hypervisor", "core", "awshttp", "ec2api", "awsapi", "s3api", "console",
		"cmd",
	} {
		if path == prefix || strings.HasPrefix(path, prefix+"/") {
			return i
		}
	}
	return -1
}
