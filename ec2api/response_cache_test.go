package ec2api

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// TestResponseCacheIsBounded checks that the cache has a maximum size and removes unused entries.
func TestResponseCacheIsBounded(t *testing.T) {
	var k responseCache
	const each = 1 << 20
	write := func(n int) *cachedInstance {
		k.add(instanceVersion{core: &records.Instance{ID: fmt.Sprint(n)}}, bytes.Repeat([]byte{byte(n)}, each))
		for id, i := range k.byID {
			if fmt.Sprint(i.xml[0]) != id {
				t.Fatalf("the entry %s has the XML of %d", id, i.xml[0])
			}
		}
		return k.byID[fmt.Sprint(n)]
	}
	for n := range 5 * maxCacheSize / each {
		write(n)
		write(n) // replaces the entry
		if len(k.byID)*each > maxCacheSize || k.bytes != len(k.byID)*each {
			t.Fatalf("%d instances of %d bytes are kept, said to be %d", len(k.byID), each, k.bytes)
		}
		if k.byID[fmt.Sprint(n)] == nil {
			t.Fatalf("the last one is not kept")
		}
	}
	now := time.Now()
	k.evict(now)
	if len(k.byID) != maxCacheSize/each {
		t.Errorf("%d are kept of those that were asked for", len(k.byID))
	}
	stays := write(0)
	k.evict(now.Add(evictInterval - 1))
	k.evict(now.Add(evictInterval))
	if len(k.byID) != 1 || k.byID["0"] != stays || k.bytes != each {
		t.Errorf("%d are kept, %d bytes; want the one that was asked for", len(k.byID), k.bytes)
	}
}
