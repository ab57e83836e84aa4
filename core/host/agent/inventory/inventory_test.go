package inventory

import (
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestSnapshotFollowsTheRowsOfItsHost(t *testing.T) {
	const account = "123456789012"
	v := New("here")
	put := func(key, value []byte) bool {
		return v.Apply(kv.Event{Index: 1, Puts: []kv.KV{{Key: key, Value: value}}})
	}
	place := func(host string, fenced bool) bool {
		return put(records.InstanceRow(account, "i-1"), records.Schema.Encode(&records.Instance{
			ID: "i-1", Host: host, State: records.Running, Desired: records.Running, Fenced: fenced,
			Disks: []records.Disk{{Volume: "vol-1"}, {Volume: "vol-2"}},
		}))
	}
	mirror := func(id, on string, inSync bool) {
		d := records.Volume{ID: id, Host: "here", HasFiles: true}
		d.Mirrored, d.MirrorHost, d.InSync = true, on, inSync
		put(records.VolumeRow(account, id), records.Schema.Encode(&d))
	}
	expect := func(after, want string) {
		t.Helper()
		s := testutil.MustGet(v.Snapshot())(t)
		if got := fmt.Sprint(len(s.Instances), s.BusyVolumes, s.Unfenced); got != want {
			t.Errorf("after %s, the instances, busy volumes and unfenced instances are %s, want %s", after, got, want)
		}
	}
	if place("far", false) {
		t.Error("the instance of another host counts as a change")
	}
	place("here", false)
	mirror("vol-1", "a", false)
	expect("a launch", "1 [vol-1] [i-1]")
	place("here", true)
	mirror("vol-1", "a", true)
	expect("the mirror is in sync", "1 [] []")
	mirror("vol-2", "b", true)
	expect("a mirror on a second host", "1 [vol-2] []")
	v.Apply(kv.Event{Index: 1, Deletes: [][]byte{records.VolumeRow(account, "vol-2")}})
	place("far", true)
	expect("the instance has left", "0 [vol-1] []")
	place("here", true)
	place("far", true)
	expect("it came and left again", "0 [vol-1] []")
}
