package kvtest

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Clocked wraps a store so that a test can control its kv.Time.
type Clocked struct {
	kv.Store
	Untrusted atomic.Bool
	Ahead     atomic.Int64 // ahead of time.Now, in nanoseconds
}

// Time implements kv.TimeOf.
func (c *Clocked) Time() kv.Time {
	t := kv.TrustedTime(time.Now().Add(time.Duration(c.Ahead.Load())))
	if c.Untrusted.Load() {
		t.Untrusted, t.Earliest = errors.New("has jumped"), time.Time{}
	}
	return t
}
