// Package query parses requests of the Query protocol: a flat list of parameters whose dotted names express a structure
// (Filter.1.Value.2). They come in the URL, in a form, or in both.
//
// # Guarantees
//
//   - The order of parameters does not matter. The numbers of list members may begin anywhere and have gaps. In
//     EC2, the only member of a list needs no number.
//   - The size, number and depth of parameters are limited, and parsing takes linear time.
//   - In EC2, a parameter with an empty value counts as missing, unless an empty value has a meaning.
//   - No other parameter is ignored: [Decoder.Err] reports those that the action's decoder has not read.
//   - Authorization and the action cannot interpret a request differently. Only a [Decoder] can read the parameters of
//     a [Form]. Code that needs them by name, as authorization and the audit log do, gets the decoder's [Input].
//
// The package does not depend on actions. All errors are of type *queryerr.Error.
package query

import (
	"crypto/sha256"
	"encoding/binary"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Limits of a request.
const (
	MaxParams = 20000
	MaxDepth  = 14
	MaxName   = 256 // bytes
)

// Limits of the values for which the API model has none.
const (
	MaxText = 8 << 10  // characters of a string
	MaxBlob = 64 << 10 // characters of base64, and of the strings that hold user data or a document
	MaxList = 1000     // items per list
)

// Dialect is a variant of the protocol.
type Dialect uint8

// The dialects. Smithy calls them awsQuery and ec2Query.
const (
	AWS Dialect = iota // members of lists are named List.member.1
	EC2                // members of lists are named List.1
)

// Form holds the parameters of a request.
type Form struct {
	Action  string
	Version string
	JSON    bool // the client wants the response in JSON, as boto 2 and cfn-signal do
	dialect Dialect
	root    Node
	params  []param
}

type param struct{ name, value string }

// Parse parses the query of the URL and the body of a form. Both are still URL-encoded.
func (d Dialect) Parse(rawQuery, body string) (*Form, error) {
	f := &Form{dialect: d}
	for _, raw := range [...]string{rawQuery, body} {
		if err := f.parse(raw); err != nil {
			return nil, err
		}
	}
	if err := f.index(); err != nil {
		return nil, err
	}
	return f, nil
}

// Translate replaces each parameter by what translate returns. An empty name removes the parameter. Translate must be
// called before any parameter is decoded.
func (f *Form) Translate(translate func(name, value string) (string, string)) error {
	changed := false
	for i, p := range f.params {
		f.params[i].name, f.params[i].value = translate(p.name, p.value)
		changed = changed || f.params[i] != p
	}
	if !changed {
		return nil
	}
	f.params, f.root = slices.DeleteFunc(f.params, func(p param) bool { return p.name == "" }), Node{}
	return f.index()
}

// index builds the tree of the parameters.
func (f *Form) index() error {
	for i := range f.params {
		if f.Action == "GetConsoleOutput" && f.params[i].name == "InstanceId.1" {
			f.params[i].name = "InstanceId" // boto 2 sends the single id as a list, and EC2 accepts that
		}
		if f.dialect == EC2 && f.params[i].value == "" && !keepsEmpty(f.Action, f.params[i].name) {
			continue
		}
		if err := f.root.add(f.params[i].name, f.params[i].value); err != nil {
			return err
		}
	}
	return nil
}

// Form returns the form of a request with the given parameters.
func (d Dialect) Form(action string, p map[string]string) (*Form, error) {
	values := url.Values{"Action": {action}}
	for name, value := range p {
		values.Set(name, value)
	}
	return d.Parse("", values.Encode())
}

// keepsEmpty reports whether an empty value of a parameter has a meaning. Other parameters with an empty value count as
// missing: Packer, for example, sends SubnetId= if its template names no subnet, and EC2 then uses the default subnet.
// Empty values have a meaning for Value (of a tag, a filter or a description that is removed), for members of lists,
// and for NoDevice, for which AWS's reference requires an empty string. Terraform sends empty user data to create a
// launch template that has no settings. An empty GroupName takes an instance out of its placement group.
func keepsEmpty(action, name string) bool {
	last := name[strings.LastIndexByte(name, '.')+1:]
	return last == "Value" || last == "NoDevice" || name == "LaunchTemplateData.UserData" ||
		action == "ModifyInstancePlacement" && name == "GroupName" ||
		last != "" && last[0] >= '0' && last[0] <= '9'
}

func (f *Form) parse(raw string) error {
	for raw != "" {
		var item string
		item, raw, _ = strings.Cut(raw, "&")
		if item == "" {
			continue
		}
		rawName, rawValue, _ := strings.Cut(item, "=")
		name, ok := unescape(rawName)
		if !ok {
			return malformed("the name %q is not URL-encoded", rawName)
		}
		value, ok := unescape(rawValue)
		if !ok {
			return malformed("the value of %s is not URL-encoded", name)
		}
		switch {
		case name == "":
			return malformed("a parameter has no name")
		case name == "Action":
			if f.Action != "" && f.Action != value {
				return malformed("two actions")
			}
			f.Action = value
		case name == "Version":
			if f.Version != "" && f.Version != value {
				return malformed("two versions")
			}
			f.Version = value
		case name == "ContentType" && value == "JSON" && f.dialect == AWS:
			f.JSON = true
		// Package queryauth reads these from the raw request.
		case ofSignature(name):
		default:
			if len(f.params) == MaxParams {
				return malformed("more than %d parameters", MaxParams)
			}
			f.params = append(f.params, param{name, value})
		}
	}
	return nil
}

func malformed(format string, args ...any) error {
	for i := range args {
		if s, ok := args[i].(string); ok {
			args[i] = errs.Clip(s)
		}
	}
	return queryerr.New(queryerr.MalformedQueryString, "The query string is malformed: "+format, args...)
}

// ofSignature reports whether a parameter belongs to the signature, or is one that tools send with it.
func ofSignature(name string) bool {
	switch name {
	case "AWSAccessKeyId", "Expires", "SecurityToken", "Signature", "SignatureMethod", "SignatureVersion", "Timestamp":
		return true
	}
	return len(name) > 6 && strings.EqualFold(name[:6], "x-amz-")
}

// Hash returns a hash that is equal for requests with the same parameters. The order of the parameters, the signature,
// ClientToken and DryRun are ignored. The hash is stored with client tokens, so its definition must not change.
func (f *Form) Hash() [32]byte {
	list := slices.Clone(f.params)
	slices.SortFunc(list, func(a, b param) int { return strings.Compare(a.name, b.name) })
	h := sha256.New()
	var n [8]byte
	write := func(s string) {
		binary.BigEndian.PutUint64(n[:], uint64(len(s)))
		h.Write(n[:])
		h.Write([]byte(s))
	}
	write(f.Action)
	for _, p := range list {
		if p.name == "ClientToken" || p.name == "DryRun" {
			continue
		}
		write(p.name)
		write(p.value)
	}
	return [32]byte(h.Sum(nil))
}

// unescape decodes URL encoding.
func unescape(s string) (string, bool) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, true
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		switch c := s[i]; c {
		case '+':
			b = append(b, ' ')
		case '%':
			if i+2 >= len(s) {
				return "", false
			}
			hi, ok1 := unhex(s[i+1])
			lo, ok2 := unhex(s[i+2])
			if !ok1 || !ok2 {
				return "", false
			}
			b = append(b, hi<<4|lo)
			i += 2
		default:
			b = append(b, c)
		}
	}
	return string(b), true
}

func unhex(c byte) (byte, bool) {
	switch {
	case c >= '0' && c <= '9':
		return c - '0', true
	case c >= 'a' && c <= 'f':
		return c - 'a' + 10, true
	case c >= 'A' && c <= 'F':
		return c - 'A' + 10, true
	}
	return 0, false
}
