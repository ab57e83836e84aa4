package route53

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awsapi/route53/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
)

// checkCall is a request with the health check that it names.
type checkCall struct {
	*hostedzone.Check
	tx table.Tx
}

type checkListing = listing[hostedzone.Check]

func findCheck[In any](_ context.Context, r *awsjson.Request, in In) (checkCall, error) {
	id := awshttp.Text(in, "HealthCheckId")
	c, err := hostedzone.LoadCheck(r.Tx, id)
	require(r, "healthcheck/"+id, opt.Value(c).Tags, in)
	if in, ok := any(in).(*model.UpdateHealthCheckRequest); ok && in.AlarmIdentifier != nil {
		r.Require(iam.Request{Action: "cloudwatch:DescribeAlarms"})
	}
	return checkCall{c, r.Tx}, err
}

func findChecks[In any](_ context.Context, r *awsjson.Request, in In) (checkListing, error) {
	l, err := findAll(r, &hostedzone.Checks, in)
	if in, ok := any(in).(*model.CreateHealthCheckRequest); ok && in.HealthCheckConfig.AlarmIdentifier != nil {
		r.Require(iam.Request{Action: "cloudwatch:DescribeAlarms"})
	}
	return l, err
}

func (s service) encodeCheck(c *hostedzone.Check) model.HealthCheck {
	config := &model.HealthCheckConfig{
		Type: c.Type, Inverted: &c.Inverted, Disabled: &c.Disabled, IPAddress: opt.NonZero(c.Address),
		Port: opt.NonZero(c.Port), FullyQualifiedDomainName: opt.NonZero(c.Host), ResourcePath: opt.NonZero(c.Path),
		SearchString: opt.NonZero(c.Search), RequestInterval: opt.NonZero(c.Interval), Regions: c.Regions,
		FailureThreshold: opt.NonZero(c.Threshold), InsufficientDataHealthStatus: c.WithoutData,
	}
	switch c.Type {
	case hostedzone.Calculated:
		config.ChildHealthChecks, config.HealthThreshold = c.Children, &c.HealthyChildren
	case hostedzone.OfAlarm:
		config.AlarmIdentifier = &model.AlarmIdentifier{Region: s.zones.Region, Name: c.Alarm}
	default:
		config.EnableSNI, config.MeasureLatency = &c.SNI, &c.MeasureLatency
	}
	return model.HealthCheck{
		Id: &c.ID, CallerReference: &c.Reference, HealthCheckVersion: &c.Version, HealthCheckConfig: config,
	}
}

// configure applies the settings that a request has.
func (s service) configure(c *hostedzone.Check, in *model.UpdateHealthCheckRequest) error {
	c.Inverted, c.Disabled = opt.Or(in.Inverted, c.Inverted), opt.Or(in.Disabled, c.Disabled)
	c.Address, c.Host = opt.Or(in.IPAddress, c.Address), opt.Or(in.FullyQualifiedDomainName, c.Host)
	c.Path, c.Search = opt.Or(in.ResourcePath, c.Path), opt.Or(in.SearchString, c.Search)
	c.Port, c.SNI = opt.Or(in.Port, c.Port), opt.Or(in.EnableSNI, c.SNI)
	c.Threshold = opt.Or(in.FailureThreshold, c.Threshold)
	c.HealthyChildren = opt.Or(in.HealthThreshold, c.HealthyChildren)
	c.WithoutData = cmp.Or(in.InsufficientDataHealthStatus, c.WithoutData)
	if in.ChildHealthChecks != nil {
		c.Children = slices.Compact(slices.Sorted(slices.Values(in.ChildHealthChecks)))
	}
	if in.Regions != nil {
		c.Regions = in.Regions
	}
	for _, member := range in.ResetElements {
		switch member {
		case "FullyQualifiedDomainName":
			c.Host = ""
		case "ResourcePath":
			c.Path = ""
		case "Regions":
			c.Regions = nil
		case "ChildHealthChecks":
			c.Children = nil
		}
	}
	if a := in.AlarmIdentifier; a != nil {
		c.Alarm = a.Name
		if a.Region != s.zones.Region {
			return invalid("The alarm must be in the region %s.", s.zones.Region)
		}
	}
	return nil
}

