package records_test

import (
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

func TestVolumeGoesThroughTheStatesOfItsGroups(t *testing.T) {
	d := &records.Volume{ID: "vol-1", Host: "a"}
	for _, step := range []struct {
		what string
		do   func()
		want string // the states of mirror, fill and layers, and whether the host has work
	}{
		{"nothing", func() {}, "none none idle false"},
		{"beginning a fill", func() { d.Filling = true }, "none running idle true"},
		{"a problem with a block", func() { d.AdvanceFill(10, "damaged") }, "none stalled idle true"},
		{"finishing the fill", d.FinishFill, "none none idle false"},
		{"a late report of the fill", func() { d.AdvanceFill(20, "damaged") }, "none none idle false"},
		{"beginning a snapshot", func() { d.BeginSnapshot("s", records.Freeze{Group: []string{d.ID}}) },
			"none none freezing true"},
		{"freezing another layer", func() { d.MarkFrozen(2) }, "none none freezing true"},
		{"freezing the layer", func() { d.MarkFrozen(1) }, "none none uploading true"},
		{"ending another snapshot", func() { d.EndSnapshot("other", true) }, "none none uploading true"},
		{"ending the snapshot", func() { d.EndSnapshot("s", true) }, "none none merging true"},
		{"merging", func() { d.Unmerged = false }, "none none idle false"},
		{"asking for a mirror", func() { d.Mirrored = true }, "unplaced none idle true"},
		{"choosing a host", func() { d.SetMirrorHost("b", false) }, "syncing none idle true"},
		{"syncing", func() { d.InSync = true }, "in-sync none idle true"},
		{"choosing the same host", func() { d.SetMirrorHost("b", false) }, "in-sync none idle true"},
		{"a planned promotion", func() { d.PromoteMirror(false) }, "in-sync none idle true"},
		{"a promotion after a loss", func() { d.PromoteMirror(true) }, "syncing none idle true"},
	} {
		step.do()
		if got := fmt.Sprintf("%s %s %s %t", d.MirrorState(), d.FillState(), d.LayerState(),
			d.HasWork()); got != step.want {
			t.Fatalf("after %s the states are %q, want %q", step.what, got, step.want)
		}
	}
}
