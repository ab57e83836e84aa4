package ec2api

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/tags"
)

// maxCacheSize is the maximum size of the cache: about 5,000 instances of 4.2 KiB.
const maxCacheSize = 24 << 20

// responseCache caches instances in the XML form of responses. Clients often describe thousands of instances of which
// few have changed, and encoding an instance takes ten times as long as copying it.
//
// An entry is valid until the instance, its tags, or anything in the network changes.
type responseCache struct {
	mu    sync.Mutex
	byID  map[string]*cachedInstance
	bytes int
	since time.Time // time of the last removal of unused entries
}

type cachedInstance struct {
	from instanceVersion
	xml  []byte
	used bool // used after the last removal of unused entries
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
	from := instanceVersion{i.core, i.tagged, i.srv.network.Version()}
	k.mu.Lock()
	k.evict(time.Now())
	old := k.byID[i.core.ID]
	same := old != nil && old.from.same(&from)
	if same {
		old.used = true
	}
	k.mu.Unlock()
	if same {
		w.Raw(old.xml)
		return
	}
	i.net, i.made = nil, nil // filters may have read an older version of the network
	begin := w.Len()
	i.form().EncodeXML(w)
	i.made = nil
	k.add(&cachedInstance{from: from, xml: bytes.Clone(w.Bytes()[begin:]), used: true})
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
			k.bytes -= len(i.xml)
		}
		i.used = false
	}
}

// add adds an entry. If the cache is full, it removes arbitrary other entries: listings use all entries equally often,
// so there is no better choice.
func (k *responseCache) add(n *cachedInstance) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byID == nil {
		k.byID = map[string]*cachedInstance{}
	}
	id := n.from.core.ID
	if old := k.byID[id]; old != nil {
		k.bytes -= len(old.xml)
	}
	k.byID[id] = n
	k.bytes += len(n.xml)
	for other, o := range k.byID {
		if k.bytes <= maxCacheSize {
			break
		}
		if other != id {
			delete(k.byID, other)
			k.bytes -= len(o.xml)
		}
	}
}
