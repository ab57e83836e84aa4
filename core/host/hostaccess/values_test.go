package hostaccess_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// Rows outlast the removal of their host, so a row that stops its readers would stop them for good.
func TestHostCannotStoreRowsThatHarmTheirReaders(t *testing.T) {
	store, encode := localtest.Open(t, vfs.NewMem()), records.Schema.Encode
	g := hostaccess.New(hostaccess.Config{
		Store: store, Replica: store.(hostaccess.Replica), Bucket: "images", Logger: slog.New(slog.DiscardHandler),
	})
	own, long := instanceOn("host"), strings.Repeat("x", 1<<20)
	own.Source.UEFI = true
	variables := func(size int) []byte {
		i := *own
		i.Source.Variables = []byte(long[:size])
		return encode(&i)
	}
	instance := func(state records.State, problem string) []byte {
		i := *own
		i.State, i.MoveError = state, problem
		return encode(&i)
	}
	volume := func(mirror string) []byte {
		return encode(&records.Volume{Host: "host", Mirror: records.Mirror{MirrorHost: mirror}})
	}
	image := func(problem string) []byte {
		return encode(&records.Image{FastLaunch: &records.FastLaunch{Problem: problem}})
	}
	padded := func(record []byte) []byte {
		n, fields, _ := msgp.ReadMapHeaderBytes(record[1:])
		head := msgp.AppendString(msgp.AppendMapHeader([]byte{record[0]}, n+1), "unknown")
		return append(msgp.AppendString(head, long[:4096]), fields...)
	}
	host := func(address string) []byte { return encode(&records.Host{ID: "host", Address: address}) }
	lease := func(d time.Duration, expired bool) []byte {
		return encode(&records.HostLease{Millis: d.Milliseconds(), Expired: expired})
	}
	garbage := func(g rows.Garbage) []byte { return g.Encode() }
	instanceRow, volumeRow := records.InstanceRow(own.Account, own.ID), records.VolumeRow(own.Account, "vol-1")
	garbageRow, hash := rows.GarbageKey(time.Now(), rows.VersionID{}), long[:32]
	b := report(own, 0)
	b.Put(volumeRow, volume(""))
	b.Put(records.ImageRow("ami-1"), image(""))
	b.Put(records.HostRow("other"), encode(&records.Host{ID: "other"}))
	b.Put(rows.NameKey("images"), rows.Encode(&rows.Bucket{ID: 7}))
	commit(t, store, b)

	check := func(s kv.Shard, key []byte, good []byte, bad ...[]byte) {
		t.Helper()
		put := func(value []byte) error {
			var b kv.Batch
			if v, _ := store.Get(t.Context(), s, key); s == kv.Control {
				b.IfRevision(key, v.Revision)
			}
			b.Put(key, value)
			return g.Commit(t.Context(), "host", s, &b)
		}
		if err := put(good); good != nil && err != nil {
			t.Errorf("writing %.60q to %.40q returned %v", good, key, err)
		}
		for _, value := range bad {
			if err := put(value); !errors.Is(err, hostaccess.ErrRefused) {
				t.Errorf("writing %.60q to %.40q returned %v, want a refusal", value, key, err)
			}
		}
	}
	check(kv.Control, instanceRow, variables(records.MaxVariables), variables(records.MaxVariables+1))
	check(kv.Control, records.ImageRow("ami-1"), nil,
		encode(&records.Image{FastLaunch: &records.FastLaunch{}, Source: records.Source{Variables: []byte("x")}}))
	check(kv.Control, records.LeaseRow("host"), lease(time.Hour, false),
		lease(2*time.Hour, false), lease(-time.Hour, false), lease(time.Hour, true), padded(lease(time.Hour, false)))
	check(kv.Control, records.HostRow("host"), host("10.0.0.1"), host(long[:4096]))
	check(kv.Control, instanceRow, instance(records.Running, "why"), instance(99, ""), instance(records.Running, long))
	check(kv.Control, volumeRow, volume("other"), volume("absent"))
	check(kv.Control, records.ImageRow("ami-1"), image("why"), image(long), padded(image("")))
	check(kv.Control, []byte("chunk.d"+hash), []byte("OBJECT"))
	check(kv.Control, []byte("chunk.c"+hash), []byte("12345678OBJECT"), []byte(long[:4096]))
	for _, key := range []string{"chunk.d", "chunk.msnap-1/x", "chunk.msnap-1/\xff2345678", "chunk.g" + long[:2000]} {
		check(kv.Control, []byte(key), nil, []byte("OBJECT"))
	}
	check(1, garbageRow, garbage(rows.Garbage{Kind: rows.GarbageRefs}),
		[]byte("unreadable"), garbage(rows.Garbage{Kind: rows.GarbageManifest, Bucket: 8, Key: "of a tenant"}))
	check(1, garbageRow[:1], nil, garbage(rows.Garbage{Kind: rows.GarbageRefs}))
	check(1, rows.ObjectKey(7, "chunks/OBJECT"), (&rows.Version{Flags: rows.FlagInline}).Encode(),
		[]byte("unreadable"), (&rows.Version{Flags: rows.FlagManifest}).Encode())
}
