package observe

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/iam/policy"
)

// Limits of what Denials keeps.
const (
	maxDenials     = 4096
	maxDenialBytes = 8 << 20
)

// Denials remembers why the latest requests were denied. The zero value is ready for use.
type Denials struct {
	mu    sync.Mutex
	all   []denial // oldest first
	bytes int
}

type denial struct {
	requestID string
	text      []byte // JSON, which shares no memory with the request
}

type explanation struct {
	RequestID  string      `json:"requestId"`
	Time       time.Time   `json:"time"`
	Operation  string      `json:"operation"`
	Code       string      `json:"code"`
	Message    string      `json:"message"`
	Decision   string      `json:"decision,omitempty"`
	PolicyType policy.Type `json:"policyType,omitempty"`
	Principal  string      `json:"principal,omitempty"`
	Action     string      `json:"action,omitempty"`
	Resource   string      `json:"resource,omitempty"`
	Matched    []statement `json:"matchedStatements,omitempty"`
	// statements that match the action but do not apply to the request
	Unmatched []statement         `json:"unmatchedStatements,omitempty"`
	Context   map[string][]string `json:"context,omitempty"`
}

type statement struct {
	PolicyType policy.Type         `json:"policyType"`
	Policy     string              `json:"policy,omitempty"`
	Sid        string              `json:"sid,omitempty"`
	Line       int                 `json:"line"`
	Effect     string              `json:"effect"`
	Elements   map[string][]string `json:"elements"`
	Failed     string              `json:"failedOn,omitempty"`
}

// Observe implements awshttp.Observer.
func (d *Denials) Observe(e *awshttp.Event) {
	if e.Status < http.StatusBadRequest {
		return
	}
	x := explanation{
		RequestID: e.RequestID, Time: e.Start.UTC(), Operation: e.Operation, Code: e.Code, Message: e.Message,
	}
	switch why := iam.DenialOf(e.Err); {
	case why != nil:
		x.add(why)
	// the client does not learn why the provider could not be reached
	case e.Code == "InvalidIdentityToken" && e.Err != nil:
		x.Message += ": " + e.Err.Error()
	case e.Status != http.StatusForbidden && e.Status != http.StatusUnauthorized:
		return
	}
	text, err := json.Marshal(x)
	if err != nil {
		return // encoding fails only for a time after the year 9999
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all, d.bytes = append(d.all, denial{strings.Clone(e.RequestID), text}), d.bytes+len(text)
	for len(d.all) > maxDenials || d.bytes > maxDenialBytes {
		d.bytes -= len(d.all[0].text)
		d.all[0] = denial{}
		d.all = d.all[1:]
	}
}

func (x *explanation) add(d *iam.Denial) {
	x.Message, x.PolicyType, x.Principal, x.Action, x.Resource, x.Context =
		d.Error(), d.By, d.Principal, d.Action, d.Resource, d.Context
	if x.Decision = "implicitDeny"; d.Explicit {
		x.Decision = "explicitDeny"
	}
	not := map[bool]string{true: "Not"}
	for _, m := range d.Statements {
		s := statement{
			PolicyType: m.Type, Policy: m.Policy, Sid: m.Sid, Line: m.Start.Line, Effect: "Allow", Failed: m.Failed,
		}
		s.Elements = map[string][]string{not[m.NotAction] + "Action": m.Actions,
			not[m.NotResource] + "Resource": m.Resources}
		for _, c := range m.Conditions {
			s.Elements[c.Operator.String()+" "+c.Name] = c.Values
		}
		if m.Effect == policy.Deny {
			s.Effect = "Deny"
		}
		if m.Failed == "" {
			x.Matched = append(x.Matched, s)
		} else {
			x.Unmatched = append(x.Unmatched, s)
		}
	}
}

// Why returns the explanation for a request as JSON. The id "last" means the latest.
func (d *Denials) Why(requestID string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, one := range slices.Backward(d.all) {
		if one.requestID == requestID || requestID == "last" {
			return one.text, nil
		}
	}
	return nil, errs.New(errs.NotFound, "",
		"The request %q is not among the last %d that this server has denied since its start.", requestID, len(d.all))
}
