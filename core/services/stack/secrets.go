package stack

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// newRequest returns the request for a step on a physical resource. The request shares no map with the resource.
func newRequest(who iam.Principal, st *Stack, r *Resource, p *Physical) *Request {
	who.Budget = new(iam.Budget)
	q := &Request{
		State: State{ID: p.ID, Attributes: template.Object{}, Memo: map[string]string{}},
		Who:   who, Stack: st, LogicalID: r.LogicalID, Type: r.Type, Token: p.Token, StepID: r.StepID, Spec: p.Spec,
		RollingBack: strings.Contains(st.Status, "ROLLBACK"),
	}
	q.Confidential = slices.Clone(p.Confidential)
	q.Claims = slices.Clone(p.Claims)
	maps.Copy(q.Attributes, p.Attributes)
	maps.Copy(q.Memo, p.Memo)
	q.addMasked(q.Properties, q.Shown())
	if p.Previous != nil {
		q.Previous = new(*p.Previous)
		q.addMasked(q.Previous.Properties, q.Previous.Shown())
	}
	return q
}

// addMasked registers as secrets the scalars that differ between a value and its masked form.
func (r *Request) addMasked(v, masked any) {
	switch v := v.(type) {
	case template.Object:
		for name, member := range v {
			r.addMasked(member, template.Member(masked, name))
		}
	case []any:
		others := template.List(masked)
		for i, item := range v {
			// If the lengths differ, as when the list is masked as a whole, all items count as secrets.
			if len(others) == len(v) {
				masked = others[i]
			}
			r.addMasked(item, masked)
		}
	default:
		if !template.Equal(v, masked) {
			r.AddSecret(template.Text(v))
		}
	}
}

// AddSecret makes [Request.Redact] hide a text, also within JSON.
func (r *Request) AddSecret(text string) {
	quoted := template.Text([]any{text})
	// Strip the surrounding [" and "] to get the JSON-escaped form.
	for _, form := range []string{text, quoted[2 : len(quoted)-2]} {
		if form != "" && len(r.secrets) <= maxSecrets && !slices.Contains(r.secrets, form) {
			r.secrets = append(r.secrets, form)
		}
	}
}

const (
	// maxSecrets is how many secrets Redact looks for. With more, it hides the whole text.
	maxSecrets = 500
	// minRedactedPrefix is the shortest prefix of a secret that is also redacted, because messages may truncate values.
	minRedactedPrefix = 16
)

// Redact returns a text without the secrets of the request.
func (r *Request) Redact(text string) string {
	if len(r.secrets) > maxSecrets {
		return string(template.Hidden)
	}
	var out strings.Builder
	for i, hiddenUntil := 0, 0; i < len(text); i++ {
		hiding := i < hiddenUntil
		for _, secret := range r.secrets {
			n := 0
			for !hiding && n < len(secret) && i+n < len(text) && text[i+n] == secret[n] {
				n++
			}
			if n >= min(len(secret), minRedactedPrefix) {
				hiddenUntil = max(hiddenUntil, i+n)
			}
		}
		if i >= hiddenUntil {
			out.WriteByte(text[i])
		} else if !hiding {
			out.WriteString(string(template.Hidden))
		}
	}
	return out.String()
}

// Message returns the error message that is safe to show to a tenant.
func Message(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		return e.Msg
	}
	return "Internal failure. The server's log has the cause."
}
