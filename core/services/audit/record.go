// Package audit keeps a record of each API call, in CloudTrail's format, in rotating files. It searches these records
// and delivers them to a bucket.
//
// Guarantees:
//
//   - A record that was appended survives a process crash. It survives a power failure once [Log.Sync] has returned. A
//     damaged line loses only its own record.
//   - When the log is full, a caller can evict only its own records or those of callers who have more, so a flood
//     cannot erase a quieter caller's history. Rejected, read-only and mutating calls have separate space allotments,
//     as do small, medium and large records. Rejected calls get the smallest allotment.
//   - While deliveries succeed, no record is removed before it is delivered, however fast records come.
//   - Every record that is removed without having been delivered is counted.
//   - In a cluster, a [Trail] has a copy on another node, which is at most one interval old. When a node is removed,
//     the holder of its copy adopts the records, which are then copied and delivered like its own.
//   - A Trail does not grow into its disk's reserve, except for the 2 MiB or so that each log needs to keep recording.
//
// The package needs a directory, and the object service only for [ToBucket]. It knows no protocol. The code that
// creates a record must remove secrets from it.
package audit

import (
	"bytes"
	"encoding/json"
	"time"
)

// Record is the audit record of one API call. The fields are from the CloudTrail User Guide, "Record contents".
type Record struct {
	Version      string     `json:"eventVersion"`
	Identity     Identity   `json:"userIdentity"`
	Time         time.Time  `json:"eventTime"`
	Source       string     `json:"eventSource"` // "kms.amazonaws.com"
	Name         string     `json:"eventName"`
	Region       string     `json:"awsRegion"`
	SourceIP     string     `json:"sourceIPAddress"`
	UserAgent    string     `json:"userAgent"`
	ErrorCode    string     `json:"errorCode,omitempty"`
	ErrorMessage string     `json:"errorMessage,omitempty"`
	Request      any        `json:"requestParameters"`
	Response     any        `json:"responseElements"`
	RequestID    string     `json:"requestID"`
	ID           string     `json:"eventID"` // set by Log.Append
	ReadOnly     bool       `json:"readOnly"`
	Resources    []Resource `json:"resources,omitempty"`
	Type         string     `json:"eventType"`
	Management   bool       `json:"managementEvent"`
	Account      string     `json:"recipientAccountId"` // who may look it up
	Category     string     `json:"eventCategory"`      // Management or Data
	// SharedID is the same in the records that two accounts get of one call.
	SharedID string `json:"sharedEventID,omitempty"`
	// VPCEndpoint is the gateway endpoint that the call came through. SourceIP is then a private address.
	VPCEndpoint string `json:"vpcEndpointId,omitempty"`

	// Caller identifies the caller whose share of the account's log this record uses. It is not stored.
	Caller string `json:"-"`
}

// Compact is a response in valid JSON without line breaks. Unlike a json.RawMessage, it is not parsed again when it is
// encoded.
type Compact []byte

// marshal returns the line of a record in pieces, so that a large response is not copied.
func (r *Record) marshal() ([][]byte, error) {
	response, ok := r.Response.(Compact)
	if !ok {
		line, err := encode(r)
		return [][]byte{line}, err
	}
	without := *r
	without.Response = nil
	line, err := encode(&without)
	if err != nil {
		return nil, err
	}
	const member = `"responseElements":` // the last occurrence, because parameters may have any name
	at := bytes.LastIndex(line, []byte(member)) + len(member)
	return [][]byte{line[:at], response, line[at+len("null"):]}, nil
}

// encode is like json.Marshal, but does not turn each < into six bytes.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// decode returns the record in a line, without its parameters and its response. It returns false for a damaged line.
func decode(line []byte) (*Record, bool) {
	var r struct {
		Record
		Request  skipped `json:"requestParameters"`
		Response skipped `json:"responseElements"`
	}
	err := json.Unmarshal(line, &r)
	return &r.Record, err == nil
}

// skipped is a JSON field that is not decoded.
type skipped struct{}

// UnmarshalJSON implements json.Unmarshaler.
func (skipped) UnmarshalJSON([]byte) error { return nil }

// Identity identifies the caller.
type Identity struct {
	Type        string `json:"type"`
	PrincipalID string `json:"principalId,omitempty"`
	ARN         string `json:"arn,omitempty"`
	AccountID   string `json:"accountId,omitempty"`
	AccessKeyID string `json:"accessKeyId,omitempty"`
	UserName    string `json:"userName,omitempty"`
	InvokedBy   string `json:"invokedBy,omitempty"` // the service that has acted for the caller
	Session     any    `json:"sessionContext,omitempty"`
}

// Resource is a resource that a call accessed.
type Resource struct {
	Type string `json:"type"` // "AWS::KMS::Key"
	ARN  string `json:"ARN"`
}
