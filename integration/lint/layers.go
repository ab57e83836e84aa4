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

	"cmd/cloudtest": {"cmd/...", "integration/..."},

	"console": {"awshttp/httpd"},

	// Every package may import these two.
	"storage/platform": {},
	"storage/lock":     {},

	"s3api":  {"s3api/...", "awshttp/...", "core/..."},
	"ec2api": {"ec2api/...", "awshttp/...", "core/..."},
	"awsapi": {"awsapi/...", "awshttp/...", "core/..."},
	// CloudFormation resource providers call all services.
	"awsapi/cloudformation/provider": {"awsapi/...", "awshttp/...", "core/...", "ec2api/model"},
	// Shared by the front ends: the HTTP server, signatures, and the Query protocol.
	"awshttp": {"awshttp/...", "core/base/...", "core/resource/...", "core/identity/iam"},

	// Imports within core are governed by groups. These entries list the packages outside core that each may import.
	"core/base":            {},
	"core/base/controller": {"storage/kv"},

	"core/resource":         {"storage/keys", "storage/kv"},
	"core/resource/table":   {"storage/keys", "storage/kv", "storage/kv/share"},
	"core/resource/closure": {"storage/keys", "storage/kv"},
	"core/resource/budget":  {"storage/keys", "storage/kv", "storage/kv/derived"},
	"core/resource/controlstore": {"storage/keys", "storage/kv", "storage/kv/derived",
		"storage/kv/share"},

	"core/identity":              {"storage/keys", "storage/kv"},
	"core/identity/iam":          {"storage/keys", "storage/kv", "storage/kv/share"},
	"core/identity/iam/attempts": {},
	"core/identity/iam/dpop":     {},
	"core/identity/iam/oidc":     {},
	"core/identity/iam/policy":   {},
	"core/identity/masterkey":    {"storage/cluster", "storage/keys", "storage/kv", "storage/peer"},

	"core/s3": {"storage/keys", "storage/kv"},
	"core/s3/object": {"storage/blob", "storage/blobpool", "storage/blobref", "storage/keys",
		"storage/kv"},
	"core/s3/object/bloblease":    {"storage/keys", "storage/kv"},
	"core/s3/object/bucketconfig": {},
	"core/s3/object/cold":         {"storage/blobref", "storage/keys", "storage/kv"},
	"core/s3/object/collector":    {"storage/blobref", "storage/keys", "storage/kv", "storage/repair"},
	"core/s3/object/lifecycle":    {"storage/keys", "storage/kv"},
	"core/s3/object/notify":       {"storage/kv"},
	"core/s3/object/outbox":       {"storage/keys", "storage/kv"},
	"core/s3/object/replication":  {},
	"core/s3/object/rows":         {"storage/blobref", "storage/keys", "storage/kv", "storage/kv/share"},
	"core/s3/object/storageclass": {},
	"core/s3/object/tagging":      {},
	"core/s3/s3select":            {},

	"core/ec2":                   {"storage/keys", "storage/kv"},
	"core/ec2/bundle":            {},
	"core/ec2/compute/cephpool":  {"hypervisor", "hypervisor/ceph", "hypervisor/image", "storage/kv"},
	"core/ec2/compute/diskfile":  {},
	"core/ec2/compute/records":   {"storage/keys", "storage/kv", "storage/kv/share"},
	"core/ec2/compute/volumekey": {},
	"core/ec2/connect":           {},
	"core/ec2/dataplane":         {"netfw"},
	"core/ec2/diskimage":         {"hypervisor", "hypervisor/image"},
	"core/ec2/ec2policy":         {},
	"core/ec2/flowlog":           {"netfw"},
	"core/ec2/instancetype":      {},
	"core/ec2/launch":            {},
	"core/ec2/network":           {"netfw/constraint", "storage/keys", "storage/kv", "storage/kv/share"},
	"core/ec2/reachability":      {"netfw", "netfw/constraint", "netfw/nft", "storage/keys", "storage/kv"},
	"core/ec2/schedule":          {},

	"core/services":                 {"storage/keys", "storage/kv"},
	"core/services/alarm/ec2action": {},
	"core/services/audit":           {},
	"core/services/balancer/proxy":  {"hypervisor/confine"},
	"core/services/hostedzone":      {"storage/keys", "storage/kv", "storage/kv/share"},

	"core/host":                  {"storage/keys", "storage/kv"},
	"core/host/agent":            {"hypervisor", "hypervisor/fence", "netfw/imds", "storage/kv", "storage/peer"},
	"core/host/agent/balancing":  {"netfw", "storage/kv"},
	"core/host/agent/hostnet":    {"hypervisor", "netfw", "storage/kv"},
	"core/host/agent/imagecache": {"hypervisor", "hypervisor/image"},
	"core/host/agent/instance": {"hypervisor", "hypervisor/image", "storage/kv", "storage/peer",
		"storage/volumemirror"},
	"core/host/agent/internal":    {"hypervisor", "hypervisor/image"},
	"core/host/agent/inventory":   {"storage/kv"},
	"core/host/agent/metadata":    {"netfw/imds", "storage/kv"},
	"core/host/agent/space":       {"hypervisor"},
	"core/host/agent/statuscheck": {"hypervisor"},
	"core/host/agent/usage":       {"hypervisor", "netfw"},
	"core/host/agent/volumeio":    {"hypervisor/nbd", "storage/peer", "storage/volumemirror"},
	"core/host/agent/volume": {"hypervisor", "hypervisor/ceph", "hypervisor/image", "hypervisor/nbd", "storage/kv",
		"storage/peer", "storage/volumemirror"},
	"core/host/hostaccess":  {"storage/cluster", "storage/keys", "storage/kv", "storage/kv/share", "storage/repair"},
	"core/host/hostapi":     {"storage/cluster", "storage/kv", "storage/peer"},
	"core/host/hostsecrets": {"netfw/imds", "storage/peer"},
	"core/host/supervisor":  {"hypervisor", "netfw/imds", "storage/datadir", "storage/peer"},

	"core/cluster": {"storage/blob", "storage/blobpool/...", "storage/blobref", "storage/clock", "storage/cluster",
		"storage/datadir", "storage/index", "storage/journal", "storage/kv/...", "storage/peer", "storage/repair",
		"storage/ring"},
	"core/cluster/backups": {"storage/backup", "storage/blobref", "storage/kv", "storage/recovery"},
	"core/cluster/health": {"storage/blob", "storage/blobpool", "storage/blobref", "storage/clock",
		"storage/cluster", "storage/index", "storage/kv", "storage/kv/replicated", "storage/ring"},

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
	"storage/backup": {"storage/blob", "storage/blobpool", "storage/blobref", "storage/erasure",
		"storage/pebbledb"},
	"storage/repair": {"storage/blob", "storage/blobref", "storage/blobpool", "storage/kv",
		"storage/ring"},
	"storage/datadir": {"storage/blob", "storage/blobpool", "storage/blobref", "storage/cluster",
		"storage/kv", "storage/kv/local", "storage/kv/replicated", "storage/pebbledb/mirrorfs", "storage/repair",
		"storage/ring"},
	"storage/journal": {"storage/blob", "storage/blobpool", "storage/blobref", "storage/keys", "storage/kv/...",
		"storage/peer", "storage/repair"},
	"storage/recovery": {"storage/backup", "storage/blob", "storage/blobpool/...", "storage/blobref",
		"storage/cluster", "storage/datadir", "storage/kv/...", "storage/pebbledb", "storage/peer", "storage/repair",
		"storage/index", "storage/journal", "storage/ring"},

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
	"hypervisor/libvirt":   {"hypervisor", "hypervisor/acl", "hypervisor/apparmor", "hypervisor/cgroup"},
	"hypervisor/memory":    {"hypervisor"},
	"hypervisor/hypertest": {"hypervisor"},
	"hypervisor/image":     {"hypervisor", "hypervisor/confine"},
	"hypervisor/ceph":      {"hypervisor", "hypervisor/confine"},
	"hypervisor/cgroup":    {},
	"hypervisor/fence":     {},
	"hypervisor/nbd":       {},
	"hypervisor/tinyimage": {},

	"integration": {"integration/...", "core/base/checksum", "core/base/sigv4"},

	"integration/testutil": {},
	"integration/tier":     {},
}

