package awshttp

import (
	"net"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Event describes a request whose response has been sent.
type Event struct {
	Service string // signing name, such as "s3"; "json" for a service of the JSON protocol that this server lacks
	// Operation is AWS's name of the operation, such as "PutObject", or "Unknown" if there is no such operation.
	// Services other than S3 and EC2 put their name first: "IAM:CreateUser", "kms:Encrypt".
	Operation string
	RequestID string
	Method    string
	Bucket    string   // only for S3
	Key       string   // only for S3
	Remote    net.Addr // address of the client, also behind a trusted proxy
	UserAgent string
	AccessKey string // access key of a verified signature, or empty
	Account   string
	Scheme    string // how the request was signed
	Status    int
	Code      string // error code, or empty
	BytesIn   int64  // size of the decoded body
	BytesOut  int64
	Start     time.Time
	Duration  time.Duration
	Truncated bool  // the server failed after it had sent the status, so the response is incomplete
	Err       error // the cause of a server error, or of a connection that the client closed during the response
	PartErr   error // the cause of a server error for one item of a request that has succeeded

	// The rest is for the audit log. Input and Output may contain secrets.
	Principal *iam.Principal // the caller; nil or zero if it is not known
	Message   string         // message of the error
	Resource  string         // ARN of the resource that the request was about, if the front end knows it
	Input     Input          // nil if the request was refused before it was decoded
	Output    []byte         // the response, in XML or JSON; not for S3
}

// Observer receives every request once, when the response has been sent or given up. Observe is called on the
// connection's goroutine, so it must not block. The Event is valid only during the call.
type Observer interface {
	Observe(*Event)
}

// NoObserver is an Observer that does nothing.
type NoObserver struct{}

// Observe implements Observer.
func (NoObserver) Observe(*Event) {}
