package hostaccess_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// The guards have no Router, so the tests also show what works while a Router loads. cmd/internal/server tests a
// hostile host.
func newGuard(store, local kv.Store) *hostaccess.Guard {
	replica, _ := local.(hostaccess.Replica)
	return hostaccess.New(hostaccess.Config{Store: store, Replica: replica, Logger: slog.New(slog.DiscardHandler)})
}

func instanceOn(host string) *records.Instance {
	return &records.Instance{
		ID: "i-0123456789abcdef0", Account: "111111111111", Host: host, Reservation: "r-0123456789abcdef0",
		Image: "ami-0123456789abcdef0", Type: "t3.nano", Architecture: "x86_64", Zone: "us-east-1a",
		VPC: "vpc-0123456789abcdef0", Subnet: "subnet-0123456789abcdef0", Interface: "eni-0123456789abcdef0",
		PrivateIP: "10.0.0.4", RootName: "/dev/sda1", Metadata: records.MetadataOptions{}.OrDefault(nil),
		Disks:  []records.Disk{{Device: "/dev/sda1", Volume: "vol-0123456789abcdef0", Type: "gp2"}},
		Source: records.Source{Disk: records.Blob{Key: "ami-0123456789abcdef0/disk", SHA256: strings.Repeat("0", 64)}},
	}
}

func report(i *records.Instance, revision kv.Index) *kv.Batch {
	b, row := new(kv.Batch), records.InstanceRow(i.Account, i.ID)
	b.IfRevision(row, revision)
	b.Put(row, records.Schema.Encode(i))
	b.Put(records.AssignmentRow(i.Host, i.ID), records.Schema.Encode(&records.Assignment{Account: i.Account}))
	return b
}

func commit(t testing.TB, store kv.Store, b *kv.Batch) kv.Index {
	return testutil.MustGet(store.Commit(t.Context(), kv.Control, b))(t).Index
}

func TestReplicaThatLagsDecidesLikeTheStore(t *testing.T) {
	store, replica := localtest.Open(t, vfs.NewMem()), localtest.Open(t, vfs.NewMem())
	commit(t, replica, report(instanceOn("former"), 0))
	before := commit(t, store, report(instanceOn("former"), 0))
	moved := commit(t, store, report(instanceOn("present"), before))
	for host, want := range map[string]error{"former": hostaccess.ErrRefused, "present": nil} {
		err := newGuard(store, replica).Commit(t.Context(), host, kv.Control, report(instanceOn(host), moved))
		if !errors.Is(err, want) {
			t.Errorf("a report of the %s host returned %v, want %v", host, err, want)
		}
	}
	err := newGuard(store, store).Commit(t.Context(), "former", kv.Control, report(instanceOn("former"), before))
	if !errors.Is(err, kv.ErrConditionFailed) {
		t.Errorf("a report from before the move returned %v, want a conflict", err)
	}
}

func TestHostSetsOnlyItsOwnTunnelKey(t *testing.T) {
	store := localtest.Open(t, vfs.NewMem())
	put := func(id, address, key string) *kv.Batch {
		b := new(kv.Batch)
		b.IfRevision(records.HostRow(id), 0)
		b.Put(records.HostRow(id), records.Schema.Encode(&records.Host{ID: id, Address: address, TunnelKey: key}))
		return b
	}
	commit(t, store, put("other", "10.0.0.1", "AAAA"))
	guard := newGuard(store, store)
	testutil.Must(t, guard.Commit(t.Context(), "host", kv.Control, put("host", "10.0.0.2", "BBBB")))
	for what, b := range map[string]*kv.Batch{
		"the record of another host":  put("third", "10.0.0.3", "BBBB"),
		"the address of another host": put("host", "10.0.0.1", "BBBB"),
		"the key of another host":     put("host", "10.0.0.2", "AAAA"),
		"that key, spelled otherwise": put("host", "10.0.0.2", "AA\nAA"),
	} {
		if err := guard.Commit(t.Context(), "host", kv.Control, b); !errors.Is(err, hostaccess.ErrRefused) {
			t.Errorf("a write with %s returned %v, want it refused", what, err)
		}
	}
}

func TestLeaseNeedsNoReplica(t *testing.T) {
	var b kv.Batch
	b.Put(records.LeaseRow("host"), records.Schema.Encode(&records.HostLease{Millis: 1}))
	b.Delete(records.LeaseRow(""))
	testutil.Must(t, newGuard(nil, nil).Commit(t.Context(), "host", kv.Control, &b))
}

func TestHostCannotWatchAllCommits(t *testing.T) {
	store := localtest.Open(t, vfs.NewMem())
	_, err := newGuard(store, store).Events(t.Context(), "host", kv.Control, nil)
	if !errors.Is(err, hostaccess.ErrRefused) {
		t.Errorf("watching returned %v, want a refusal", err)
	}
}

func BenchmarkReport(b *testing.B) {
	store, i := localtest.Open(b, vfs.NewMem()), instanceOn("host")
	revision := commit(b, store, report(i, 0))
	i.State = records.Running
	g, batch := newGuard(store, store), report(i, revision)
	for b.Loop() {
		if err := g.Commit(b.Context(), "host", kv.Control, batch); err != nil {
			b.Fatal(err)
		}
	}
}
