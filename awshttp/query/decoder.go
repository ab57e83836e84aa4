package query

import (
	"cmp"
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
)

// Decoder reads typed values from a form. It keeps the first error and continues, so that the code that uses it needs
// no error checks.
type Decoder struct {
	HideValues bool // messages about constraints do not show the value, as at IAM

	form    *Form
	err     *queryerr.Error
	long    *queryerr.Error // error for a list that is too long to read
	broken  []string        // violations that Check has found
	refused []string        // a sentence for each parameter that is not supported
	input   Input
}

// NewDecoder returns a decoder for f.
func NewDecoder(f *Form) *Decoder { return &Decoder{form: f} }

// Root returns the root of the parameter names.
func (d *Decoder) Root() *Node { return &d.form.root }

// Input returns the values that have been read. After an error it includes invalid values, as they were sent.
func (d *Decoder) Input() Input { return d.input }

// Err returns an error if there is a parameter that was not read, because the action does not have it. Otherwise it
// names all unsupported parameters and broken constraints, or the first invalid value.
func (d *Decoder) Err() error {
	if d.long != nil {
		return d.long
	}
	if names := d.Unread(); names != nil {
		return queryerr.New(queryerr.UnknownParameter, "The parameter %s is not recognized", names[0])
	}
	if n := len(d.broken); n > 0 {
		// The slice expression yields the plural "s" if n > 1.
		return queryerr.New(queryerr.ValidationError, "%d validation error%s detected: %s", n, "s"[:min(n-1, 1)],
			strings.Join(slices.Concat(d.broken[:min(n, MaxNamed)], d.refused), "; "))
	}
	if text := strings.Join(d.refused, " "); text != "" && d.err != nil {
		return queryerr.Unsupported("%s %s", text, d.err.Message)
	} else if text != "" {
		return queryerr.Unsupported("%s", text)
	}
	if d.err != nil {
		return d.err
	}
	return nil
}

// MaxNamed limits the violations of one kind that an error lists.
const MaxNamed = 20

// Unread returns the names of up to MaxNamed parameters that were not read.
func (d *Decoder) Unread() []string { return d.form.root.appendUnread(nil) }

func (d *Decoder) fail(e *queryerr.Error) {
	if d.err == nil {
		d.err = e
	}
}

// take returns the value of the parameter name below n, and marks it as read.
func (d *Decoder) take(n *Node, name string) (*Node, bool) {
	kid := n.children[name]
	if kid == nil || !kid.set {
		return nil, false
	}
	d.read(kid)
	return kid, true
}

// read marks a parameter as read, and adds it to the input.
func (d *Decoder) read(n *Node) {
	n.read = true
	d.input.params = append(d.input.params, param{n.inputName, n.value})
}

// setSpelling replaces the most recently read value in the Input with its canonical form.
func (d *Decoder) setSpelling(value string) { d.input.params[len(d.input.params)-1].value = value }

// String reads a string.
func (d *Decoder) String(n *Node, name string) *string {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	return d.text(kid)
}

func (d *Decoder) text(kid *Node) *string {
	if d.form.dialect == EC2 { // in the other dialect, Check knows the limit of every string
		d.limit(kid, MaxText)
	}
	return d.validText(kid)
}

func (d *Decoder) limit(kid *Node, most int) {
	if len(kid.value) > most && utf8.RuneCountInString(kid.value) > most {
		d.fail(queryerr.New(queryerr.InvalidParameterValue,
			"The value of parameter %s is too long. It may have at most %d characters.", kid.path(), most))
	}
}

func (d *Decoder) validText(kid *Node) *string {
	if !utf8.ValidString(kid.value) {
		d.fail(queryerr.New(queryerr.InvalidParameterValue, "The value of parameter %s is not valid UTF-8.",
			kid.path()))
	}
	return &kid.value
}

// Enum reads a string for which valid returns true.
func (d *Decoder) Enum(n *Node, name string, valid func(string) bool) *string {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	return d.enum(kid, valid)
}

