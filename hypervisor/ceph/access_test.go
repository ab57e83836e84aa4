package ceph

import "testing"

func TestImageHasExactlyItsOwnDataPrefix(t *testing.T) {
	for prefix, want := range map[string]bool{
		"rbd_data.1a2b": true, "rbd_data.7.1a2b": true,
		"rbd_data.3c4d": false, "rbd_data.3c4d.1a2b": false, "other.1a2b": false, "rbd_data": false,
	} {
		if got := (&Image{ID: "1a2b", DataPrefix: prefix}).Is("1a2b"); got != want {
			t.Errorf("%s: got %t, want %t", prefix, got, want)
		}
	}
}
