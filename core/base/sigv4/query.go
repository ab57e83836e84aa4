package sigv4

import "strings"

// Param is one parameter of a query, decoded exactly once.
type Param struct {
	Name, Value string
	Bare        bool // sent without an equals sign, as sub-resources often are
}

// ParseQuery splits and decodes a raw query into dst's memory, keeping the order and the repetitions of the parameters.
// A plus becomes a space, and a malformed escape stays as it was sent. If the number of parameters exceeds the argument
// most, ParseQuery stops and returns false.
//
// ParseQuery is the only parser of queries. Signatures are computed over its result, and the code that performs the
// request takes names and values from the same result.
func ParseQuery(dst []Param, raw string, most int) ([]Param, bool) {
	dst = dst[:0]
	if raw != "" && cap(dst) == 0 {
		dst = make([]Param, 0, min(strings.Count(raw, "&")+1, most))
	}
	for raw != "" {
		var item string
		item, raw, _ = strings.Cut(raw, "&")
		if item == "" {
			continue
		}
		if len(dst) == most {
			return dst, false
		}
		name, value, found := strings.Cut(item, "=")
		dst = append(dst, Param{Name: Unescape(name, true), Value: Unescape(value, true), Bare: !found})
	}
	return dst, true
}

// FirstParam returns the value of the first parameter with a name that ParseQuery finds in a raw query, or "".
func FirstParam(raw, name string) string {
	for item := range strings.SplitSeq(raw, "&") {
		if rawName, value, _ := strings.Cut(item, "="); Unescape(rawName, true) == name {
			return Unescape(value, true)
		}
	}
	return ""
}

// Unescape undoes percent-encoding exactly once. A percent sign that starts no escape is kept; a plus becomes a space
// only where plus is set (queries, not paths).
func Unescape(s string, plus bool) string {
	i := 0
	for i < len(s) && s[i] != '%' && (!plus || s[i] != '+') {
		i++
	}
	if i == len(s) {
		return s
	}
	b := make([]byte, 0, len(s))
	b = append(b, s[:i]...)
	for ; i < len(s); i++ {
		if c, ok := escapeAt(s, i); ok {
			b = append(b, c)
			i += 2
		} else if s[i] == '+' && plus {
			b = append(b, ' ')
		} else {
			b = append(b, s[i])
		}
	}
	return string(b)
}

// param returns the value of the first parameter of that name.
func (r *Request) param(name string) (string, bool) {
	for i := range r.Query {
		if r.Query[i].Name == name {
			return r.Query[i].Value, true
		}
	}
	return "", false
}

func (r *Request) hasParam(name string) bool {
	_, ok := r.param(name)
	return ok
}
