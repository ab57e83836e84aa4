package filter_test

import (
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/ec2api/filter"
)

type disk struct {
	VolumeID *string
	Size     *int
}

type machine struct {
	State     *string
	Locked    *bool
	Created   *time.Time
	Kinds     []string
	Disks     []disk
	Placement *struct{ Zone *string }
}

// TestFiltersFindFieldsByNameOrPath checks that a filter finds the field with its name or its path, in every item of a
// list.
func TestFiltersFindFieldsByNameOrPath(t *testing.T) {
	names := []string{
		"state", "locked", "created", "kind", "disk.volume-id", "disk.gib", "placement.zone", "tag:<key>", "tag-key",
	}
	fields := filter.Fields[machine](names, map[string]string{"gib": "Size"})
	created := time.Date(2026, 1, 2, 3, 4, 5, 0, time.FixedZone("", 3600))
	full := machine{
		State: new("on"), Locked: new(true), Created: &created, Kinds: []string{"a", "b"},
		Disks: []disk{{new("vol-1"), new(8)}, {new("vol-2"), nil}}, Placement: &struct{ Zone *string }{new("z")},
	}
	for name, want := range map[string][2][]string{ // values for an item with all fields, and for an empty item
		"state": {{"on"}, nil}, "locked": {{"true"}, {"false"}}, "created": {{"2026-01-02T02:04:05.000Z"}, nil},
		"kind": {{"a", "b"}, nil}, "disk.volume-id": {{"vol-1", "vol-2"}, nil}, "disk.gib": {{"8"}, nil},
		"placement.zone": {{"z"}, nil},
	} {
		if got := fields[name](&full); !slices.Equal(got, want[0]) {
			t.Errorf("%s: got %q, want %q", name, got, want[0])
		}
		if got := fields[name](&machine{State: new("")}); !slices.Equal(got, want[1]) {
			t.Errorf("%s of an empty machine: got %q, want %q", name, got, want[1])
		}
		delete(fields, name)
	}
	if len(fields) != 0 {
		t.Errorf("also made %d others", len(fields))
	}
}
