package trace

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

// Record describes a request. Some fields are untrusted input, so only Text and JSON are safe to print to a terminal.
type Record struct {
	Time      time.Time     `json:"time"` // when the request finished
	Node      string        `json:"node,omitempty"`
	RequestID string        `json:"requestId"`
	Service   string        `json:"service"`
	Action    string        `json:"action"`
	Status    int           `json:"status"`
	Code      string        `json:"code,omitempty"`
	Duration  time.Duration `json:"duration"`
	BytesIn   int64         `json:"bytesIn"`
	BytesOut  int64         `json:"bytesOut"`
	Bucket    string        `json:"bucket,omitempty"`
	Key       string        `json:"key,omitempty"`
	Account   string        `json:"account,omitempty"`
	Principal string        `json:"principal,omitempty"`
	Claimed   string        `json:"claimed,omitempty"` // the access key id of a wrong signature
	Remote    string        `json:"remote,omitempty"`
	UserAgent string        `json:"userAgent,omitempty"`
}

// maxText is the number of bytes at which a text is cut. The longest key fits.
const maxText = 1024

// recordOf returns a record that shares no memory with the request, and about how many bytes it takes.
func recordOf(e *awshttp.Event) (r Record, size int) {
	keep := func(s string) string {
		s = s[:min(len(s), maxText)]
		size += len(s)
		return strings.Clone(s)
	}
	r = Record{
		Time: e.Start.Add(e.Duration).UTC(), RequestID: keep(e.RequestID), Service: keep(e.Service),
		Action: keep(actionOf(e)), Status: e.Status, Code: keep(e.Code), Duration: e.Duration, BytesIn: e.BytesIn,
		BytesOut: e.BytesOut, Account: keep(e.Account), UserAgent: keep(e.UserAgent),
	}
	bucket, key := e.Bucket, e.Key
	if e.Principal != nil {
		r.Principal = keep(e.Principal.ARN)
		// CloudFormation may have built the name from a secret.
		if secrets, ok := e.Principal.ContextKeys.(awshttp.Redactor); ok {
			bucket, key = secrets.Redact(bucket), secrets.Redact(key)
		}
	}
	r.Bucket, r.Key = keep(bucket), keep(key)
	// Record the access key ID only for a signature mismatch, which implies that the key exists. An unknown ID may be a
	// secret pasted into the wrong field.
	if wrong, ok := errors.AsType[*sigv4.Error](e.Err); ok && wrong.Reason == sigv4.SignatureDoesNotMatch {
		r.Claimed = keep(wrong.Detail("AWSAccessKeyId"))
	}
	if e.Remote != nil {
		r.Remote = keep(e.Remote.String())
	}
	// 240 bytes is about the size of the struct itself.
	return r, size + 240
}

// redact removes presigned URL secrets from the record. They end up in the bucket or key name when a client escapes the
// whole URL.
func (r *Record) redact() {
	for _, text := range []*string{&r.Bucket, &r.Key, &r.UserAgent} {
		*text = sigv4.Redact(*text, "REDACTED")
	}
}

// Text returns the record as one line of printable characters.
func (r *Record) Text() string {
	line := fmt.Sprintf("%s %3d %8.1fms %s", r.Time.Local().Format("15:04:05.000"), r.Status,
		r.Duration.Seconds()*1000, quoteIfNeeded(r.Service+":"+r.Action))
	for _, field := range [][2]string{
		{"code", r.Code}, {"bucket", r.Bucket}, {"key", r.Key}, {"in", fmt.Sprint(r.BytesIn)},
		{"out", fmt.Sprint(r.BytesOut)}, {"by", r.Principal}, {"claimed", r.Claimed}, {"from", r.Remote},
		{"node", r.Node}, {"id", r.RequestID},
	} {
		if field[1] != "" {
			line += " " + field[0] + "=" + quoteIfNeeded(field[1])
		}
	}
	return line
}

// quoteIfNeeded quotes a text that has a space, a quote or a character that cannot be printed.
func quoteIfNeeded(s string) string {
	// Quote adds more than the two quotation marks only if it has escaped something.
	if quoted := strconv.Quote(s); len(quoted) != len(s)+2 || strings.Contains(s, " ") {
		return quoted
	}
	return s
}

// JSON returns the record as one line of printable characters. Package json alone would leave DEL, the C1 controls and
// the marks that change the direction of text.
func (r *Record) JSON() string {
	text, _ := json.Marshal(r) // fails only for a time after the year 9999
	var line strings.Builder
	for _, c := range string(text) {
		if strconv.IsPrint(c) {
			line.WriteRune(c)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			fmt.Fprintf(&line, `\u%04x`, unit)
		}
	}
	return line.String()
}
