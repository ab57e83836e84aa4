package cloudtrail

import (
	"cmp"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/audit"
	"github.com/aureole-cloud/aureole/core/iam"
)

// maxText is the length of a user agent or an error message in a record, as at AWS.
const maxText = 1024

// Recorder is the awshttp.Observer that records the calls of all front ends.
type Recorder struct {
	Region     string
	Account    string     // gets the calls of unknown callers
	Management *audit.Log // calls of known callers that are not about objects
	Data       *audit.Log // all other calls, so that they cannot displace management events; nil drops them
	Failed     func(error)

	translators sync.Pool
}

// Observe implements awshttp.Observer.
func (c *Recorder) Observe(e *awshttp.Event) {
	log, data := c.Management, aboutObjects(e)
	if data || e.Account == "" && !assumedByToken(e) || strings.HasSuffix(e.Operation, "Unknown") || operatorReads(e) {
		log = c.Data
	}
	if log == nil {
		return
	}
	t, ok := c.translators.Get().(*translator)
	if !ok {
		t = new(translator)
	}
	defer c.translators.Put(t)
	defer t.reset()
	if err := log.Append(c.record(t, e, data)); err != nil {
		c.Failed(err)
	}
}

// aboutObjects reports whether a call is what CloudTrail calls a data event.
func aboutObjects(e *awshttp.Event) bool {
	if e.Key != "" {
		return true
	}
	switch e.Operation {
	case "ListObjects", "ListObjectsV2", "ListObjectVersions", "ListMultipartUploads", "HeadBucket", "DeleteObjects",
		"PostObject",
		"ebs:PutSnapshotBlock", "ebs:GetSnapshotBlock", "ebs:ListSnapshotBlocks", "ebs:ListChangedBlocks":
		return true
	}
	return false
}

// operatorReads reports whether a call is one of the many by which the operator's commands look through all accounts.
func operatorReads(e *awshttp.Event) bool {
	action, ok := strings.CutPrefix(e.Operation, "IAM:")
	return ok && e.AccessKey == "" && readOnly(action)
}

func assumedByToken(e *awshttp.Event) bool {
	return e.Operation == "STS:AssumeRoleWithWebIdentity" && e.Code == ""
}

func (c *Recorder) record(t *translator, e *awshttp.Event, data bool) *audit.Record {
	name := e.Operation[strings.IndexByte(e.Operation, ':')+1:]
	r := &audit.Record{
		Version: "1.08", Type: "AwsApiCall", ID: uuid.NewString(), RequestID: e.RequestID,
		Time: e.Start.UTC().Truncate(time.Second), Source: e.Service + ".amazonaws.com", Name: name, Region: c.Region,
		ReadOnly: readOnly(name), ErrorCode: e.Code, Identity: identity(e.Principal),
		Account: cmp.Or(e.Account, c.Account), UserAgent: clip(e.UserAgent), Management: !data, Category: "Management",
	}
	if data {
		r.Category = "Data"
	}
	if from, ok := e.Remote.(*net.TCPAddr); ok {
		r.SourceIP = from.IP.String()
	}
	var request map[string]any
	if name != "Unknown" { // nobody knows which parameters of such a call are secret
		request = parameters(e.Input)
	}
	if e.Bucket != "" {
		request = addObject(r, request, clip(e.Bucket), clip(e.Key))
	} else if strings.Contains(e.Resource, ":key/") {
		r.Resources = []audit.Resource{{Type: "AWS::KMS::Key", ARN: e.Resource}}
	}
	w := cleaner{record: r}
	if len(request) > 0 {
		r.Request = w.clean("", request)
	}
	if e.Code == "" && !r.ReadOnly {
		if r.Response = w.response(t, e.Output); assumedByToken(e) {
			addWebIdentity(r)
		}
	}
	if r.ErrorMessage = clip(e.Message); e.Code != "" && e.Status != 403 && (w.hid || len(e.Input) > maxDocument) {
		r.ErrorMessage = hidden // it may quote a secret
	}
	return r
}

func clip(s string) string { return s[:min(len(s), maxText)] }

// addObject adds a bucket and a key, which may be empty, to a record and to its parameters.
func addObject(r *audit.Record, request map[string]any, bucket, key string) map[string]any {
	if request == nil {
		request = map[string]any{}
	}
	request["bucketName"] = bucket
	r.Resources = []audit.Resource{{Type: "AWS::S3::Bucket", ARN: "arn:aws:s3:::" + bucket}}
	if key != "" {
		request["key"] = key
		r.Resources = append(r.Resources, audit.Resource{
			Type: "AWS::S3::Object", ARN: "arn:aws:s3:::" + bucket + "/" + key,
		})
	}
	return request
}

// addWebIdentity gives the record of AssumeRoleWithWebIdentity, which nobody signs, to the account of the role.
func addWebIdentity(r *audit.Record) {
	var response struct {
		AssumedRoleUser             struct{ Arn string }
		SubjectFromWebIdentityToken string
	}
	text, _ := r.Response.(audit.Compact)
	_ = json.Unmarshal(text, &response) // otherwise the record stays with the operator's account
	if arn := strings.Split(response.AssumedRoleUser.Arn, ":"); len(arn) > 4 {
		r.Account = arn[4]
	}
	r.Identity = audit.Identity{Type: "WebIdentityUser", UserName: response.SubjectFromWebIdentityToken}
}

// readOnly reports whether an action changes nothing. The responses of such actions are not recorded.
func readOnly(action string) bool {
	if action == "GetSessionToken" || action == "GetFederationToken" { // their responses say whose an access key is
		return false
	}
	return slices.ContainsFunc([]string{
		"Get", "List", "Describe", "Head", "Lookup", "Search", "Select", "Simulate", "Decode", "Encrypt", "Decrypt",
		"ReEncrypt", "Generate",
	}, func(verb string) bool { return strings.HasPrefix(action, verb) })
}

func identity(p *iam.Principal) audit.Identity {
	if p == nil || p.AccountID == "" {
		return audit.Identity{Type: "Unknown"}
	}
	id := audit.Identity{PrincipalID: p.UserID, ARN: p.ARN, AccountID: p.AccountID, AccessKeyID: p.AccessKeyID}
	switch {
	case p.RoleName != "":
		role, _, _ := strings.Cut(p.UserID, ":")
		id.Type, id.Session = "AssumedRole", map[string]any{
			"sessionIssuer": audit.Identity{
				Type: "Role", PrincipalID: role, ARN: p.Issuer(), AccountID: p.AccountID, UserName: p.RoleName,
			},
			"attributes": map[string]string{
				"creationDate": p.Issued.UTC().Format(time.RFC3339), "mfaAuthenticated": "false",
			},
		}
	case strings.Contains(p.ARN, ":federated-user/"):
		id.Type = "FederatedUser"
	case p.Root:
		id.Type = "Root"
	default:
		id.Type, id.UserName = "IAMUser", p.UserName
	}
	return id
}