func (d *Decoder) enum(kid *Node, valid func(string) bool) *string {
	if !valid(kid.value) {
		d.fail(queryerr.Value(kid.path(), kid.value))
	}
	return &kid.value
}

// Sized reads a string that has least to most characters.
func (d *Decoder) Sized(n *Node, name string, least, most int) *string {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	s := d.validText(kid)
	if l := utf8.RuneCountInString(*s); l < least || l > most {
		d.fail(queryerr.New(queryerr.InvalidParameterValue,
			"Value (%s) for parameter %s is invalid. It must have between %d and %d characters.",
			errs.Clip(*s), queryerr.Name(kid.path()), least, most))
	}
	return s
}

// Bool reads a boolean.
func (d *Decoder) Bool(n *Node, name string) *bool {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	switch {
	case strings.EqualFold(kid.value, "true"):
		d.setSpelling("true")
		return new(true)
	case strings.EqualFold(kid.value, "false"):
		d.setSpelling("false")
		return new(false)
	}
	d.fail(queryerr.New(queryerr.InvalidParameterValue,
		"Value (%s) for parameter %s is invalid. Expected true or false.",
		errs.Clip(kid.value), queryerr.Name(kid.path())))
	return nil
}

// Int reads a 32-bit integer.
func (d *Decoder) Int(n *Node, name string) *int {
	return d.IntIn(n, name, math.MinInt32, math.MaxInt32)
}

// IntIn reads an integer from least to most.
func (d *Decoder) IntIn(n *Node, name string, least, most int) *int {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	return d.integer(kid, least, most)
}

func (d *Decoder) integer(kid *Node, least, most int) *int {
	v, err := strconv.ParseInt(kid.value, 10, 32)
	switch {
	case err != nil:
		d.fail(queryerr.New(queryerr.InvalidParameterValue,
			"Value (%s) for parameter %s is invalid. Expected an integer.",
			errs.Clip(kid.value), queryerr.Name(kid.path())))
		return nil
	case int(v) < least:
		d.fail(queryerr.Low(kid.path(), int(v), least))
	case int(v) > most:
		d.fail(queryerr.High(kid.path(), int(v), most))
	}
	d.setSpelling(strconv.FormatInt(v, 10))
	return new(int(v))
}

// Long reads a 64-bit integer.
func (d *Decoder) Long(n *Node, name string) *int64 {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	v, err := strconv.ParseInt(kid.value, 10, 64)
	if err != nil {
		d.fail(queryerr.New(queryerr.InvalidParameterValue,
			"Value (%s) for parameter %s is invalid. Expected an integer.",
			errs.Clip(kid.value), queryerr.Name(kid.path())))
		return nil
	}
	d.setSpelling(strconv.FormatInt(v, 10))
	return &v
}

// Float reads a number.
func (d *Decoder) Float(n *Node, name string) *float64 {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	v, err := strconv.ParseFloat(kid.value, 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		d.fail(queryerr.New(queryerr.InvalidParameterValue,
			"Value (%s) for parameter %s is invalid. Expected a number.",
			errs.Clip(kid.value), queryerr.Name(kid.path())))
		return nil
	}
	d.setSpelling(strconv.FormatFloat(v, 'f', -1, 64))
	return &v
}

// timeLayouts are the ISO 8601 formats that clients send.
var timeLayouts = [...]string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04",
	"2006-01-02",
	"20060102T150405Z"}

// Time reads a timestamp.
func (d *Decoder) Time(n *Node, name string) *time.Time {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, kid.value); err == nil {
			d.setSpelling(t.UTC().Format(time.RFC3339Nano))
			return new(t.UTC())
		}
	}
	d.fail(queryerr.New(queryerr.InvalidParameterValue,
		"Value (%s) for parameter %s is invalid. Expected a timestamp in ISO 8601 format.",
		errs.Clip(kid.value), queryerr.Name(kid.path())))
	return nil
}

