package ec2api

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/idempotency"
	"github.com/aureole-cloud/aureole/core/tags"
)

// A launch by a template is rewritten to the plain RunInstances that it stands for, before anything looks at it. So it is checked
// and authorized like any other, and a template gives nobody more than a plain request would.

// launchOrigin is what a rewritten call remembers of the request that was sent.
type launchOrigin struct {
	token    idempotency.Token
	template string       // ARN, or empty
	given    query.Params // by the template
	tags     []tags.Tag   // that AWS gives to such instances
}

// imageParameter begins an ImageId that names a public parameter.
const imageParameter = "resolve:ssm:"

// launchListKeys names, for the lists that a launch merges with those of its template, the member that identifies an item.
var launchListKeys = map[string]string{
	"BlockDeviceMapping": "DeviceName", "NetworkInterface": "DeviceIndex", "TagSpecification": "ResourceType", "Tag": "Key",
}

// override returns base with what over says. Structures are merged. Lists are replaced, except for those in listKeys.
func override(base, over query.Params, listKeys map[string]string) query.Params {
	members, out := base.Members(), query.Params{}
	for name, member := range over.Members() {
		_, plain := member[""]
		switch items := member.Items(); {
		case listKeys[name] != "" && items != nil:
			member = overrideItems(members[name].Items(), items, listKeys[name], listKeys)
		case !plain && items == nil && name != "IamInstanceProfile": // whose name and ARN say the same
			member = override(members[name], member, listKeys)
		}
		members[name] = member
	}
	for name, member := range members {
		out.Put(name, member)
	}
	return out
}

func overrideItems(items, over []query.Params, key string, listKeys map[string]string) query.Params {
	place, out := map[string]int{}, query.Params{}
	for i, item := range items {
		place[item[key]] = i
	}
	for _, item := range over {
		if i, ok := place[item[key]]; ok {
			items[i] = override(items[i], item, listKeys)
			delete(place, item[key])
		} else {
			items = append(items, item)
		}
	}
	for i, item := range items {
		out.Put(strconv.Itoa(i+1), item)
	}
	return out
}

// withTemplates returns the row of RunInstances with the rewriting before it.
func withTemplates(a action) action {
	run := a.run
	a.run = func(ctx context.Context, s *Server, c *Call) (result, error) {
		if err := s.rewriteLaunch(ctx, c); err != nil {
			return nil, cmp.Or(s.authorize(ctx, c), err) // who may not launch does not learn what exists
		}
		return run(ctx, s, c)
	}
	return a
}

// rewriteLaunch adds the parameters of its template to a call, and replaces the name of a public parameter by its image.
func (s *Server) rewriteLaunch(ctx context.Context, c *Call) (err error) {
	p := c.form.Params()
	spec := p.Members()["LaunchTemplate"]
	if spec == nil && !strings.HasPrefix(p["ImageId"], imageParameter) {
		return nil
	}
	if c.origin == nil {
		c.common.ClientToken = orNil(p["ClientToken"])
		c.origin = &launchOrigin{token: c.Token()} // a retry is the same request, even if $Latest is another version by then
	}
	if spec != nil {
		if p, err = s.applyTemplate(ctx, c, p, spec); err != nil {
			return err
		}
	}
	if name, ok := strings.CutPrefix(p["ImageId"], imageParameter); ok {
		images, err := s.cfg.Images.ImageParameters(ctx)
		if images[name] == nil {
			return cmp.Or[error](err, queryerr.New("SsmInvalidParameter", "The following supplied parameters are not valid: %s", queryerr.Clip(name)))
		}
		p["ImageId"] = images[name].ID
	}
	form, err := query.EC2.Form(c.Action, p)
	if err == nil {
		c.form = form
	}
	return err
}

func (s *Server) applyTemplate(ctx context.Context, c *Call, p, spec query.Params) (query.Params, error) {
	t, v, err := s.templateVersion(ctx, c, spec)
	if err != nil {
		return nil, err
	}
	o := c.origin
	o.template, o.given = s.arnOf(c.Account(), "launch-template", t.ID), v.Parameters
	o.tags = append(o.tags, tags.Tag{Key: "aws:ec2launchtemplate:id", Value: t.ID},
		tags.Tag{Key: "aws:ec2launchtemplate:version", Value: strconv.FormatInt(v.Number, 10)})
	o.given.Put("RamdiskId", o.given.Take("RamDiskId")) // the only name that differs
	for number, eni := range o.given.Members()["NetworkInterface"].Members() {
		if at := "NetworkInterface." + number; cmp.Or(eni["DeviceIndex"], "0") == "0" {
			o.given[at+".DeviceIndex"] = "0"
			if p.Members()["NetworkInterface"] == nil { // what the request says of the instance is meant for this interface
				p[at+".DeviceIndex"] = "0"
				for _, name := range []string{"SubnetId", "SecurityGroupId", "PrivateIpAddress"} {
					p.Put(at+"."+name, p.Take(name))
				}
			}
			break
		}
	}
	delete(p, "LaunchTemplate.LaunchTemplateName") // by now the name may be that of another template
	p["LaunchTemplate.LaunchTemplateId"] = t.ID
	return override(o.given, p, launchListKeys), nil
}

// addFacts sets the condition keys that a resource has in a launch by a template. o may be nil.
func (o *launchOrigin) addFacts(r *resource, set func(string, ...string)) {
	if o == nil || o.template == "" {
		return
	}
	given := r.id == "*" || r.kind == "launch-template"
	for name, value := range o.given {
		given = given || value == r.id && !strings.HasPrefix(name, "TagSpecification")
	}
	set("launchtemplate", o.template)
	set("islaunchtemplateresource", strconv.FormatBool(given))
}
