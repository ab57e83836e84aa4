package bucketconfig

import (
	"slices"
	"strings"
)

// Event is a change of an object that can cause notifications and replication.
type Event uint8

// The events. Their numbers are stored.
const (
	EventNone Event = iota
	EventPut
	EventPost
	EventCopy
	EventComplete
	EventDelete
	EventMarker
	EventRestore
	EventRestored
	EventTagged
	EventUntagged
	EventACL
	EventExpired
	EventExpiredMarker
	EventTransition
	EventReplicationFailed
	EventAnnotated
	EventAnnotationDeleted
	EventRetained

	eventsEnd
)

// eventNames are the names of the events in S3, without the prefix "s3:".
var eventNames = [eventsEnd]string{
	EventPut: "ObjectCreated:Put", EventPost: "ObjectCreated:Post", EventCopy: "ObjectCreated:Copy",
	EventComplete: "ObjectCreated:CompleteMultipartUpload",
	EventDelete:   "ObjectRemoved:Delete", EventMarker: "ObjectRemoved:DeleteMarkerCreated",
	EventRestore: "ObjectRestore:Post", EventRestored: "ObjectRestore:Completed",
	EventTagged: "ObjectTagging:Put", EventUntagged: "ObjectTagging:Delete", EventACL: "ObjectAcl:Put",
	EventExpired: "LifecycleExpiration:Delete", EventExpiredMarker: "LifecycleExpiration:DeleteMarkerCreated",
	EventTransition: "LifecycleTransition", EventReplicationFailed: "Replication:OperationFailedReplication",
	EventAnnotated: "ObjectAnnotation:Put", EventAnnotationDeleted: "ObjectAnnotation:Delete",
	EventRetained: "ObjectRetention:Put",
}

// otherEvents are names of S3 events that this server accepts but never sends.
var otherEvents = []string{"s3:ReducedRedundancyLostObject", "s3:IntelligentTiering", "s3:ObjectRestore:Delete",
	"s3:Replication:OperationNotTracked", "s3:Replication:OperationMissedThreshold",
	"s3:Replication:OperationReplicatedAfterThreshold"}

// Name returns the name of the event in S3, without the prefix "s3:".
func (e Event) Name() string { return eventNames[e] }

// eventSet is a set of events.
type eventSet uint32

func (s eventSet) has(e Event) bool { return s&(1<<e) != 0 }

// parseEvent returns the event with a name, or all events of a group if the name ends with "*".
func parseEvent(name string) (eventSet, bool) {
	short, ok := strings.CutPrefix(name, "s3:")
	if !ok {
		return 0, false
	}
	group, all := strings.CutSuffix(short, ":*")
	var set eventSet
	for e, n := range eventNames {
		if n != "" && (n == short || all && strings.HasPrefix(n, group+":")) {
			set |= 1 << e
		}
	}
	return set, set != 0 || slices.Contains(otherEvents, name)
}
