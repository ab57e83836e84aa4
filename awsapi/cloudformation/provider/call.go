package provider

import (
	"cmp"
	"context"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// calls is a list of API calls in the notation described in doc.go.
type calls []string

// call is one parsed element of calls.
type call struct {
	service, action string
	members         [][2]string       // request field names and their unexpanded values
	options         map[string]string // the lowercase keywords, such as if and each
	result          string
}

func parseCall(service, line string) call {
	line, result, _ := strings.Cut(line, " > ")
	action, rest, _ := strings.Cut(line, " ")
	if other, name, ok := strings.Cut(action, ":"); ok {
		service, action = other, name
	}
	c := call{service: service, action: action, options: map[string]string{}, result: result}
	for word := range strings.FieldsSeq(rest) {
		name, value, explicit := strings.Cut(word, "=")
		if unicode.IsLower(rune(word[0])) {
			c.options[name] = value
			continue
		}
		// Expand the shorthand A.B|default to A.B={B|default}.
		if !explicit && unicode.IsUpper(rune(word[0])) {
			name, _, _ = strings.Cut(word, "|")
			value = "{" + word[strings.LastIndexByte(name, '.')+1:] + "}"
		}
		c.members = append(c.members, [2]string{name, value})
	}
	return c
}

// job is one invocation of a resource's lifecycle step, such as Create or Apply. Its error is sticky: once err is set,
// API calls are skipped and return nil. Resource code therefore needs to check err only before it modifies the
// stack.Request.
type job struct {
	*stack.Request
	ctx      context.Context
	provider *Provider
	kind     *resource
	err      error

	// The new and previous properties, after resource.derive; without Previous, old derives from an empty spec.
	given, old object
	described  object // cached result of describe; cleared by any mutating call
	response   any    // for a typed resource, the response from which described was built
	result     any
	items      any // {item} or {items}
}

// newJob returns a job without a resource type. Its calls must name their service, as in "ec2:DescribeVpcs".
func (p *Provider) newJob(ctx context.Context, r *stack.Request) *job {
	return &job{Request: r, ctx: ctx, provider: p, kind: &resource{}}
}

func (j *job) fail(format string, args ...any) {
	j.err = cmp.Or(j.err, template.Invalid(format, args...))
}

const (
	// readyTime is how long a resource may take to become ready, or to be deleted.
	readyTime = time.Hour
	// inUseTime is how long a deletion waits for the users of a resource to release it.
	inUseTime = 5 * time.Minute
	// retryTime is how long a call waits for a resource when the template is missing a dependency on it.
	retryTime = 10 * time.Second
)

// wait marks the step as pending, so that it runs again later. After readyTime it fails the step instead.
func (j *job) wait(what string) {
	if j.Elapsed > readyTime {
		j.fail("The resource did not stabilize: timed out waiting for %s.", what)
	}
	j.err = cmp.Or(j.err, stack.ErrPending)
}

// try calls f. If f fails with an error code that contains one of the words in codes, try clears the error and returns
// true. The word NotFound matches every not-found error.
func (j *job) try(codes string, f func()) bool {
	if j.err != nil {
		return false
	}
	f()
	failed := j.err != nil && (containsAny(string(errs.ReasonOf(j.err)), codes) ||
		errs.KindOf(j.err) == errs.NotFound && among("NotFound", codes))
	if failed {
		j.err = nil
	}
	return failed
}

// retry calls f. If f fails with one of the given codes, the step is retried later, unless it has already run for
// longer than within.
func (j *job) retry(codes string, within time.Duration, f func()) {
	if j.Elapsed > within {
		codes = ""
	}
	if j.try(codes, f) {
		j.err = stack.ErrPending
	}
}

var (
	expression = regexp.MustCompile(`\{[^{}]+\}`)
	pathPart   = regexp.MustCompile(`(\{[^}]*\}|[^.])+`)
)

// expand evaluates the {…} expressions in s. If s is a single expression, the result keeps its type; otherwise it is a
// string. Paths that do not start with a variable are resolved in scope.
func (j *job) expand(s string, scope object) any {
	evaluate := func(e string) any {
		path, fallback, hasDefault := strings.Cut(e[1:len(e)-1], "|")
		parts := strings.Split(path, ".")
		switch v := walk(j.variable(parts[0], scope), parts[1:]); {
		case v != nil || !hasDefault:
			return v
		case fallback == "[]":
			return []any{}
		}
		return fallback
	}
	if s != "" && expression.FindString(s) == s {
		return evaluate(s)
	}
	return expression.ReplaceAllStringFunc(s, func(e string) string { return text(first(evaluate(e))) })
}

func (j *job) value(s string) any { return j.expand(s, j.given) }

func (j *job) variable(name string, scope object) any {
	switch name {
	case "id":
		return cmp.Or(j.ID, j.Memo[memoID])
	case "1", "2", "3", "4":
		// Split into as many parts as the type's ID pattern has, so that the last may contain "|". Missing parts are
		// nil.
		parts := strings.SplitN(cmp.Or(j.ID, j.Memo[memoID]), "|", max(2, strings.Count(j.kind.id, "|{")+1))
		return firstNonEmpty(append(parts, "", "", "")[name[0]-'1'])
	case "basename":
		return after(after(j.ID, ":"), "/")
	case "now":
		return j.describeExisting()
	case "given":
		return j.given
	case "changed":
		changed := object{}
		for name, v := range j.given {
			if j.changed(name) {
				changed[name] = v
			}
		}
		return changed
	case "result":
		return j.result
	case "item", "items":
		return j.items
	case "former":
		if j.undoing() {
			return firstNonEmpty(j.Memo[memoPrevious])
		}
	case "token":
		return j.Token
	case "step":
		return j.StepID
	case "account":
		return j.Who.AccountID
	case "region":
		return j.provider.env.Region
	}
	return scope[name]
}

// changed reports whether the step changes one of the given properties.
func (j *job) changed(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return !template.Equal(j.old[name], j.given[name]) })
}

