package trace

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Filter selects the requests that meet all of its conditions. The zero value has none.
type Filter struct {
	Service, Action string // case-insensitive
	Account, Bucket string
	Status          int // such as 404, or 4 for all of 4xx
	Errors          bool
	MinDuration     time.Duration
}

var (
	statusPattern  = regexp.MustCompile(`^[1-5](\d\d|xx)$`)
	accountPattern = regexp.MustCompile(`^\d{12}$`)
)

// ParseFilter reads a filter from parameters that are named like the flags of "aureole trace".
func ParseFilter(parameters url.Values) (f Filter, _ error) {
	for name := range parameters {
		var err error
		text := strings.Clone(parameters.Get(name))
		ok, want := text != "" && len(text) <= 255, "a name of 1 to 255 bytes"
		switch name {
		case "service":
			f.Service = text
		case "action":
			f.Action = text
		case "bucket":
			f.Bucket = text
		case "account":
			f.Account, ok, want = text, accountPattern.MatchString(text), "an id of 12 digits"
		case "status":
			f.Status, err = strconv.Atoi(strings.TrimSuffix(text, "xx"))
			ok, want = statusPattern.MatchString(text), "like 404 or 5xx"
		case "errors":
			f.Errors, err = strconv.ParseBool(text)
			want = "true or false"
		case "min-duration":
			f.MinDuration, err = time.ParseDuration(text)
			ok, want = f.MinDuration >= 0, "like 250ms or 2s"
		}
		if !ok || err != nil {
			return f, errs.New(errs.Invalid, "", "%s must be %s, not %q", name, want, errs.Clip(text))
		}
	}
	return f, nil
}

func (f *Filter) matches(e *awshttp.Event) bool {
	return (f.Service == "" || strings.EqualFold(f.Service, e.Service)) &&
		(f.Action == "" || strings.EqualFold(f.Action, actionOf(e))) &&
		(f.Account == "" || f.Account == e.Account) &&
		(f.Bucket == "" || f.Bucket == e.Bucket) &&
		(f.Status == 0 || f.Status == e.Status || f.Status == e.Status/100) &&
		// A request can fail after sending a 2xx status.
		(!f.Errors || e.Status >= 400 || e.Status < 300 && e.Code != "") &&
		e.Duration >= f.MinDuration
}

func actionOf(e *awshttp.Event) string { return e.Operation[strings.IndexByte(e.Operation, ':')+1:] }
