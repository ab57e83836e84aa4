package records

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Placement considers all hosts if the region has at most fewHosts. In a larger region it considers the account's pool,
// which has poolHosts hosts per instancesPerPool instances of the account. That concentrates an account on few hosts,
// so each host needs the networks of only a few accounts.
const (
	fewHosts         = 32
	poolHosts        = 8
	instancesPerPool = 128
	// To grow a pool, sample this many random hosts (at most half of the region) and add the emptiest. Without
	// sampling, all concurrent launches would pick the same host.
	sampledHosts = 8

	capacityTimeout = 30 * time.Second // how long a launch waits for a capacityIndex that is behind the metadata store
)

// poolRow is the key of the row that puts a host into the pool of an account.
func poolRow(account, host string) []byte { return []byte(PoolPrefix + account + host) }

// capacityIndex holds the free capacity of all hosts in memory, and the starts that they have yet to complete.
type capacityIndex struct {
	rows *controlstore.Follower

	mu      sync.Mutex
	hosts   []schedule.Host // sorted by id
	backlog backlog
}

func openCapacity(ctx context.Context, store kv.Store, log *slog.Logger) (x *capacityIndex, err error) {
	x = new(capacityIndex)
	x.rows, err = controlstore.LoadAndWatch(ctx, store, log, controlstore.Memory{
		Prefix: Prefix, What: "the capacity of hosts", Load: x.load, Apply: x.apply, Awaited: true,
	})
	return x, err
}

func (x *capacityIndex) load(it kv.Iterator, _ kv.Index) error {
	var read capacityIndex
	for _, prefix := range [][]byte{[]byte(HostPrefix), []byte(UsedPrefix)} {
		for ok := it.SeekGE(prefix); ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
			read.put(it.Key(), it.Value())
		}
	}
	if err := it.Close(); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hosts, x.backlog = read.hosts, backlog{starts: map[string]start{}}
	return nil
}

// apply applies a changed row. It ignores deletions, because host rows are never deleted.
func (x *capacityIndex) apply(commit kv.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, rows := range [][]kv.KV{commit.Puts, commit.Counters} {
		for _, row := range rows {
			x.put(row.Key, row.Value)
		}
	}
}

func (x *capacityIndex) put(key, value []byte) {
	// All the prefixes in the switch have the same length.
	split := min(len(key), len(HostPrefix))
	rest := key[split:]
	switch string(key[:split]) {
	case InstancePrefix:
		x.backlog.put(rest, value)
	case HostPrefix:
		var h Host
		if Schema.Decode(value, &h) != nil { // the host gets no instances; listing the hosts reports the error
			h = Host{ID: string(rest)}
		}
		at, ok := x.find(h.ID)
		if !ok {
			x.hosts = slices.Insert(x.hosts, at, schedule.Host{})
		}
		x.hosts[at] = h.candidate(x.hosts[at].UsedVCPUs, x.hosts[at].UsedMiB)
	case UsedPrefix:
		id, counter, _ := strings.Cut(string(rest), "/")
		n, _ := kv.DecodeCounter(value) // the commit of a launch checks the counter again
		if at, ok := x.find(id); ok && counter == "vcpus" {
			x.hosts[at].UsedVCPUs = n
		} else if ok && counter == "memory" {
			x.hosts[at].UsedMiB = n
		}
	}
}

func (x *capacityIndex) find(id string) (at int, ok bool) {
	return sort.Find(len(x.hosts), func(n int) int { return strings.Compare(id, x.hosts[n].ID) })
}

// sample returns up to n good hosts, in a random order that depends on seed.
func (x *capacityIndex) sample(seed string, n int, good func(*schedule.Host) bool) (found []*schedule.Host) {
	const prime = 1<<31 - 1 // so the steps reach every host
	random, size := rand.New(rand.NewChaCha8(sha256.Sum256([]byte(seed)))), len(x.hosts)
	at, step := random.IntN(size), 1
	for range 1 + random.IntN(64) {
		step = step * prime % size
	}
	for left := size; left > 0 && len(found) < n; left, at = left-1, (at+step)%size {
		if good(&x.hosts[at]) {
			found = append(found, &x.hosts[at])
		}
	}
	return found
}

// emptiest returns the n hosts with the largest free share, or all if there are fewer.
func emptiest(hosts []*schedule.Host, n int) []*schedule.Host {
	slices.SortStableFunc(hosts, func(a, b *schedule.Host) int { return cmp.Compare(b.Free(), a.Free()) })
	return hosts[:min(n, len(hosts))]
}