// do makes calls, and returns the result of the last.
func (j *job) do(lines ...string) any {
	for _, line := range lines {
		j.result = j.perform(parseCall(j.kind.service, line))
	}
	return j.result
}

// with performs a call with a value bound to {item}. Values must never be interpolated into the call's text.
func (j *job) with(item any, line string) any {
	j.items = item
	return j.do(line)
}

// perform executes a parsed call with its conditions, loops and error options, and returns the selected part of the
// last response.
func (j *job) perform(c call) (result any) {
	o := c.options
	if j.err != nil || o["if"] != "" && !isSet(j.value(o["if"])) || isSet(j.value(o["unless"])) {
		return nil
	}
	if o["removed"] != "" {
		o["ignore"] += ",NotFound"
	}
	// The loop assigns j.items, which binds {item} for j.members.
	for _, j.items = range j.itemsOf(c) {
		in := j.members(c)
		j.retry(o["retry"], retryTime, func() {
			j.try(o["ignore"], func() { result = j.send(c.service, c.action, in) })
		})
	}
	path := pathPart.FindAllString(c.result, -1)
	for i, part := range path {
		path[i] = text(j.value(part))
	}
	return walk(result, path)
}

// itemsOf returns a value of {item} for each request that a call makes.
func (j *job) itemsOf(c call) (items []any) {
	switch o := c.options; {
	case o["each"] != "":
		items = list(j.value(o["each"]))
	case o["added"] != "":
		items = without(j.given[o["added"]], j.old[o["added"]], "")
	case o["removed"] != "":
		items = without(j.old[o["removed"]], j.given[o["removed"]], o["key"])
	default:
		return []any{j.items}
	}
	if c.options["have"] != "" && len(items) > 0 {
		have := list(j.value(c.options["have"]))
		items = slices.DeleteFunc(items, func(item any) bool {
			has := slices.ContainsFunc(have, func(other any) bool { return stack.Covers(item, other) })
			// Skip additions that already exist and removals that are already gone.
			return has == (c.options["added"] != "")
		})
	}
	// A call that uses {items} sends the whole list in one request.
	if len(items) > 0 && slices.ContainsFunc(c.members, func(m [2]string) bool { return containsAny(m[1], "{items") }) {
		return []any{items}
	}
	return items
}

// members returns the request parameters of a call.
func (j *job) members(c call) object {
	m, in := j.provider.models()[c.service], object{}
	for _, member := range c.members {
		switch name, value := member[0], member[1]; name[0] {
		case '*':
			for property, v := range copyOf(j.value("{" + cmp.Or(value, "given") + "}")) {
				if f, _ := m.field(m.request(c.action), property); f.Type != nil {
					in[f.Name] = v
				}
			}
		case '-':
			delete(in, name[1:])
		default:
			set(in, name, j.value(value))
		}
	}
	return in
}

func onlyReads(action string) bool {
	return strings.HasPrefix(action, "Describe") || strings.HasPrefix(action, "Get") ||
		strings.HasPrefix(action, "List")
}

// send invokes an action and merges all pages of the response. If the request sets a page size, it returns only the
// first page.
func (j *job) send(service, action string, in object) any {
	if !onlyReads(action) {
		j.described = nil
	}
	m, all := j.provider.models()[service], object{}
	for j.err == nil {
		var input, output any
		if input, j.err = m.input(action, in); j.err == nil {
			output, j.err = j.provider.Invoke(j.ctx, j.Request, m.route, action, input)
		}
		page := copyOf(valueOf(reflect.ValueOf(output)))
		for name, v := range page {
			if earlier, ok := all[name].([]any); ok {
				v = append(earlier, list(v)...)
			}
			all[name] = v
		}
		// Some EC2 actions report failures inside a successful response.
		failed := firstNonEmpty(page["Unsuccessful"], page["UnsuccessfulFleetDeletions"],
			page["UnsuccessfulFleetRequests"])
		if e := get(failed, "0.Error"); e != nil {
			j.fail("%s (%s: %s)", get(e, "Message"), action, get(e, "Code"))
		}
		switch paged := firstNonEmpty(in["MaxItems"], in["MaxRecords"], in["Limit"]) == nil; {
		case paged && !isEmpty(page["NextToken"]):
			in["NextToken"] = page["NextToken"]
		case paged && (!isEmpty(page["NextMarker"]) || isSet(page["IsTruncated"])):
			in["Marker"] = firstNonEmpty(page["NextMarker"], page["Marker"])
		case j.err == nil:
			return all
		}
	}
	return nil
}
