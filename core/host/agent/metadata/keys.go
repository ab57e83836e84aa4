package metadata

import (
	"slices"
	"sync"
	"time"
)

const (
	// KeyLifetime is how long the metadata service offers a temporary key, as in AWS.
	KeyLifetime = time.Minute
	// MaxKeys is the number of temporary keys that an instance may have at a time.
	MaxKeys = 100
)

// TemporaryKeys holds the public keys that EC2 Instance Connect has sent to the instances of a host. It is safe for
// concurrent use, and its zero value is empty.
type TemporaryKeys struct {
	mu   sync.Mutex
	keys map[string][]temporaryKey // keyed by instance
}

type temporaryKey struct {
	user, openSSH string
	expires       time.Time
}

// Add offers a key to a user of an instance for KeyLifetime. It returns false if the instance has MaxKeys other keys.
func (t *TemporaryKeys) Add(instance, user, openSSH string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for id, keys := range t.keys {
		// Keys are in expiry order, so all have expired if the last has.
		if !now.Before(keys[len(keys)-1].expires) {
			delete(t.keys, id)
		}
	}
	keys := slices.DeleteFunc(t.keys[instance], func(k temporaryKey) bool {
		return !now.Before(k.expires) || k.user == user && k.openSSH == openSSH
	})
	if len(keys) >= MaxKeys {
		return false
	}
	if t.keys == nil {
		t.keys = map[string][]temporaryKey{}
	}
	t.keys[instance] = append(keys, temporaryKey{user, openSSH, now.Add(KeyLifetime)})
	return true
}

// Of returns the keys of an instance that have not expired, by user. t may be nil.
func (t *TemporaryKeys) Of(instance string) map[string][]string {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	byUser := map[string][]string{}
	for _, k := range t.keys[instance] {
		if time.Now().Before(k.expires) {
			byUser[k.user] = append(byUser[k.user], k.openSSH)
		}
	}
	return byUser
}
