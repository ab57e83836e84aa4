package provider

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// attachment declares a type that is not a resource of its own, but sets values on other resources, such as a policy on
// several roles. Each location that it writes is called a place. The previous value of each place is committed first,
// so that a rollback can put it back.
type attachment struct {
	// places returns the values to set, keyed by place. A place is encoded as a JSON object.
	places func(*job) object
	get    func(j *job, place object) any
	put    func(j *job, place object, value any) // a nil value clears the place
}

// maxPreviousBytes limits the previous values that an attachment keeps for a rollback.
const maxPreviousBytes = 256 << 10

func (a attachment) resource(service, properties string) *resource {
	return &resource{
		service: service, id: "{token}", handled: properties, apply: a.apply,
		deleting: func(j *job) { a.release(j, nil) },
		// An update may change the Ref (the attribute named "") and the Id.
		adjust: func(t *stack.Type) { t.Volatile = []string{"", "Id"} },
	}
}

// apply saves each new place's previous value in j.Memo, the resource's persistent state, and waits for that to commit.
// It then releases obsolete places and writes the desired values.
func (a attachment) apply(j *job) {
	wanted, noted, size := a.places(j), false, len(text(j.Memo))
	for _, place := range template.Names(wanted) {
		if _, known := j.Memo[place]; known {
			continue
		}
		var former string
		j.try("NotFound", func() { former = text(a.get(j, copyOf(document(place)))) })
		if size += len(place) + len(former); size > maxPreviousBytes {
			j.fail("The resource would replace more than %d bytes.", maxPreviousBytes)
		}
		if j.err == nil {
			j.Memo[place], noted = former, true
		}
	}
	if noted {
		// wait sets j.err, so the API calls below are skipped until the step runs again.
		j.wait("the commit")
	}
	a.release(j, wanted)
	for _, place := range template.Names(wanted) {
		a.put(j, copyOf(document(place)), wanted[place])
	}
	// The id depends on the places, so cleanup can tell that another logical resource has taken them over.
	if j.err == nil {
		j.ID = j.Stack.Name + "-" + hash(template.Names(wanted))
	}
}

// release clears all places except those in keep. When the creation is being undone, it restores their previous values
// instead.
func (a attachment) release(j *job, keep object) {
	for _, name := range template.Names(j.Memo) {
		// Only the Memo keys that are JSON objects are places.
		if !strings.HasPrefix(name, "{") || keep[name] != nil {
			continue
		}
		place, former := copyOf(document(name)), ""
		if j.undoing() {
			former = j.Memo[name]
		}
		j.try("NotFound", func() {
			if text(a.get(j, place)) != former { // a put that was denied needs no undoing
				a.put(j, place, firstNonEmpty(former))
			}
		})
		if j.err == nil {
			delete(j.Memo, name)
		}
	}
}

// byCalls builds an attachment from three calls in the notation of doc.go: read, add and remove. There is one place for
// each element of the list expression items. The calls see the element as {item.Name}, and the values of the
// expressions parent and value as {item.Parent} and {item.Value}.
func byCalls(items, parent, value, read, add, remove string) attachment {
	return attachment{
		places: func(j *job) object {
			all := object{}
			for _, item := range list(j.value(items)) {
				all[text(compact(object{"Name": item, "Parent": j.value(parent)}))] = j.value(value)
			}
			return all
		},
		get: func(j *job, place object) any { return first(j.with(place, read)) },
		put: func(j *job, place object, value any) {
			place["Value"] = value
			if value == nil {
				j.with(place, remove)
			} else {
				j.with(place, add)
			}
		},
	}
}