// fromIndex calls load with the locked index, after the index has caught up with the transaction's view. In a small
// region it loads all hosts instead.
func (tx *Tx) fromIndex(load func(*capacityIndex)) error {
	x := tx.store.capacity
	if !x.isLarge() {
		return tx.LoadHosts()
	}
	ctx, cancel := context.WithTimeout(context.Background(), capacityTimeout)
	defer cancel()
	if err := x.rows.Await(ctx, tx.View.Index()); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	load(x)
	return nil
}

// isLarge reports whether the index, which may be nil, has more than fewHosts.
func (x *capacityIndex) isLarge() bool {
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.hosts) > fewHosts
}

// addAll adds all hosts of the index to Hosts, to choose among less suitable hosts or to explain why none fits.
func (tx *Tx) addAll(x *capacityIndex) {
	tx.Hosts, tx.allHosts = slices.Grow(tx.Hosts, len(x.hosts)), true
	for n := range x.hosts {
		tx.addHost(x.hosts[n])
	}
}

// LoadCandidates adds hosts to tx.Hosts until enough of them satisfy good. If none does, it adds all hosts.
func (tx *Tx) LoadCandidates(good func(*schedule.Host) bool) error {
	if tx.allHosts {
		return nil
	}
	if !tx.store.capacity.isLarge() {
		return tx.LoadHosts()
	}
	row, have := instanceCountRow(tx.Account), 0
	for n := range tx.Hosts {
		if good(&tx.Hosts[n]) {
			have++
		}
	}
	hostsFor := func(instances int64) int { return poolHosts * int(1+max(instances, 0)/instancesPerPool) }
	// tx.deltas holds the number of instances that this transaction has added so far.
	missing := hostsFor(tx.deltas[string(row)]) - have
	// fewGood means that an earlier search came up short, so another would not help.
	if missing <= 0 || tx.fewGood && have > 0 {
		return nil
	}
	instances, err := GetCounter(tx.View, row)
	var pool []string
	if err := errors.Join(err, eachKey(tx.View, PoolPrefix+tx.Account, func(host string) bool {
		pool = append(pool, host)
		return true
	})); err != nil {
		return err
	}
	further := func(h *schedule.Host) bool {
		if !good(h) {
			return false
		}
		_, loaded := tx.hostAt[h.ID]
		return !loaded && !tx.store.unresponsive(h.ID)
	}
	return tx.fromIndex(func(x *capacityIndex) {
		var own []*schedule.Host
		size := hostsFor(instances+tx.deltas[string(row)]) - have
		for n := 0; n < len(pool) && len(own) < size; n++ {
			if at, ok := x.find(pool[n]); ok && further(&x.hosts[at]) {
				own = append(own, &x.hosts[at])
			}
		}
		// If the pool has too few usable hosts, extend it with the emptiest of a random sample.
		growth := max(min(size-len(own), missing), 0)
		sampled := max(growth, min(sampledHosts*growth, len(x.hosts)/2))
		others := x.sample(fmt.Sprint(tx.Account, len(pool)), sampled, func(h *schedule.Host) bool {
			if !further(h) {
				return false
			}
			_, inPool := slices.BinarySearch(pool, h.ID)
			return !inPool
		})
		others = emptiest(others, growth)
		for _, h := range others {
			tx.Batch.Put(poolRow(tx.Account, h.ID), nil)
		}
		chosen := append(emptiest(own, missing-len(others)), others...)
		for _, h := range chosen {
			tx.addHost(*h)
		}
		tx.fewGood = len(chosen) < missing
		if have+len(chosen) == 0 {
			tx.addAll(x)
		}
	})
}

// LoadHome adds the account's home host to tx.Hosts: the first host that satisfies good, starting from a position
// hashed from the account ID. If there is none, it adds all hosts.
func (tx *Tx) LoadHome(good func(*schedule.Host) bool) error {
	return tx.fromIndex(func(x *capacityIndex) {
		first, _ := x.find(placeOf(tx.Account + "/0"))
		for n := range x.hosts {
			if h := &x.hosts[(first+n)%len(x.hosts)]; good(h) && !tx.store.unresponsive(h.ID) {
				tx.addHost(*h)
				return
			}
		}
		tx.addAll(x)
	})
}

// placeOf returns a position in the host ID space. Host IDs are random.
func placeOf(seed string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(seed))) }