// Blob reads base64-encoded bytes.
func (d *Decoder) Blob(n *Node, name string) []byte {
	kid, ok := d.take(n, name)
	if !ok {
		return nil
	}
	if d.form.dialect == EC2 {
		d.limit(kid, MaxBlob)
	}
	b, err := base64.StdEncoding.DecodeString(kid.value) // line breaks are ignored
	if err != nil {
		d.fail(queryerr.New(queryerr.InvalidParameterValue, "The value of parameter %s is not valid base64.",
			kid.path()))
		return nil
	}
	d.setSpelling(base64.StdEncoding.EncodeToString(b))
	return b
}

// List returns the members of a list, sorted by number, or nil if the request has no such list. In EC2 the only member
// of a list needs no number, and gets the number 1 in the input.
func (d *Decoder) List(n *Node, name string) []*Node { return d.list(n, name, d.form.dialect == EC2) }

// FlatList is like List for a list that has EC2's form in any dialect.
func (d *Decoder) FlatList(n *Node, name string) []*Node { return d.list(n, name, true) }

func (d *Decoder) list(n *Node, name string, flat bool) []*Node {
	kid := n.children[name]
	if kid == nil {
		return nil
	}
	if kid.set && kid.value == "" {
		kid.read = true // some clients send this for an empty list
	}
	if !flat {
		kid = cmp.Or(kid.children["member"], &Node{})
	}
	if flat && kid.unnumbered() {
		kid.rename(kid.inputName + ".1")
		return []*Node{kid}
	}
	list, _ := kid.members() // a member without a number stays unread, so Err reports it
	if len(list) > MaxList && flat {
		d.long = cmp.Or(d.long, tooMany(kid.path(), len(list), MaxList))
		return nil
	}
	// Renumber the members from 1 in the recorded Input, since clients may leave gaps.
	for i, member := range list {
		if number := strconv.Itoa(i + 1); member.name != number {
			member.rename(kid.inputName + "." + number)
		}
	}
	return list
}

// Strings reads a list of strings.
func (d *Decoder) Strings(n *Node, name string) []string { return d.strings(n, name, d.text) }

// Enums reads a list of strings for which valid returns true.
func (d *Decoder) Enums(n *Node, name string, valid func(string) bool) []string {
	return d.strings(n, name, func(kid *Node) *string { return d.enum(kid, valid) })
}

func (d *Decoder) strings(n *Node, name string, read func(*Node) *string) []string {
	list := d.List(n, name)
	if len(list) == 0 {
		return nil
	}
	out := make([]string, 0, len(list))
	for _, kid := range list {
		if kid.set {
			d.read(kid)
			out = append(out, *read(kid))
		}
	}
	return out
}

// Ints reads a list of integers, each from least to most.
func (d *Decoder) Ints(n *Node, name string, least, most int) []int {
	var out []int
	for _, kid := range d.List(n, name) {
		if kid.set {
			d.read(kid)
			if v := d.integer(kid, least, most); v != nil {
				out = append(out, *v)
			}
		}
	}
	return out
}

// Longs reads a list of 64-bit integers.
func (d *Decoder) Longs(n *Node, name string) (out []int64) {
	for _, kid := range d.List(n, name) {
		if v := d.Long(kid.parent, kid.name); v != nil {
			out = append(out, *v)
		}
	}
	return out
}

// Struct returns the node of a structure, or nil if the request has none of its members.
func (d *Decoder) Struct(n *Node, name string) *Node {
	kid := n.children[name]
	if kid == nil {
		return nil
	}
	// Accept an empty value as an absent structure.
	if kid.set && kid.value == "" {
		kid.read = true
	}
	if len(kid.order) == 0 {
		return nil
	}
	return kid
}

// Required records an error if a required parameter is missing.
func (d *Decoder) Required(n *Node, name string, there bool) {
	if !there {
		path := n.path()
		if path != "" {
			path += "."
		}
		d.fail(queryerr.Missing(path + name))
	}
}

