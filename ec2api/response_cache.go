package ec2api

import (
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// maxCacheSize is the maximum size of the cache: about 5,000 instances of 4.2 KiB.
const maxCacheSize = 24 << 20

// responseCache caches the encoded XML of instances. Clients often describe thousands of instances of which few have
// changed, and encoding an instance takes ten times as long as copying it.
//
// An entry is valid until the instance, its tags, or anything in the network changes.
type responseCache struct {
	mu    sync.Mutex
	byID  map[string]*cachedInstance
	bytes int
	since time.Time // time of the last eviction pass
}

type cachedInstance struct {
	from instanceVersion
	xml  []byte
	used bool // used since the last eviction pass
}

// evictInterval is the interval between removals of unused entries. So an unused entry remains for at most twice this
// time.
const evictInterval = 5 * time.Minute

// instanceVersion identifies the inputs from which the XML of an instance is built.
type instanceVersion struct {
	core    *records.Instance // a record is replaced when it changes, never modified
	tagged  tags.Set
	network uint64 // see network.Service.Version
}

func (v *instanceVersion) same(o *instanceVersion) bool {
	return v.core == o.core && v.network == o.network && slices.Equal(v.tagged, o.tagged)
}

// write writes an instance, from the cache if possible.
func (k *responseCache) write(w *queryxml.Writer, i *instanceView) {
	from := instanceVersion{i.core, i.tagged, i.call.srv.network.Version()}
	k.mu.Lock()
	k.evict(time.Now())
	old := k.byID[i.core.ID]
	same := old != nil && old.from.same(&from)
	if same {
		old.used = true
		w.Raw(old.xml) // with the lock, because add reuses the memory
	}
	k.mu.Unlock()
	if same {
		return
	}
	// Drop what the view has memoized: filters may have read an older version of the network.
	i.net, i.encoded = nil, nil
	begin := w.Len()
	i.form().EncodeXML(w)
	// Release the API struct that form memoized, since only the XML is needed now.
	i.encoded = nil
	k.add(from, w.Bytes()[begin:])
}

// evict removes entries that were not used recently. Most of them are of instances that no longer exist. k.mu must be
// held.
func (k *responseCache) evict(now time.Time) {
	if now.Sub(k.since) < evictInterval {
		return
	}
	k.since = now
	for id, i := range k.byID {
		if !i.used {
			delete(k.byID, id)
			k.bytes -= cap(i.xml)
		}
		i.used = false
	}
}

// add adds an entry. If the cache is full, it removes arbitrary other entries: listings use all entries equally often,
// so there is no better choice. The entry reuses the buffer of a removed entry, because garbage collection costs more
// in a server with thousands of hosts.
func (k *responseCache) add(from instanceVersion, xml []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byID == nil {
		k.byID = map[string]*cachedInstance{}
	}
	var spare []byte
	remove := func(id string) {
		if old := k.byID[id]; old != nil {
			delete(k.byID, id)
			spare, k.bytes = old.xml, k.bytes-cap(old.xml)
		}
	}
	remove(from.core.ID)
	for other := range k.byID {
		if k.bytes+len(xml) <= maxCacheSize {
			break
		}
		remove(other)
	}
	if cap(spare) < len(xml) || cap(spare) > 2*len(xml) {
		spare = nil
	}
	spare = append(spare[:0], xml...)
	k.byID[from.core.ID], k.bytes = &cachedInstance{from: from, xml: spare, used: true}, k.bytes+cap(spare)
}
