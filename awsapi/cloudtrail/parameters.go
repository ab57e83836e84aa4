package cloudtrail

import (
	"bytes"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/audit"
	"github.com/aureole-cloud/aureole/core/ids"
)

const (
	maxDocument  = 100 << 10 // bytes of a request or a response that is recorded, as at AWS
	maxDepth     = 16        // of the names in a form
	maxResources = 100
	hidden       = "HIDDEN_DUE_TO_SECURITY_REASONS"
)

// parameters returns the members of a form or of a JSON object, as far as they can be read.
func parameters(input string) map[string]any {
	all := map[string]any{}
	var compact bytes.Buffer
	isJSON := strings.HasPrefix(strings.TrimSpace(input), "{")
	if !isJSON { // read as the front ends do: padding and semicolons must not hide parameters
		input = strings.ReplaceAll(strings.Join(strings.FieldsFunc(input, func(r rune) bool { return r == '&' }), "&"),
			";", "%3B")
	} else if json.Compact(&compact, []byte(input)) == nil {
		input = compact.String()
	}
	if len(input) > maxDocument {
		return map[string]any{"omitted": true}
	}
	if isJSON {
		_ = json.Unmarshal([]byte(input), &all) // a malformed request is recorded without parameters
		return all
	}
	form, _ := url.ParseQuery(input) // returns the pairs that are well formed
	if strings.EqualFold(form.Get("Attribute"), "userData") && form.Has("Value") {
		form["UserData"] = form["Value"]
		form.Del("Value")
	}
	for name, values := range form {
		if name == "Action" || name == "Version" || strings.ContainsAny(name, `"{`) {
			continue
		}
		at, path := all, strings.SplitN(name, ".", maxDepth)
		for _, step := range path[:len(path)-1] {
			next, ok := at[step].(map[string]any)
			if !ok {
				next = map[string]any{}
				at[step] = next
			}
			at = next
		}
		at[path[len(path)-1]] = values[0]
	}
	return all
}

// secret reports whether a member holds a secret. It goes by words, so that it also holds for actions that are added
// later.
func secret(name string) bool {
	switch name = strings.ToLower(name); name {
	case "clienttoken", "nexttoken", "httptokens", "subjectfromwebidentitytoken", "publickeymaterial":
		return false
	}
	return strings.HasSuffix(name, "password") || slices.ContainsFunc([]string{
		"secret", "token", "signature", "plaintext", "ciphertext", "userdata", "keymaterial", "privatekey", "sharedkey",
		"customer-key", "assertion",
	}, func(word string) bool { return strings.Contains(name, word) })
}

func presigned(url string) bool { return strings.Contains(url, "Signature=") }

// cleaner gives members the form that they have in a record.
type cleaner struct {
	record *audit.Record // gets the resources that the members name
	hid    bool          // there was a secret
	types  map[ids.Kind]string
}

// clean returns the value of a member without secrets, with names that begin in lower case, and with lists for the
// numbered members of a form.
func (c *cleaner) clean(name string, value any) any {
	text, _ := value.(string)
	if secret(name) || presigned(text) {
		c.hid = true
		return hidden
	}
	switch v := value.(type) {
	case string:
		c.addResource(name, v)
	case []any:
		for i := range v {
			v[i] = c.clean(name, v[i])
		}
	case map[string]any:
		if strings.HasSuffix(name, "EncryptionContext") { // its names are the client's, and it is not secret
			return v
		}
		if len(v) == 1 && v["member"] != nil {
			return c.clean(name, v["member"])
		}
		var list []any
		for i := 1; v[strconv.Itoa(i)] != nil; i++ {
			list = append(list, v[strconv.Itoa(i)])
		}
		if len(list) == len(v) {
			return c.clean(name, list)
		}
		out := make(map[string]any, len(v))
		for member, value := range v {
			out[queryerr.Name(member)] = c.clean(member, value)
		}
		return out
	}
	return value
}

// addResource adds the resource that a member names, if any.
func (c *cleaner) addResource(name, value string) {
	r := c.record
	if len(r.Resources) >= maxResources {
		return
	}
	var res audit.Resource
	switch kind, isID := ids.KindOf(value); {
	case name == "UserName", name == "RoleName", name == "GroupName" && r.Source == "iam.amazonaws.com":
		noun := strings.TrimSuffix(name, "Name")
		res = audit.Resource{
			Type: "AWS::IAM::" + noun, ARN: "arn:aws:iam::" + r.Account + ":" + strings.ToLower(noun) + "/" + value,
		}
	case name == "RoleArn", name == "PolicyArn":
		res = audit.Resource{Type: "AWS::IAM::" + strings.TrimSuffix(name, "Arn"), ARN: value}
	case name == "Arn" && r.Source == "kms.amazonaws.com":
		res = audit.Resource{Type: "AWS::KMS::Key", ARN: value}
	case isID && kind.Names().Type != "" && !r.ReadOnly:
		res = audit.Resource{
			Type: c.typeOf(kind),
			ARN:  "arn:aws:ec2:" + r.Region + ":" + r.Account + ":" + kind.Names().Type + "/" + value,
		}
	default:
		return
	}
	if !slices.Contains(r.Resources, res) {
		r.Resources = append(r.Resources, res)
	}
}

// typeOf returns the type of the resources of a kind, such as AWS::EC2::NetworkInterface.
func (c *cleaner) typeOf(kind ids.Kind) string {
	name, known := c.types[kind]
	if !known {
		name = "AWS::EC2::"
		for word := range strings.SplitSeq(strings.Replace(kind.Names().Type, "vpc", "VPC", 1), "-") {
			name += strings.ToUpper(word[:1]) + word[1:]
		}
		if c.types == nil {
			c.types = map[ids.Kind]string{}
		}
		c.types[kind] = name
	}
	return name
}
