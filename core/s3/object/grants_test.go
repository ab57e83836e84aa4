package object

import (
	"reflect"
	"testing"
)

func FuzzGrants(f *testing.F) {
	f.Add(grantList{{Permission: PermRead, Group: AllUsers}, {Permission: PermFullControl, CanonicalID: "c"}}.encode())
	f.Add(grantList{}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if l, err := decodeGrants(data); err == nil {
			again, err := decodeGrants(l.encode())
			if err != nil || !reflect.DeepEqual(l, again) {
				t.Fatalf("%+v came back as %+v: %v", l, again, err)
			}
		}
	})
}
