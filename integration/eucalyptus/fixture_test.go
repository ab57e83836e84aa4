package eucalyptus

import (
	"bytes"
	"errors"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const servicePath = "/services/objectstorage"

// client calls a server with one access key.
type client struct {
	*harness.Server
	t      *testing.T
	signer wire.Signer
}

func start(t *testing.T, args ...string) client {
	s := harness.Start(t, harness.Options{
		Args: append([]string{"--hypervisor", "test", "--public-addresses", "198.51.100.0/24"}, args...),
		Env:  []string{"AUREOLE_DELEGATE_ACCOUNTS=true"},
	})
	return client{s, t, wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region}}
}

// withKey returns a client with the key in a response of CreateAccessKey.
func (c client) withKey(r response) client {
	c.signer.Access, c.signer.Secret = r.first("AccessKeyId"), r.first("SecretAccessKey")
	return c
}

// tenant returns the administrator of a new account.
func (c client) tenant(name string) client {
	c.must("iam", "CreateAccount", "AccountName="+name)
	return c.withKey(c.must("iam", "CreateAccessKey", "UserName=admin", "DelegateAccount="+name))
}

type response struct {
	status int
	body   string
}

// all returns the texts of the XML elements or JSON members with a name.
func (r response) all(name string) (texts []string) {
	for _, m := range regexp.MustCompile(`<`+name+`>([^<]+)<|"`+name+`":"([^"]*)`).FindAllStringSubmatch(r.body, -1) {
		texts = append(texts, html.UnescapeString(m[1])+m[2])
	}
	return texts
}

func (r response) first(name string) string { return append(r.all(name), "")[0] }

func (c client) send(r *wire.Request) response {
	c.t.Helper()
	r.Host = c.Host
	reply := testutil.MustGet(wire.Target{Endpoint: c.Endpoint}.Send(r))(c.t)
	return response{reply.Status, string(reply.Body)}
}

func (c client) sendV4(service string, r *wire.Request) response {
	c.t.Helper()
	r.Host, c.signer.Service = c.Host, service
	c.signer.SignV4(r, time.Now())
	return c.send(r)
}

// call performs an action. Each parameter is NAME=value, not encoded.
func (c client) call(service, action string, parameters ...string) response {
	c.t.Helper()
	form := url.Values{"Action": {action}}
	for _, p := range parameters {
		name, value, _ := strings.Cut(p, "=")
		form.Set(name, value)
	}
	r := &wire.Request{Method: "POST", Path: "/", Body: []byte(form.Encode())}
	r.Set("Content-Type", "application/x-www-form-urlencoded")
	return c.sendV4(service, r)
}

func (c client) succeeded(what any, r response) response {
	c.t.Helper()
	if r.status >= 300 {
		c.t.Fatalf("%v returned %v, want success", what, r)
	}
	return r
}

func (c client) must(service, action string, parameters ...string) response {
	c.t.Helper()
	return c.succeeded(fmt.Sprint(action, parameters), c.call(service, action, parameters...))
}

// ec2 performs an action of EC2, which is written with its parameters and with spaces between them.
func (c client) ec2(format string, args ...any) response {
	c.t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	return c.must("ec2", words[0], words[1:]...)
}

// has checks that a response contains texts.
func (c client) has(r response, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.body, text) {
			c.t.Errorf("the response is %d %.3000s, want %q in it", r.status, r.body, text)
		}
	}
}

// await repeats an action of EC2 until an element of the response has a text.
func (c client) await(text, format string, args ...any) (r response) {
	c.t.Helper()
	testutil.EventuallySucceeds(c.t, format+" shows "+text, func() error {
		if r = c.ec2(format, args...); !strings.Contains(r.body, ">"+text+"<") {
			return errors.New(r.body)
		}
		return nil
	})
	return r
}

func (c client) put(path string, body []byte) {
	c.t.Helper()
	c.succeeded("PUT "+path, c.sendV4("s3", &wire.Request{Method: "PUT", Path: path, Body: body}))
}

func (c client) certificate() string {
	return c.must("bootstrap", "DescribeServiceCertificates").first("certificate")
}

// makeBundle returns a bundle whose image repeats its name.
func makeBundle(t *testing.T, name, kind, cloud, maker string) map[string][]byte {
	return harness.Bundle(t, name, kind, bytes.Repeat([]byte(name), 4096), cloud, maker)
}

// register uploads a bundle to the bucket with its name, and returns the id of the image.
func (c client) register(name string, files map[string][]byte, parameters string) string {
	c.t.Helper()
	c.put("/"+name, nil)
	for file, body := range files {
		c.put("/"+name+"/"+file, body)
		if strings.HasSuffix(file, ".xml") {
			parameters += " ImageLocation=" + name + "/" + file
		}
	}
	return c.ec2("RegisterImage Name=%s %s", name, parameters).first("imageId")
}
