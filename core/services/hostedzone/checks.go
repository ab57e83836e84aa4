package hostedzone

import (
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The types of health checks that connect to nothing.
const (
	Calculated = "CALCULATED"
	OfAlarm    = "CLOUDWATCH_METRIC"
)

// Check is a health check.
type Check struct {
	ID, Reference string
	Version       int64
	Tags          map[string]string `json:",omitempty"`
	CheckConfig
}

// CheckConfig holds the settings of a health check.
type CheckConfig struct {
	Type               string
	Inverted, Disabled bool

	Address, Host, Path, Search string
	Port, Interval, Threshold   int // Interval is in seconds
	SNI, MeasureLatency         bool
	Regions                     []string `json:",omitempty"` // have no effect

	Children        []string `json:",omitempty"`
	HealthyChildren int

	Alarm       string
	WithoutData string // Healthy, Unhealthy or LastKnownStatus
}

// Status is the result of a health check. It is stored only when it changes.
type Status struct {
	Unhealthy bool // effective status for routing, after applying Inverted and Disabled
	Failing   bool
	Streak    int    // number of the latest probes that contradict Failing
	Report    string // report of the last probe; empty before the first
	Since     time.Time
}

// Connects reports whether the check connects to an endpoint.
func (c *CheckConfig) Connects() bool { return c.Type != Calculated && c.Type != OfAlarm }

// unhealthy returns the status for routing. A disabled check counts as passing, and Inverted then flips the result.
func (c *CheckConfig) unhealthy(s Status) bool { return (s.Failing && !c.Disabled) != c.Inverted }

// LoadCheck returns a health check, which must exist.
func LoadCheck(tx table.Tx, id string) (*Check, error) {
	c, err := Checks.Load(tx, id)
	if c == nil && err == nil {
		return nil, Refuse("NoSuchHealthCheck", "A health check with id %s does not exist.", errs.Clip(id))
	}
	return c, err
}

var hostName = regexp.MustCompile(`^[\w.-]*$`)

// problem describes the problem with the settings, or returns "".
func (c *CheckConfig) problem() string {
	_, badPath := c.target()
	switch {
	case c.Type == "RECOVERY_CONTROL":
		return "This server has no routing controls."
	case (c.Type == OfAlarm) != (c.Alarm != ""):
		return "Health checks of the type CLOUDWATCH_METRIC, and no others, must have an AlarmIdentifier."
	case c.Type != Calculated && len(c.Children)+c.HealthyChildren > 0:
		return "Only calculated health checks can have children."
	case c.Connects() != (c.Address+c.Host != "") || c.Connects() != (c.Port != 0):
		return "Health checks of endpoints, and no others, must have a port, and an IP address or a domain name."
	case strings.HasSuffix(c.Type, "_STR_MATCH") != (c.Search != ""):
		return "Health checks with string matching, and no others, must have a SearchString."
	case c.Path != "" && !strings.HasPrefix(c.Type, "HTTP") || badPath != nil:
		return "ResourcePath must be the path of a URL, and is only for HTTP and HTTPS."
	case c.Connects() && c.Interval != 10 && c.Interval != 30:
		return "RequestInterval must be 10 or 30."
	case !hostName.MatchString(c.Host):
		return "Invalid fully qualified domain name."
	}
	return ""
}

// PutCheck stores the next version of a health check. As in AWS, a new check passes until it has failed.
func (s *Service) PutCheck(tx table.Tx, c *Check) error {
	if problem := c.problem(); problem != "" {
		return Refuse(InvalidInput, "%s", problem)
	}
	a, err := netip.ParseAddr(c.Address)
	if c.Address != "" && (err != nil || a.Zone() != "") {
		return Refuse(InvalidInput, "%s is not an IP address.", c.Address)
	}
	guard := s.Egress.For(egress.HealthCheck, tx.Account)
	if c.Address != "" && errors.Is(guard.Check(netip.AddrPortFrom(a, uint16(c.Port))), egress.ErrRefused) {
		return Refuse(InvalidInput, "The IP address %s is forbidden: %s.", a, egress.ErrRefused.Error())
	}
	for _, id := range c.Children {
		if child, err := Checks.Load(tx, id); err != nil {
			return err
		} else if child == nil || child.Type == Calculated {
			return Refuse(InvalidInput, "The child health check %s does not exist, or is calculated.", errs.Clip(id))
		}
	}
	old, err := Statuses.Load(tx, c.ID)
	if err != nil {
		return err
	}
	status := opt.Value(old)
	status.Unhealthy = c.unhealthy(status)
	if err := Statuses.Put(tx, c.ID, &status); err != nil {
		return err
	}
	c.Version++
	return Checks.Put(tx, c.ID, c)
}

// Delete deletes a health check that is not a child. Records that still name the check count as healthy.
func (c *Check) Delete(tx table.Tx) error {
	all, err := All(&Checks, tx.View, tx.Account, "")
	if err != nil {
		return err
	}
	for _, parent := range all {
		if slices.Contains(parent.Children, c.ID) {
			return Refuse(InvalidInput, "Health check %s is still referenced from parent health check %s.", c.ID, parent.ID)
		}
	}
	tx.Batch.Delete(Statuses.Key(tx.Account, c.ID))
	return Checks.Delete(tx, c.ID)
}
