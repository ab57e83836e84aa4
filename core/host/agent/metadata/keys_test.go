package metadata

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

func TestTemporaryKeysAreForOneInstanceAndUserAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys TemporaryKeys
		keys.Add("i-1", "root", "early")
		keys.Add("i-1", "admin", "renewed")
		time.Sleep(KeyLifetime / 2)
		keys.Add("i-1", "admin", "renewed")
		for n := range MaxKeys + 1 {
			if got := keys.Add("i-2", "root", fmt.Sprint(n)); got != (n < MaxKeys) {
				t.Errorf("adding key %d of at most %d returned %t", n+1, MaxKeys, got)
			}
		}
		for _, want := range []map[string][]string{
			{"root": {"early"}, "admin": {"renewed"}}, {"admin": {"renewed"}}, {},
		} {
			if got := keys.Of("i-1"); !reflect.DeepEqual(got, want) {
				t.Errorf("got the keys %v, want %v", got, want)
			}
			time.Sleep(KeyLifetime / 2)
		}
		if !keys.Add("i-2", "root", "later") {
			t.Error("expired keys still count for the limit")
		}
	})
}
