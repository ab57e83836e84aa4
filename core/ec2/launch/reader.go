package launch

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// reader reads typed values from Parameters. It keeps the first error and continues, because an invalid launch is
// authorized too, as far as it can be read.
type reader struct {
	path     string // the dotted name; empty for the root
	value    string
	hasValue bool
	wasRead  bool
	members  map[string]*reader
	err      *error // shared by all readers of one tree
}

func newReader(p Parameters) *reader {
	root := &reader{err: new(error)}
	for name, value := range p {
		r := root
		for part := range strings.SplitSeq(name, ".") {
			if r.members == nil {
				r.members = map[string]*reader{}
			}
			r.members[part] = r.member(part)
			r = r.members[part]
		}
		r.value, r.hasValue = value, true
	}
	return root
}

// maxRefusal is the message length beyond which no more unsupported parameters are appended.
const maxRefusal = 2000

// fail records err unless it is nil or an error is recorded already. Errors about unsupported parameters are joined,
// and take precedence over all others.
func (r *reader) fail(err error) {
	next, have := unsupportedText(err), unsupportedText(*r.err)
	switch {
	case *r.err == nil, next != "" && have == "":
		*r.err = err
	// next is empty for other kinds of error, which are therefore dropped here.
	case !strings.Contains(have, next) && len(have) < maxRefusal:
		*r.err = unsupported("%s %s", have, next)
	}
}

func unsupportedText(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.NotImplemented {
		return e.Msg
	}
	return ""
}

// member returns the reader of a field, which is empty if the field is missing.
func (r *reader) member(name string) *reader {
	if m := r.members[name]; m != nil {
		return m
	}
	return &reader{path: strings.TrimPrefix(r.path+"."+name, "."), err: r.err}
}

// has reports whether any of the fields is given, and marks them as read.
func (r *reader) has(names ...string) (given bool) {
	for _, name := range names {
		m := r.member(name)
		m.wasRead, given = true, given || m.value != "" || m.members != nil
	}
	return given
}

func (r *reader) text(name string) string {
	m := r.member(name)
	m.wasRead = m.hasValue
	return m.value
}

func (r *reader) optionalInt(name string) *int {
	text := r.text(name)
	if text == "" {
		return nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		r.fail(r.member(name).invalid("Expected an integer."))
		return nil
	}
	return new(int(n))
}

func (r *reader) optionalBool(name string) *bool {
	switch strings.ToLower(r.text(name)) {
	case "":
	case "true":
		return new(true)
	case "false":
		return new(false)
	default:
		r.fail(r.member(name).invalid("Expected true or false."))
	}
	return nil
}

func (r *reader) int(name string) int   { return *cmp.Or(r.optionalInt(name), new(0)) }
func (r *reader) bool(name string) bool { return *cmp.Or(r.optionalBool(name), new(false)) }

func (r *reader) invalid(why string) error {
	name := strings.ToLower(r.path[:1]) + r.path[1:]
	return invalidValue("Value (%s) for parameter %s is invalid. %s", errs.Clip(r.value), name, why)
}

// address reads an IPv4 address, or returns the zero address if the field is missing. Errors refer to the field as
// shownName.
func (r *reader) address(name, shownName string) netip.Addr {
	text := r.text(name)
	a, err := netip.ParseAddr(text)
	if text != "" && (err != nil || !a.Is4()) {
		r.fail(invalidValue("Value (%s) for parameter %s is invalid. Invalid IPv4 address.", errs.Clip(text),
			shownName))
	}
	return a
}

// list returns the items of a list, sorted by number.
func (r *reader) list(name string) (items []*reader) {
	members := r.member(name).members
	numbers := map[string]int{}
	for key := range members {
		if n, err := strconv.Atoi(key); err == nil { // other fields stay unread
			numbers[key] = n
		}
	}
	byNumber := func(a, b string) int { return cmp.Or(cmp.Compare(numbers[a], numbers[b]), cmp.Compare(a, b)) }
	for _, key := range slices.SortedFunc(maps.Keys(numbers), byNumber) {
		items = append(items, members[key])
	}
	return items
}

func (r *reader) texts(name string) (values []string) {
	for _, item := range r.list(name) {
		if item.hasValue {
			item.wasRead, values = true, append(values, item.value)
		}
	}
	return values
}

// allow accepts an otherwise unsupported field if its value equals harmless, by marking it as read.
func (r *reader) allow(name, harmless string) {
	if m := r.member(name); strings.EqualFold(m.value, harmless) {
		m.wasRead = true
	}
}

// refuseUnread records an error for each value that nothing has read.
func (r *reader) refuseUnread() {
	if r.wasRead {
		return
	}
	if r.value != "" {
		r.fail(unsupported("The value %s of the parameter %s is not supported.", errs.Clip(r.value), errs.Clip(r.path)))
	}
	for _, name := range slices.Sorted(maps.Keys(r.members)) {
		r.members[name].refuseUnread()
	}
}

func invalidValue(format string, args ...any) error {
	return errs.New(errs.Invalid, "", format, args...)
}

func invalidCombination(format string, args ...any) error {
	return errs.New(errs.Invalid, "InvalidParameterCombination", format, args...)
}

func missing(parameter string) error {
	return errs.New(errs.Invalid, "MissingParameter", "The request must contain the parameter %s", parameter)
}

func unsupported(format string, args ...any) error {
	return errs.New(errs.NotImplemented, "", format, args...)
}
