package object

import (
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// LifecycleAction is an action of a lifecycle rule in a bucket with logging.
type LifecycleAction struct {
	What   LifecycleKind
	At     time.Time
	Bucket string
	Key    string
	// version that was deleted or moved, or the new delete marker; "" in buckets that were never versioned
	VersionID string
	Size      int64
	Class     string // new storage class of a version that was moved
}

// LifecycleKind is the kind of a lifecycle action.
type LifecycleKind uint8

// The kinds of lifecycle actions.
const (
	LifecycleExpired LifecycleKind = iota // a version or a delete marker was deleted
	LifecycleMarked                       // a delete marker was created
	LifecycleMoved                        // the storage class of a version was changed
	LifecycleAborted                      // an upload was aborted
)

// OnLifecycle sets a function that is called for every action of lifecycle rules in buckets with logging, after its
// commit. f must not block. If the server crashes between the commit and the call, the call is lost.
func (s *Service) OnLifecycle(f func(LifecycleAction)) { s.lifecycleStore.observer.Store(&f) }

// recordLifecycle records the change of r in the transaction, if its cause is a lifecycle rule.
func (tx *keyTx) recordLifecycle(e bucketconfig.Event, r *record) {
	a := LifecycleAction{
		At: tx.now.Latest, Bucket: tx.b.Name, Key: tx.key, VersionID: r.versionID(tx.b.Versioning), Size: r.Size,
	}
	switch e {
	// a.What is already LifecycleExpired, the zero value.
	case bucketconfig.EventExpired:
	case bucketconfig.EventExpiredMarker:
		a.What = LifecycleMarked
	case bucketconfig.EventTransition:
		a.What, a.Class = LifecycleMoved, storageclass.Name(r.Class)
	default:
		return
	}
	tx.lifecycleActions = append(tx.lifecycleActions, a)
}
