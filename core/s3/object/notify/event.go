package notify

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// eventTime is the format of times in events.
const eventTime = "2006-01-02T15:04:05.000Z"

// testEvent is the test message for a new target.
type testEvent struct {
	Service, Event, Time, Bucket string
	RequestID                    string `json:"RequestId"`
	HostID                       string `json:"HostId"`
}

// events is a message in Amazon's format. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-content-structure.html
type events struct {
	Records []eventRecord
}

type eventRecord struct {
	EventVersion      string            `json:"eventVersion"`
	EventSource       string            `json:"eventSource"`
	AWSRegion         string            `json:"awsRegion"`
	EventTime         string            `json:"eventTime"`
	EventName         string            `json:"eventName"`
	UserIdentity      principalID       `json:"userIdentity"`
	RequestParameters map[string]string `json:"requestParameters"`
	ResponseElements  map[string]string `json:"responseElements"`
	S3                eventS3           `json:"s3"`
	Glacier           *glacierEvent     `json:"glacierEventData,omitempty"`
	Lifecycle         *lifecycleEvent   `json:"lifecycleEventData,omitempty"`
}

type principalID struct {
	PrincipalID string `json:"principalId"`
}

type eventS3 struct {
	Version         string      `json:"s3SchemaVersion"`
	ConfigurationID string      `json:"configurationId"`
	Bucket          eventBucket `json:"bucket"`
	Object          eventObject `json:"object"`
}

type eventBucket struct {
	Name  string      `json:"name"`
	Owner principalID `json:"ownerIdentity"`
	ARN   string      `json:"arn"`
}

type eventObject struct {
	Key       string `json:"key"`
	Size      *int64 `json:"size,omitempty"`
	ETag      string `json:"eTag,omitempty"`
	VersionID string `json:"versionId,omitempty"`
	Sequencer string `json:"sequencer,omitempty"`
}

type glacierEvent struct {
	Restore struct {
		Expiry string `json:"lifecycleRestorationExpiryTime"`
		Class  string `json:"lifecycleRestoreStorageClass"`
	} `json:"restoreEventData"`
}

type lifecycleEvent struct {
	Transition struct {
		Class string `json:"destinationStorageClass"`
	} `json:"transitionEventData"`
}

// eventKey returns a key in the form that events have: URL-encoded as in a form. Amazon does not encode slashes;
// decoders accept both.
func eventKey(key string) string { return strings.ReplaceAll(url.QueryEscape(key), "%2F", "/") }

// eventOf returns the event for the target with the given ID.
func eventOf(b *Bucket, id string, r *rows.Outbox) eventRecord {
	e := bucketconfig.Event(r.Event)
	out := eventRecord{
		EventVersion: "2.1", EventSource: "aws:s3", AWSRegion: b.Region,
		EventTime: time.UnixMilli(r.Time).UTC().Format(eventTime), EventName: e.Name(),
		UserIdentity:      principalID{r.Principal},
		RequestParameters: map[string]string{"sourceIPAddress": r.Address},
		ResponseElements:  map[string]string{"x-amz-request-id": r.Request, "x-amz-id-2": r.Host},
		S3: eventS3{Version: "1.0", ConfigurationID: id,
			Bucket: eventBucket{Name: b.Name, Owner: principalID{b.CanonicalID}, ARN: "arn:aws:s3:::" + b.Name},
			Object: eventObject{
				Key: eventKey(r.Key), ETag: r.ETag, VersionID: r.VersionID, Sequencer: fmt.Sprintf("%016X", r.ID[:8]),
			}},
	}
	// Changes that the server makes itself, such as lifecycle actions, have no principal.
	if r.Principal == "" {
		out.UserIdentity.PrincipalID = "AmazonCustomer:" + b.CanonicalID
	}
	switch e {
	case bucketconfig.EventTagged, bucketconfig.EventUntagged, bucketconfig.EventACL, bucketconfig.EventRetained:
		out.EventVersion, out.S3.Object.Sequencer = "2.3", ""
	case bucketconfig.EventExpired, bucketconfig.EventExpiredMarker:
		out.EventVersion = "2.3"
	case bucketconfig.EventDelete, bucketconfig.EventMarker:
		out.S3.Object.ETag = ""
		if e == bucketconfig.EventMarker { // Amazon sends the MD5 of an empty body
			out.S3.Object.ETag = "d41d8cd98f00b204e9800998ecf8427e"
		}
	case bucketconfig.EventTransition:
		out.EventVersion, out.Lifecycle = "2.3", &lifecycleEvent{}
		out.Lifecycle.Transition.Class = storageclass.Name(r.Class)
		out.S3.Object.Size = &r.Size
	case bucketconfig.EventRestored:
		out.Glacier = &glacierEvent{}
		out.Glacier.Restore.Expiry = time.UnixMilli(r.Until).UTC().Format(eventTime)
		out.Glacier.Restore.Class = storageclass.Name(r.Class)
		out.S3.Object.Size = &r.Size
	default:
		out.S3.Object.Size = &r.Size
	}
	return out
}
