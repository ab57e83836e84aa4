// Package dashboard stores CloudWatch's dashboards. It guarantees that a body is a JSON object with a list of widgets,
// and keeps the body as it was given. It needs a transaction of package table, and does not know how widgets are drawn.
package dashboard

import (
	"cmp"
	"encoding/json"
	"regexp"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Dashboard is a page of charts and texts.
type Dashboard struct {
	Name, Body string
	Modified   time.Time
	Tags       map[string]string `json:",omitempty"`
}

// InvalidBody is the error reason for a body that is not a dashboard.
const InvalidBody errs.Reason = "InvalidParameterInput"

const (
	invalidValue errs.Reason = "InvalidParameterValue"
	maxWidgets               = 500
	maxBody                  = 256 << 10
)

var (
	dashboards = table.Table[Dashboard]{
		Prefix: "dash.d", Service: "cloudwatch", NoAuthority: true,
		Quota: quota.Define(quota.Spec{Name: "dashboards", Default: 500, Reason: "LimitExceeded"}),
		Usage: table.OnePerRecord[Dashboard](usageType),
		Resources: func(d *Dashboard, found func(string, tags.Set)) {
			found("dashboard/"+d.Name, tags.FromMap(d.Tags))
		},
	}
	validName = regexp.MustCompile(`^[\w-]{1,255}$`)
	tagRules  = tags.Rules{
		Duplicate: tags.Refusal{Reason: invalidValue, Message: "The parameter Tags has the key {key} twice."},
		Reserved:  tags.Refusal{Reason: invalidValue, Message: "Tag keys must not begin with aws:."},
		TooMany:   tags.Refusal{Reason: invalidValue, Message: "A dashboard can have at most 50 tags."},
	}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	types := map[string]meter.Unit{usageType: meter.MonthsOf("Dashboard")}
	return table.Join(dashboards.Declaration(), table.Billed(meter.CloudWatch(dashboards.Service, types)))
}

const usageType = "DashboardsUsageHour"

// ARN returns the ARN of a dashboard, which has no region.
func ARN(account, name string) string { return "arn:aws:cloudwatch::" + account + ":dashboard/" + name }

// Load returns a dashboard, or nil if it does not exist. The commit fails if the dashboard changes concurrently.
func Load(tx table.Tx, name string) (*Dashboard, error) {
	if !validName.MatchString(name) {
		return nil, errs.New(errs.Invalid, invalidValue,
			"A DashboardName must have 1 to 255 letters, digits, dashes and underscores.")
	}
	return dashboards.Load(tx, name)
}

// Put creates a dashboard or replaces its body. A dashboard that exists keeps its tags.
func Put(tx table.Tx, name, body string, given []tags.Tag) error {
	old, err := Load(tx, name)
	if err := cmp.Or(err, checkBody(body)); err != nil {
		return err
	}
	d := &Dashboard{Name: name, Body: body, Modified: time.Now()}
	if old != nil {
		d.Tags, given = old.Tags, nil
	}
	return d.Tag(tx, given, nil)
}

func checkBody(body string) error {
	var parsed struct {
		Widgets []struct {
			Type       string
			Properties *struct{}
		}
	}
	if len(body) > maxBody {
		return errs.New(errs.Invalid, InvalidBody, "DashboardBody may have at most %d bytes.", maxBody)
	}
	if json.Unmarshal([]byte(body), &parsed) != nil || parsed.Widgets == nil || len(parsed.Widgets) > maxWidgets {
		return errs.New(errs.Invalid, InvalidBody,
			"DashboardBody must be a JSON object with a list of at most %d widgets.", maxWidgets)
	}
	for n, w := range parsed.Widgets {
		if w.Properties == nil {
			return errs.New(errs.Invalid, InvalidBody, "In DashboardBody, /widgets/%d has no properties.", n)
		}
	}
	return nil
}

// Tag adds the tags in set, deletes the keys in remove, and stores the dashboard.
func (d *Dashboard) Tag(tx table.Tx, set []tags.Tag, remove []string) (err error) {
	if d.Tags, err = tagRules.Add(d.Tags, set); err != nil {
		return err
	}
	for _, key := range remove {
		delete(d.Tags, key)
	}
	return dashboards.Put(tx, d.Name, d)
}

// Delete deletes a dashboard that was loaded.
func (d *Dashboard) Delete(tx table.Tx) error { return dashboards.Delete(tx, d.Name) }

// Each calls f with the selected dashboards, sorted by name, until f returns false.
func Each(tx table.Tx, selected table.Range, f func(*Dashboard) bool) error {
	for row, err := range dashboards.List(tx.View, tx.Account, selected) {
		if err != nil || !f(row.Record) {
			return err
		}
	}
	return nil
}