// AtMost records an error if a list has too many members.
func (d *Decoder) AtMost(n *Node, name string, have, most int) {
	if have > most {
		d.fail(tooMany(name, have, most))
	}
}

func tooMany(name string, have, most int) *queryerr.Error {
	return queryerr.New(queryerr.InvalidParameterValue, "The parameter %s has %d values; it may have at most %d.",
		name, have, most)
}

// Unsupported reads a parameter that this server does not support. The values in harmless are accepted, since they
// change nothing. Any other value is an error that names the parameter.
func (d *Decoder) Unsupported(n *Node, name string, harmless ...string) {
	kid := n.children[name]
	if kid == nil {
		return
	}
	for _, bad := range appendRefused(nil, kid, harmless) {
		if len(d.refused) == MaxNamed {
			return
		}
		d.read(bad) // the audit log must know whether a quoted value is a secret
		if len(harmless) == 0 {
			d.refused = append(d.refused, "The parameter "+kid.path()+" is not supported with any value.")
			return
		}
		d.refuseValue(bad)
	}
}

// UnsupportedValues refuses some values of a parameter, in the same error as [Decoder.Unsupported].
func (d *Decoder) UnsupportedValues(n *Node, name string, values ...string) {
	if kid := n.children[name]; kid != nil && len(d.refused) < MaxNamed && slices.Contains(values, kid.value) {
		d.refuseValue(kid)
	}
}

func (d *Decoder) refuseValue(n *Node) {
	d.refused = append(d.refused, "The value "+errs.Clip(n.value)+" of the parameter "+n.path()+" is not supported.")
}

// appendRefused marks n and all below it as read, and appends those whose values are not harmless.
func appendRefused(list []*Node, n *Node, harmless []string) []*Node {
	n.read = true
	if n.value != "" && !slices.ContainsFunc(harmless, func(v string) bool { return strings.EqualFold(v, n.value) }) {
		list = append(list, n)
	}
	for _, kid := range n.order {
		list = appendRefused(list, kid, harmless)
	}
	return list
}

// Map reads a map of strings in the dialect AWS.
func (d *Decoder) Map(n *Node, name string) map[string]string {
	kid := d.Struct(n, name)
	if kid == nil || kid.children["entry"] == nil {
		return nil
	}
	all := map[string]string{}
	for _, entry := range kid.children["entry"].order {
		all[opt.Value(d.String(entry, "key"))] = opt.Value(d.String(entry, "value"))
	}
	return all
}

// ObjectMap decodes a map of structures, whose entries have a Name and a Value.
func ObjectMap[T any, P Decodes[T]](d *Decoder, n *Node, name string) map[string]T {
	kid := d.Struct(n, name)
	if kid == nil {
		return nil
	}
	all := map[string]T{}
	for _, entry := range d.FlatList(kid, "entry") {
		all[opt.Value(d.String(entry, "Name"))] = opt.Value(Object[T, P](d, entry, "Value"))
	}
	return all
}

// Decodes is a pointer to a structure of a request.
type Decodes[T any] interface {
	*T
	Decodable
}

// Decodable is a pointer to a structure that can be decoded.
type Decodable interface{ DecodeQuery(*Decoder, *Node) }

// Object decodes a structure. It returns nil if the request has none of its parameters.
func Object[T any, P Decodes[T]](d *Decoder, n *Node, name string) *T {
	kid := d.Struct(n, name)
	if kid == nil {
		return nil
	}
	v := new(T)
	P(v).DecodeQuery(d, kid)
	return v
}

// Objects decodes a list of structures.
func Objects[T any, P Decodes[T]](d *Decoder, n *Node, name string) []T {
	kids := d.List(n, name)
	if len(kids) == 0 {
		return nil
	}
	l := make([]T, len(kids))
	for i, kid := range kids {
		P(&l[i]).DecodeQuery(d, kid)
	}
	return l
}