func (s service) createHealthCheck(
	_ context.Context, l checkListing, in *model.CreateHealthCheckRequest,
) (*model.CreateHealthCheckResponse, error) {
	c, h := &hostedzone.Check{ID: uuid.NewString(), Reference: in.CallerReference}, in.HealthCheckConfig
	c.Type = h.Type
	if c.Connects() {
		c.Interval, c.Threshold, c.MeasureLatency = opt.Or(h.RequestInterval, 30), 3, opt.Value(h.MeasureLatency)
	}
	if strings.HasPrefix(c.Type, "HTTPS") {
		c.Port, c.SNI = 443, true
	} else if strings.HasPrefix(c.Type, "HTTP") {
		c.Port = 80
	}
	err := s.configure(c, &model.UpdateHealthCheckRequest{
		Inverted: h.Inverted, Disabled: h.Disabled, IPAddress: h.IPAddress, Port: h.Port, EnableSNI: h.EnableSNI,
		FullyQualifiedDomainName: h.FullyQualifiedDomainName, ResourcePath: h.ResourcePath, Regions: h.Regions,
		SearchString: h.SearchString, FailureThreshold: h.FailureThreshold, HealthThreshold: h.HealthThreshold,
		ChildHealthChecks: h.ChildHealthChecks, AlarmIdentifier: h.AlarmIdentifier,
		InsufficientDataHealthStatus: h.InsufficientDataHealthStatus,
	})
	switch i := slices.IndexFunc(l.all, func(o *hostedzone.Check) bool { return o.Reference == c.Reference }); {
	case err != nil:
	case i < 0:
		err = s.zones.PutCheck(l.tx, c)
	// A retry with the same caller reference and settings returns the existing check.
	case reflect.DeepEqual(l.all[i].CheckConfig, c.CheckConfig):
		c = l.all[i]
	default:
		err = hostedzone.Refuse("HealthCheckAlreadyExists", "A different health check has this caller reference.")
	}
	return &model.CreateHealthCheckResponse{
		HealthCheck: new(s.encodeCheck(c)), Location: location("/healthcheck/" + c.ID),
	}, err
}

func (s service) updateHealthCheck(
	_ context.Context, c checkCall, in *model.UpdateHealthCheckRequest,
) (*model.UpdateHealthCheckResponse, error) {
	if opt.Or(in.HealthCheckVersion, c.Version) != c.Version {
		return nil, hostedzone.Refuse("HealthCheckVersionMismatch", "The health check has the version %d.", c.Version)
	}
	if err := s.configure(c.Check, in); err != nil {
		return nil, err
	}
	err := s.zones.PutCheck(c.tx, c.Check)
	return &model.UpdateHealthCheckResponse{HealthCheck: new(s.encodeCheck(c.Check))}, err
}

func (s service) getHealthCheck(
	_ context.Context, c checkCall, _ *model.GetHealthCheckRequest,
) (*model.GetHealthCheckResponse, error) {
	return &model.GetHealthCheckResponse{HealthCheck: new(s.encodeCheck(c.Check))}, nil
}

func (s service) getHealthCheckStatus(
	_ context.Context, c checkCall, _ *model.GetHealthCheckStatusRequest,
) (*model.GetHealthCheckStatusResponse, error) {
	all := []model.HealthCheckObservation{}
	status, err := hostedzone.Statuses.Get(c.tx.View, c.tx.Account, c.ID)
	if opt.Value(status).Report != "" {
		report := &model.StatusReport{Status: &status.Report, CheckedTime: awsjson.Seconds(status.Since)}
		all = append(all, model.HealthCheckObservation{Region: &s.zones.Region, StatusReport: report})
	}
	return &model.GetHealthCheckStatusResponse{HealthCheckObservations: all}, err
}

func deleteHealthCheck(
	_ context.Context, c checkCall, _ *model.DeleteHealthCheckRequest,
) (*model.DeleteHealthCheckResponse, error) {
	return &model.DeleteHealthCheckResponse{}, c.Delete(c.tx)
}

func getHealthCheckCount(
	_ context.Context, l checkListing, _ *model.GetHealthCheckCountRequest,
) (*model.GetHealthCheckCountResponse, error) {
	return &model.GetHealthCheckCountResponse{HealthCheckCount: new(int64(len(l.all)))}, nil
}

func (s service) listHealthChecks(
	_ context.Context, l checkListing, in *model.ListHealthChecksRequest,
) (*model.ListHealthChecksResponse, error) {
	page, next := l.page(in.Marker, func(c *hostedzone.Check) string { return c.ID })
	return &model.ListHealthChecksResponse{
		HealthChecks: opt.Map(page, s.encodeCheck), Marker: opt.NonZero(in.Marker), MaxItems: l.maxItems(),
		IsTruncated: new(next.ID != ""), NextMarker: opt.NonZero(next.ID),
	}, nil
}
