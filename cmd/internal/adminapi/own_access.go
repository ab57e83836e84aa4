package adminapi

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// These actions need no Allow. They reveal only what the caller's own read-only calls would, and which actions the
// caller's policies rule out.
const (
	getOwnAccess   = "GetOwnAccess"
	listOwnBuckets = "ListOwnBuckets"
)

const (
	maxChecks      = 200
	bucketsPerPage = 25
)

// readingCheck matches an action that only reads, and optionally a resource.
var readingCheck = regexp.MustCompile(`^([a-z0-9-]{1,32}:(?:Describe|Get|List|Lookup)\w{1,64})(?: (arn:\S{1,200}))?$`)

var actionName = regexp.MustCompile(`^[a-z0-9-]{1,32}:\w{1,72}$`)

// caller returns the principal of a call. On the socket, that is the root.
func (h *handler) caller(r *http.Request) iam.Principal {
	if who := callOf(r).who; who != nil {
		return *who
	}
	_, root := h.IAM.Root()
	return root.Principal
}

// ownAccess reports which of the read-only actions in the "checks" parameter the caller may perform, and which in the
// "actions" parameter are denied on every resource.
func (h *handler) ownAccess(r *http.Request) (any, error) {
	checks := strings.FieldsFunc(r.URL.Query().Get("checks"), func(c rune) bool { return c == ',' })
	if len(checks) > maxChecks {
		return nil, errs.New(errs.Invalid, "", "a request may have at most %d checks", maxChecks)
	}
	who, routes, allowed := h.caller(r), Routes(), []string{}
	for _, check := range checks {
		m := readingCheck.FindStringSubmatch(check)
		if m == nil {
			return nil, errs.New(errs.Invalid, "", "%q is not a read-only action", errs.Clip(check))
		}
		// m[1] is the action and m[2] the resource. An admin API action also needs a route open to this account.
		if name, own := strings.CutPrefix(m[1], SigningName+":"); own && !slices.ContainsFunc(routes,
			func(rt Route) bool { return rt.Action == name && h.reaches(&rt, who.AccountID) }) {
			continue
		}
		err := h.IAM.Authorize(r.Context(), iam.Request{Principal: who, Action: m[1], Resource: cmp.Or(m[2], "*")})
		if err == nil {
			allowed = append(allowed, check)
		} else if errs.KindOf(err) != errs.Denied {
			return nil, err
		}
	}
	denied, err := h.deniedActions(r)
	if err != nil {
		return nil, err
	}
	return map[string][]string{"allowed": allowed, "denied": denied}, nil
}

// deniedActions returns the requested actions that the caller's own policies allow on no resource. It takes no
// resources, so that a stolen key cannot use it to find out which resources it could change.
func (h *handler) deniedActions(r *http.Request) ([]string, error) {
	actions := strings.FieldsFunc(r.URL.Query().Get("actions"), func(c rune) bool { return c == ',' })
	if len(actions) > maxChecks {
		return nil, errs.New(errs.Invalid, "", "a request may have at most %d actions", maxChecks)
	}
	denied := []string{}
	for _, action := range actions {
		if !actionName.MatchString(action) {
			return nil, errs.New(errs.Invalid, "", "%q is not an action such as s3:PutObject", errs.Clip(action))
		}
		err := h.IAM.Authorize(r.Context(), iam.Request{Principal: h.caller(r), Action: action, Resource: "*"})
		if err != nil && errs.KindOf(err) != errs.Denied {
			return nil, err
		}
		if denial := iam.DenialOf(err); denial != nil && holdsForAllResources(denial) {
			denied = append(denied, action)
		}
	}
	return denied, nil
}

// holdsForAllResources reports whether a denial is independent of the resource and the condition keys: a statement
// denies the action unconditionally, or a type of policy that must allow it has no Allow for it at all.
func holdsForAllResources(d *iam.Denial) bool {
	if d.Explicit {
		return slices.ContainsFunc(d.Statements, func(m policy.Match) bool {
			allResources := !m.NotResource && slices.Contains(m.Resources, "*")
			return m.Effect == policy.Deny && allResources && len(m.Conditions) == 0
		})
	}
	if d.By == policy.VPCEndpoint { // a denial does not list the statements of an endpoint policy
		return false
	}
	return !slices.ContainsFunc(d.Statements, func(m policy.Match) bool {
		return m.Effect == policy.Allow && m.Type == d.By
	})
}

// reaches reports whether the endpoint serves a route to an account, on a suitable connection.
func (h *handler) reaches(rt *Route, account string) bool {
	return rt.Reach == AnyAccount || rt.Reach == Operator && account == h.operatorAccount() && !h.SocketOnly
}

// ownBucket describes a bucket. Fields that the caller has no permission to see are omitted.
type ownBucket struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created,omitzero"`
	Objects *int64    `json:"objects,omitempty"`
	Bytes   *int64    `json:"bytes,omitempty"`
}

type ownBuckets struct {
	Buckets []ownBucket `json:"buckets"`
	Next    string      `json:"next,omitempty"`
}

func (h *handler) ownBuckets(r *http.Request) (any, error) {
	query, page := r.URL.Query(), ownBuckets{Buckets: []ownBucket{}}
	visible, err := h.Objects.Quotas.VisibleBuckets(r.Context(), h.caller(r), query.Get("prefix"), query.Get("after"),
		bucketsPerPage+1)
	if len(visible) > bucketsPerPage {
		visible, page.Next = visible[:bucketsPerPage], visible[bucketsPerPage-1].Name
	}
	for _, v := range visible {
		b := ownBucket{Name: v.Name, Created: v.Created}
		if v.Usage != nil {
			b.Objects, b.Bytes = &v.Usage.Objects, &v.Usage.Bytes
		}
		page.Buckets = append(page.Buckets, b)
	}
	return page, err
}
