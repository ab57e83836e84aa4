package hosting

import (
	"bytes"
	"unique"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// instanceHosts is the part of Locations that has the host of each instance that is neither stopped nor terminated.
type instanceHosts struct {
	hosts    map[network.Key]unique.Handle[string]
	moved    []network.Key // since the last call of TakeMoved
	complete bool          // false if moved has overflowed or is otherwise incomplete
}

// maxMoved bounds instanceHosts.moved.
const maxMoved = 4096

// set records the host of an instance, or "" for none, and reports whether that is a change.
func (x *instanceHosts) set(instance network.Key, host string) bool {
	switch old, had := x.hosts[instance]; {
	case had && old.Value() == host, !had && host == "":
		return false
	case host == "":
		delete(x.hosts, instance)
	default:
		x.hosts[instance] = unique.Make(host)
	}
	if x.complete = x.complete && len(x.moved) < maxMoved; x.complete {
		x.moved = append(x.moved, instance)
	}
	return true
}

// instanceMemory keeps l.instances up to date.
func (l *Locations) instanceMemory() controlstore.Memory {
	const idOffset = len(records.InstancePrefix) + records.AccountIDLength
	set := func(into *instanceHosts, key, row []byte) bool { // a nil row was deleted
		if len(key) < idOffset || !bytes.HasPrefix(key, []byte(records.InstancePrefix)) {
			return false
		}
		host := ""
		if row != nil {
			if i, err := records.ProgressOf(row); err != nil {
				l.log.Error("the location in a row is unreadable", "id", string(key[idOffset:]), "err", err)
			} else if i.State != records.Stopped && i.State != records.Terminated {
				host = string(i.Host)
			}
		}
		return into.set(network.KeyOf(string(key[idOffset:])), host)
	}
	return controlstore.Memory{Prefix: records.InstancePrefix, What: "locations",
		Load: func(it kv.Iterator, _ kv.Index) error {
			all := instanceHosts{hosts: map[network.Key]unique.Handle[string]{}}
			for ok := it.First(); ok; ok = it.Next() {
				set(&all, it.Key(), it.Value())
			}
			if err := it.Close(); err != nil {
				return err
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			l.instances = all
			l.notify()
			return nil
		},
		Apply: func(ev kv.Event) {
			l.mu.Lock()
			defer l.mu.Unlock()
			changed := false
			for _, key := range ev.Deletes {
				changed = set(&l.instances, key, nil) || changed
			}
			for _, p := range ev.Puts {
				changed = set(&l.instances, p.Key, p.Value) || changed
			}
			if changed {
				l.notify()
			}
		}}
}

// HostOf returns the host of an instance, or "" if the instance is stopped, terminated or unknown.
func (l *Locations) HostOf(instance network.Key) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if host, ok := l.instances.hosts[instance]; ok {
		return host.Value()
	}
	return ""
}

// TakeMoved returns the instances for which HostOf has changed since the last call. Unless complete is true, any other
// instance may have moved too.
func (l *Locations) TakeMoved() (moved []network.Key, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	moved, complete = l.instances.moved, l.instances.complete
	l.instances.moved, l.instances.complete = nil, true
	return moved, complete
}
