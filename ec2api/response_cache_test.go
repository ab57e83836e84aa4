package ec2api

import (
	"fmt"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/records"
)

// TestResponseCacheIsBounded checks that the cache has a maximum size and removes unused entries.
func TestResponseCacheIsBounded(t *testing.T) {
	var k responseCache
	const each = 1 << 20
	write := func(n int) *cachedInstance {
		i := &cachedInstance{
			from: instanceVersion{core: &records.Instance{ID: fmt.Sprint(n)}}, xml: make([]byte, each), used: true,
		}
		k.add(i)
		return i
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
