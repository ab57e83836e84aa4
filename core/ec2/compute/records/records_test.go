package records_test

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type record interface {
	msgp.MarshalSizer
	msgp.Unmarshaler
}

// goldenRecords returns records as commit 865d021 encoded them, by the name of their type in that commit and a variant.
// In the variant "full", each string holds the name of its field, each flag is true, and the numbers count up. In the
// variants that are named after a flag, only that flag is set. The file must never be regenerated.
func goldenRecords(t *testing.T) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	for line := range strings.Lines(string(testutil.MustGet(os.ReadFile("testdata/records-865d021.txt"))(t))) {
		words := strings.Fields(line)
		all[words[0]+" "+words[1]] = testutil.MustGet(hex.DecodeString(words[2]))(t)
	}
	return all
}

// Equal bytes show both directions: this version loses nothing of an older node's record, and writes what that node
// would have written.
func TestRecordsOfThePreviousVersionAreWrittenBackUnchanged(t *testing.T) {
	for name, stored := range goldenRecords(t) {
		kind, _, _ := strings.Cut(name, " ")
		r := map[string]record{
			"Instance": new(records.Instance), "PlacementGroup": new(records.PlacementGroup),
			"Image":  new(records.Image),
			"Import": new(records.Import), "Export": new(records.Export), "Host": new(records.Host),
			"lease": new(records.HostLease), "assignment": new(records.Assignment), "Volume": new(records.Volume),
			"Snapshot": new(records.Snapshot), "FastRestore": new(records.FastRestore),
			"Settings": new(records.Settings),
			"Rule":     new(records.Rule), "Recycled": new(records.Recycled),
		}[kind]
		if err := records.Schema.Decode(stored, r); err != nil {
			t.Errorf("decoding the record %q failed: %v", name, err)
		} else if got := records.Schema.Encode(r); !bytes.Equal(got, stored) {
			t.Errorf("decoding and encoding the record %q gave\n%x, want\n%x", name, got, stored)
		}
	}
}

func TestGroupedFieldsOfAVolumeKeepTheirMeaning(t *testing.T) {
	golden := goldenRecords(t)
	decode := func(variant string) (d records.Volume) {
		testutil.Must(t, records.Schema.Decode(golden["Volume "+variant], &d))
		return d
	}
	d := decode("full")
	got := []any{d.OtherInstances, d.MirrorHost, d.PlacementEpoch, d.Image, d.Snapshot, d.FillRate, d.FilledPercent,
		d.FillError, d.Layer, d.Top, d.Bottom, d.PendingSnapshots[0].Layer, d.LastSnapshot.Layer}
	want := []any{[]string{"Others"}, "Second", uint32(6), "Image", "Snapshot", 10, 11,
		"Stalled", uint32(18), uint32(19), uint32(20), uint32(21), uint32(22)}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("decoding the full volume gave the fields %v, want %v", got, want)
	}
	for flag, want := range map[string]records.Volume{
		"Mirrored": {Mirror: records.Mirror{Mirrored: true}},
		"InSync":   {Mirror: records.Mirror{InSync: true}},
		"Moving":   {Mirror: records.Mirror{Moving: true}},
		"Overlay":  {Origin: records.Origin{Overlay: true}},
		"Fast":     {Origin: records.Origin{FastRestored: true}},
		"Filling":  {Fill: records.Fill{Filling: true}},
		"Unmerged": {Layers: records.Layers{Unmerged: true}},
		"Creating": {Creating: true},
		"Made":     {HasFiles: true},
		"Deleting": {Deleting: true},
		"Recycled": {Recycled: true},
	} {
		if got := decode(flag); !reflect.DeepEqual(got, want) {
			t.Errorf("decoding a volume with only the flag %s gave %+v, want %+v", flag, got, want)
		}
	}
}