// groups lists the directories of core from the bottom up. A package of core may import those of its own group and of
// the groups below.
var groups = []string{
	"core/base", "core/resource", "core/identity", "core/s3", "core/ec2", "core/services", "core/host", "core/cluster",
}

// groupOf returns the index of a package's group, or -1 for a package outside core.
func groupOf(path string) int {
	return slices.IndexFunc(groups, func(group string) bool { return matches(path, []string{group + "/..."}) })
}

// libraries lists the packages that may import certain libraries, by the prefix of the library's path. All others must
// not. This keeps the use of a technology in one place, so that it can be replaced there.
var libraries = map[string][]string{
	"github.com/klauspost/reedsolomon": {"storage/erasure", "cmd/internal/migrate/xl"},
	"github.com/hashicorp/raft":        {"storage/kv/replicated"},
	"github.com/cockroachdb/pebble/v2": {"storage/..."},
	"github.com/gofiber/":              {"awshttp/...", "s3api/...", "ec2api/...", "console", "cmd/internal/server"},
	"github.com/valyala/fasthttp": {"awshttp/...", "s3api/...", "ec2api/...", "console", "cmd/internal/server",
		"cmd/cloudtest", "integration/bench"},
	"github.com/spf13/":      {"cmd/..."},
	"github.com/knadh/":      {"cmd/..."},
	"github.com/prometheus/": {"cmd/...", "integration/..."},
	"github.com/aws/": {"core/s3/delivery", "cmd/internal/remote", "cmd/internal/migrate/...",
		"integration/..."},
	"github.com/go-sql-driver/":    {"storage/kv/mysql", "integration/..."},
	"github.com/ProtonMail/":       {"cmd/internal/distribution"},
	"github.com/go-jose/":          {"core/identity/iam/oidc", "core/services/balancer/proxy"},
	"github.com/nats-io/":          {"core/s3/delivery"},
	"github.com/hanwen/":           {"integration/faultfs"},
	"github.com/vishvananda/":      {"netfw/..."},
	"github.com/google/nftables":   {"netfw/nft"},
	"github.com/insomniacslk/dhcp": {"netfw/dhcp"},
	"golang.zx2c4.com/wireguard":   {"netfw/tunnel"},
	"github.com/miekg/dns":         {"netfw/dns", "core/services/hostedzone"},
	"encoding/xml": {"s3api/...", "cmd/internal/adminapi", "cmd/internal/migrate/...", "awsapi/cloudtrail",
		"core/ec2/bundle", "hypervisor/libvirt", "integration/...", "awshttp/awsjson", "core/s3/object/bucketconfig"},
	"log": {},
	"net/http": {"core/s3/delivery", "core/identity/iam/oidc", "cmd/...", "s3api/...", "netfw/imds",
		"core/services/balancer/proxy", "integration/...", "storage/recovery", "awshttp/websocket",
		"core/services/hostedzone",
		"core/identity/region", "core/services/topic"},
	"github.com/coder/websocket":         {"awshttp/websocket", "cmd/internal/remote", "integration/..."},
	"github.com/digitalocean/go-libvirt": {"hypervisor/libvirt"},
	"libvirt.org/go/libvirtxml":          {"hypervisor/libvirt"},
}

// Imports finds imports that the layers do not allow. Tests may import any library, and any package of the module that
// is not in a higher layer. Integration tests may also import cloudtest, which contains the whole server.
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
			case own && (to == "storage/platform" || to == "storage/lock"):
			case own && groupOf(to) >= 0 && groupOf(to) <= groupOf(from):
			case own && to != from && !matches(to, allowed):
				found = append(found, Finding{p.ImportPath, "may not import " + to})
			case !own && !libraryAllowed(imp, from):
				found = append(found, Finding{p.ImportPath, "may not import " + imp})
			}
		}
		for _, imp := range slices.Concat(p.TestImports, p.XTestImports) {
			to, own := strings.CutPrefix(imp, Module+"/")
			if own && rank(to) > rank(from) && !(to == "cmd/cloudtest" && strings.HasPrefix(from, "integration/")) {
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
		// An entry also covers subpackages, except for log and net/http, so that log/slog is allowed.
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
