//go:build system

package eucalyptus

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// recorded is a line of testdata/requests.jsonl.
type recorded struct {
	Command, Method, Path, Query, ACL, Text, Want string
	Signature                                     string // s3, v2, or the service of Version 4
	Key                                           string // the access key, if not that of the root
	Form                                          map[string]string
	Data                                          []byte
	Status                                        int
	Sets                                          []string // ELEMENT.INDEX.LINE: variables that the response sets
}

// Importing a volume and bundling an instance need qemu-img.
func TestRequestsOfEuca2ools(t *testing.T) {
	root := start(t)
	certificate, variables, keys := root.certificate(), map[string]string{}, map[string]client{"": root}
	variable, imagePrefix := regexp.MustCompile(`\{(rsa:\w+|\w+\.\d+\.\d+)\}`), regexp.MustCompile(`^a(mi|ki|ri)-`)
	for line := range strings.Lines(string(testutil.MustGet(os.ReadFile("testdata/requests.jsonl"))(t))) {
		line = variable.ReplaceAllStringFunc(line, func(name string) string {
			if plain, ok := strings.CutPrefix(name, "{rsa:"); ok {
				return harness.EncryptFor(t, certificate, strings.TrimSuffix(plain, "}"))
			}
			return strings.ReplaceAll(variables[name], "\n", `\n`)
		})
		var r recorded
		testutil.Must(t, json.Unmarshal([]byte(line), &r))
		c := keys[r.Key]
		got := c.replay(&r)
		if strings.HasPrefix(r.Form["Action"], "Describe") && got.status == r.Status {
			testutil.EventuallySucceeds(t, line, func() error {
				if got = c.replay(&r); !strings.Contains(got.body, r.Want) {
					return errors.New(got.body)
				}
				return nil
			})
		}
		// The task may have been faster than in the recording.
		tooLate := r.Form["Action"] == "CancelBundleTask" && strings.Contains(got.body, "has ended")
		if (got.status != r.Status || !strings.Contains(got.body, r.Want)) && !tooLate {
			t.Fatalf("%s returned %v", line, got)
		}
		for _, name := range r.Sets {
			at := strings.Split(name, ".")
			value := got.all(at[0])[testutil.MustGet(strconv.Atoi(at[1]))(t)]
			variables["{"+name+"}"] = imagePrefix.ReplaceAllString(value, "")
		}
		if r.Form["Action"] == "CreateAccessKey" {
			keys[got.first("AccessKeyId")] = root.withKey(got)
		}
	}
	testutil.Eventually(t, "the tasks have removed their temporary images and snapshots", func() bool {
		return !strings.Contains(root.ec2("DescribeImages").body, ">bun-") &&
			!strings.Contains(root.ec2("DescribeSnapshots").body, "import-vol-")
	})
}

// replay signs a request in the way that euca2ools did, and sends the request.
func (c client) replay(from *recorded) response {
	r := &wire.Request{Method: from.Method, Path: from.Path, NoHash: true}
	r.Set("User-Agent", "euca2ools/3.4.1")
	if from.Signature == "s3" {
		r.Path, r.Query, r.Body = strings.TrimPrefix(from.Path, servicePath), from.Query,
			append(from.Data, from.Text...)
		if from.ACL != "" {
			r.Set("x-amz-acl", from.ACL)
		}
		c.signer.SignV2(r, time.Now())
		r.Path = from.Path
		return c.send(r)
	}
	r.Set("Content-Type", "application/x-www-form-urlencoded")
	form := url.Values{}
	for name, value := range from.Form {
		form.Set(name, value)
	}
	if from.Signature != "v2" {
		r.Body = []byte(form.Encode())
		return c.sendV4(from.Signature, r)
	}
	form.Set("AWSAccessKeyId", c.signer.Access)
	form.Set("SignatureVersion", "2")
	form.Set("SignatureMethod", "HmacSHA256")
	form.Set("Timestamp", time.Now().UTC().Format(time.RFC3339))
	mac := hmac.New(sha256.New, []byte(c.signer.Secret))
	fmt.Fprintf(mac, "%s\n%s\n%s\n%s", r.Method, c.Host, r.Path, strings.ReplaceAll(form.Encode(), "+", "%20"))
	form.Set("Signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	r.Body = []byte(form.Encode())
	return c.send(r)
}
