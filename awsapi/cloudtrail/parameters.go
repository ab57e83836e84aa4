package cloudtrail

import (
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/services/audit"
)

// Size limits for an audit record, in bytes.
const (
	maxParameters = 256 << 10 // all parameters as JSON; leaves 260 bytes for each item of a 1,000-item list
	maxDocument   = 100 << 10 // maximum size of a response in XML, as in AWS
	maxValue      = 40 << 10  // a single value; larger than any policy document
	shortValue    = 256       // a single value in a rejected call

	// Records of rejected calls are kept small, because anybody can make such calls. Past refusedItems bytes, lists
	// keep only their first item. Past refusedMembers bytes, further fields are dropped.
	refusedItems      = 2 << 10
	refusedMembers    = 6 << 10
	refusedParameters = 8 << 10 // all parameters of a rejected call, as JSON
)

const (
	maxResources     = 1000
	refusedResources = 10

	hidden = awshttp.Hidden
)

// secret reports whether a field holds a secret. It matches substrings of the name, so that it also covers actions that
// are added later.
func secret(name string) bool {
	switch name = strings.ToLower(name); name {
	case "clienttoken", "nexttoken", "httptokens", "subjectfromwebidentitytoken", "publickeymaterial",
		"currentkeymaterialid", "includekeymaterial", "secretid", "secretidlist", "forceoverwritereplicasecret":
		return false
	}
	return strings.HasSuffix(name, "password") || slices.ContainsFunc([]string{
		"secret", "token", "signature", "plaintext", "ciphertext", "userdata", "keymaterial", "privatekey", "sharedkey",
		"customer-key", "assertion", "passphrase", "stringseed", "qrcode", "authenticationcode",
	}, func(word string) bool { return strings.Contains(name, word) })
}

// signInSecrets are the fields that hold secrets only in calls for signing in.
var signInSecrets = []string{"code", "codeverifier", "dpop"}

// topicSecrets are the fields that hold secrets only in SNS calls. The URL of an endpoint may contain a password or a
// token.
var topicSecrets = []string{"Message", "Subject", "MessageAttributes", "Endpoint"}

// mayBeURL matches the names of the fields of requests that take URLs. Other fields are never redacted for their
// content, because a caller could then hide a name or a policy.
var mayBeURL = regexp.MustCompile(`(?i)url|location`)

// redactURL hides the signature and the session token of a presigned URL. In other values, such as s3://BUCKET/KEY,
// what looks like a signature is part of a name.
func redactURL(text string) string {
	scheme, _, _ := strings.Cut(text, "://")
	if strings.EqualFold(scheme, "http") || strings.EqualFold(scheme, "https") {
		return sigv4.Redact(text, hidden)
	}
	return text
}

// cleaner redacts, truncates and renames request and response fields for an audit record.
type cleaner struct {
	record  *audit.Record    // collects the resources that the fields refer to
	secrets awshttp.Redactor // may be nil
	refused bool
	hid     bool // a secret was redacted
	echoes  bool // the request contained a value known to secrets, which the response may repeat in any encoding
	longest int  // maximum size of one value, in bytes
	spent   int  // approximate output size so far, in bytes
	types   map[ids.Kind]string
}

// document redacts and truncates a request's or response's fields for the audit record. It returns nil if there are
// none. The result has at most maxParameters bytes in JSON.
func (c *cleaner) document(members map[string]any) map[string]any {
	// ModifyInstanceAttribute can carry user data in the generic field Value.
	if attribute, _ := members["Attribute"].(string); strings.EqualFold(attribute, "userData") &&
		members["Value"] != nil {
		members["Value"], c.hid = hidden, true
	}
	most := maxParameters
	c.longest = maxValue
	if c.refused {
		c.longest, most = shortValue, refusedParameters
	}
	out, _ := fit(c.clean("", members), most).(map[string]any)
	return out
}

