package observe

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Limits of what Denials keeps.
const (
	maxDenials     = 4096
	maxDenialBytes = 8 << 20
)

// Denials remembers why the latest requests were denied. When it is full, it evicts the oldest denial of the account
// that uses the most space. The zero value is ready for use.
type Denials struct {
	nodes DenialNodes // nil until Connect is called

	mu        sync.Mutex
	byAccount map[string]*denialQueue // keyed by the account of the caller; "" if that is not known
	bytes     int
	serial    uint64 // serial number of the latest denial
}

type denialQueue struct {
	all   []denial // oldest first
	bytes int
}

// denial holds explanations in JSON, which shares no memory with the request.
type denial struct {
	requestID string
	serial    uint64
	whole     []byte
	own       []byte // redacted for the caller's account; nil if identical to whole
}

// size returns the bytes that a denial counts for. Its minimum makes the byte limit enforce maxDenials too.
func (d *denial) size() int { return max(len(d.whole)+len(d.own), maxDenialBytes/maxDenials) }

// Observe implements awshttp.Observer.
func (d *Denials) Observe(e *awshttp.Event) {
	if e.Status < http.StatusBadRequest {
		return
	}
	x := explanation{
		RequestID: e.RequestID, Time: e.Start.UTC(), Operation: e.Operation, Code: e.Code, Message: e.Message,
	}
	var own *explanation
	switch why := iam.DenialOf(e.Err); {
	case why != nil:
		own = x.withoutOtherAccounts(why, e.Account)
		x.add(why, why.Statements)
		x.Message, x.Context = why.Error(), why.Context
	// The client is unauthenticated, so only the operator sees why the identity provider could not be reached.
	case e.Code == "InvalidIdentityToken" && e.Err != nil:
		own = new(x)
		x.Message += ": " + e.Err.Error()
	case e.Status != http.StatusForbidden && e.Status != http.StatusUnauthorized:
		return
	}
	one := denial{requestID: strings.Clone(e.RequestID)}
	var err error
	if one.whole, err = json.Marshal(x); err == nil && own != nil {
		one.own, err = json.Marshal(own)
	}
	if err == nil { // encoding fails only for a time after the year 9999
		d.keep(e.Account, one)
	}
}

func (d *Denials) keep(account string, one denial) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.byAccount[account]
	if q == nil {
		q = new(denialQueue)
		if d.byAccount == nil {
			d.byAccount = map[string]*denialQueue{}
		}
		d.byAccount[strings.Clone(account)] = q
	}
	d.serial++
	one.serial = d.serial
	q.all, q.bytes, d.bytes = append(q.all, one), q.bytes+one.size(), d.bytes+one.size()
	for d.bytes > maxDenialBytes {
		d.dropOldestOfLargest()
	}
}

func (d *Denials) dropOldestOfLargest() {
	account, largest := "", new(denialQueue)
	for id, q := range d.byAccount {
		if q.bytes > largest.bytes {
			account, largest = id, q
		}
	}
	size := largest.all[0].size()
	largest.all[0] = denial{}
	largest.all, largest.bytes, d.bytes = largest.all[1:], largest.bytes-size, d.bytes-size
	if len(largest.all) == 0 {
		delete(d.byAccount, account)
	}
}

// lastDenial is a special request ID that selects this node's most recent denial.
const lastDenial = "last"

// denialQuery looks up a denial on this node or on a peer.
type denialQuery struct {
	Account   string `json:"account"`
	RequestID string `json:"requestId"`
}

// find returns the explanation that this node has, or nil.
func (d *Denials) find(q denialQuery) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	var found denial
	for account, queue := range d.byAccount {
		if q.Account != "" && q.Account != account {
			continue
		}
		for _, one := range slices.Backward(queue.all) {
			if one.serial > found.serial && (one.requestID == q.RequestID || q.RequestID == lastDenial) {
				found = one
			}
		}
	}
	if q.Account != "" && found.own != nil {
		return found.own
	}
	return found.whole
}

// DenialNodes gives access to the denials of the other nodes of a cluster.
type DenialNodes interface {
	ServeDenials(serve func(ctx context.Context, request []byte) ([]byte, error))
	QueryDenials(ctx context.Context, request []byte, accept func(response []byte) error) (missing int)
}

// Connect enables denial lookups between this node and its peers. Call it before Why.
func (d *Denials) Connect(nodes DenialNodes) {
	d.nodes = nodes
	nodes.ServeDenials(func(_ context.Context, request []byte) ([]byte, error) {
		var q denialQuery
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, fmt.Errorf("query for a denial: %w", err)
		}
		return d.find(q), nil
	})
}

// Why returns the explanation for a request as JSON. It finds only the requests of an account, and omits the policies
// of other accounts. An empty account means the operator on the socket, who sees everything.
func (d *Denials) Why(ctx context.Context, account, requestID string) ([]byte, error) {
	q := denialQuery{account, errs.Clip(requestID)}
	text, missing := d.find(q), 0
	if text == nil && d.nodes != nil && requestID != lastDenial {
		request, _ := json.Marshal(q) // encoding strings cannot fail
		missing = d.nodes.QueryDenials(ctx, request, func(response []byte) error {
			if len(response) > 0 {
				text = slices.Clone(response)
			}
			return nil
		})
	}
	if text != nil {
		return text, nil
	}
	hint := ""
	if missing > 0 {
		hint = " A node that does not respond may have it."
	}
	return nil, errs.New(errs.NotFound, "",
		"The request %q is not among the recent denials that this server has recorded since it started.%s",
		q.RequestID, hint)
}