// clipValue shortens a value that has more than most bytes. It removes padding first, so that whitespace cannot push
// the statements of a policy out of the record.
func clipValue(text string, most int) string {
	size := len(text)
	if size > most {
		text = strings.Join(strings.Fields(text), " ")
	}
	if len(text) <= most {
		return text
	}
	return fmt.Sprintf("%s... (%d bytes)", strings.ToValidUTF8(text[:most], ""), size)
}

// neverSecret matches the fields that identify the affected resources and who was granted access. The author of a
// CloudFormation template chooses what counts as a secret, and must not hide these.
var neverSecret = regexp.MustCompile(`(Name|Arn|ARN|Id)s?$|Policy$|PolicyDocument$|Boundary$|Cidr|^IpProtocol$`)

// redact hides the secrets known to a service, such as CloudFormation, that is calling on a principal's behalf.
func (c *cleaner) redact(text string) string {
	if c.secrets == nil {
		return text
	}
	redacted := c.secrets.Redact(text)
	if redacted != text {
		c.hid, c.echoes = true, true
	}
	return redacted
}

// clean returns the value of a field without secrets, and with names that begin in lower case. It returns nil for a
// value that is absent or has no fields.
func (c *cleaner) clean(name string, value any) any {
	if list, ok := value.([]any); value == nil || ok && len(list) == 0 {
		return nil
	}
	// Message is secret only in KMS and SNS. Elsewhere it is a status text.
	if secret(name) || c.record.Source == "kms.amazonaws.com" && (name == "Message" || name == "Mac") ||
		c.record.Source == "cloudformation.amazonaws.com" && (name == "ParameterValue" || name == "TemplateBody") ||
		c.record.Source == "sns.amazonaws.com" && slices.Contains(topicSecrets, name) ||
		c.record.Source == "signin.amazonaws.com" && slices.Contains(signInSecrets, strings.ToLower(name)) {
		c.hid = true
		return hidden
	}
	switch v := value.(type) {
	case []byte:
		return c.text(base64.StdEncoding.EncodeToString(v))
	case string:
		if redacted := c.redact(v); redacted != v && !neverSecret.MatchString(name) {
			v = redacted
		}
		if redacted := redactURL(v); redacted != v && mayBeURL.MatchString(name) {
			v, c.hid = redacted, true
		}
		v = c.text(v)
		c.addResource(name, v)
		return v
	case []any:
		return c.list(name, v)
	case map[string]any:
		return c.structure(name, v)
	}
	return value
}

func (c *cleaner) text(value string) string {
	value = clipValue(value, c.longest)
	c.spent += len(value) + len(`"",`)
	return value
}

func (c *cleaner) list(name string, items []any) any {
	for i := range items {
		if c.spent++; c.refused && i > 0 && c.spent > refusedItems {
			return append(items[:i], fmt.Sprintf("... (%d items)", len(items)))
		}
		items[i] = c.clean(name, items[i])
	}
	return items
}

func (c *cleaner) structure(name string, members map[string]any) any {
	out := make(map[string]any, len(members))
	for _, member := range slices.Sorted(maps.Keys(members)) {
		if c.refused && c.spent > refusedMembers {
			out["omitted"], c.hid = true, true // one of the rest may be a secret
			break
		}
		// The names in an encryption context are the client's, and its values are not secret.
		if text, ok := members[member].(string); ok && strings.Contains(name, "EncryptionContext") {
			out[c.text(member)] = c.text(c.redact(text))
		} else if value := c.clean(member, members[member]); value != nil {
			out[c.text(queryerr.Name(member))] = value
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// addResource adds the resource that a field names, if any.
func (c *cleaner) addResource(name, value string) {
	r := c.record
	if len(r.Resources) >= maxResources || c.refused && len(r.Resources) >= refusedResources {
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

// typeOf returns the resource type name for an EC2 id kind, such as AWS::EC2::NetworkInterface.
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
