package iam

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Reports are not stored. They are generated when they are fetched, so they are ready at once and never out of date.

// reportLifetime is how long a credential report can be fetched after it was asked for.
const reportLifetime = 4 * time.Hour

const reportColumns = "user,arn,user_creation_time,password_enabled,password_last_used,password_last_changed,password_next_rotation,mfa_active," +
	"access_key_1_active,access_key_1_last_rotated,access_key_1_last_used_date,access_key_1_last_used_region,access_key_1_last_used_service," +
	"access_key_2_active,access_key_2_last_rotated,access_key_2_last_used_date,access_key_2_last_used_region,access_key_2_last_used_service," +
	"cert_1_active,cert_1_last_rotated,cert_2_active,cert_2_last_rotated"

func (s *server) generateCredentialReport(
	ctx context.Context, c *call, _ *model.GenerateCredentialReportRequest,
) (*model.GenerateCredentialReportResponse, error) {
	if a, err := s.iam.Account(ctx, c.Account()); err != nil || c.Time.Sub(a.Reported) < reportLifetime {
		return &model.GenerateCredentialReportResponse{State: new("COMPLETE")}, err
	}
	out := &model.GenerateCredentialReportResponse{
		State: new("STARTED"), Description: new("No report exists. Starting a new report generation task"),
	}
	return out, s.iam.SetReported(ctx, c.Account(), c.Time)
}

func (s *server) getCredentialReport(
	ctx context.Context, c *call, _ *model.GetCredentialReportRequest,
) (*model.GetCredentialReportResponse, error) {
	switch a, err := s.iam.Account(ctx, c.Account()); {
	case err != nil:
		return nil, err
	// Reported is the Unix epoch if no report was ever requested.
	case a.Reported.Unix() == 0:
		return nil, &queryerr.Error{
			Status: 410, Code: "ReportNotPresent",
			Message: "There is no credential report. Call GenerateCredentialReport.",
		}
	case c.Time.Sub(a.Reported) >= reportLifetime:
		return nil, &queryerr.Error{
			Status: 410, Code: "ReportExpired",
			Message: "The credential report has expired. Call GenerateCredentialReport.",
		}
	}
	users, err := s.iam.ListUsers(ctx, c.Account())
	rows := [][]string{strings.Split(reportColumns, ",")}
	for _, u := range users {
		if u.Owner {
			rows = slices.Insert(rows, 1, s.reportRow(ctx, c, u, "<root_account>"))
		} else {
			rows = append(rows, s.reportRow(ctx, c, u, u.Name))
		}
	}
	var b bytes.Buffer
	if err == nil {
		err = csv.NewWriter(&b).WriteAll(rows)
	}
	return &model.GetCredentialReportResponse{
		Content: bytes.TrimSpace(b.Bytes()), ReportFormat: new("text/csv"), GeneratedTime: &c.Time,
	}, err
}

func (s *server) reportRow(ctx context.Context, c *call, u iam.User, name string) []string {
	date := func(t time.Time) string {
		if t.IsZero() {
			return "N/A"
		}
		return t.UTC().Format("2006-01-02T15:04:05-07:00")
	}
	used, next := "N/A", time.Time{}
	if u.Login != nil {
		used = "no_information"
		if val(u.Account.Passwords).MaxAge > 0 {
			next = u.Login.Changed.AddDate(0, 0, u.Account.Passwords.MaxAge)
		}
	}
	if !u.PasswordUsed.IsZero() {
		used = date(u.PasswordUsed)
	}
	row := []string{
		name, u.ARN, date(u.Created), strconv.FormatBool(u.Login != nil), used, date(val(u.Login).Changed), date(next),
		strconv.FormatBool(u.HasMFA),
	}
	// The report always has columns for two keys and two certificates, so pad both lists.
	for _, id := range append(u.AccessKeys, "", "")[:2] {
		k, err := s.iam.AccessKey(ctx, id)
		c.recordLookupError(err)
		last := s.lastUsed(ctx, c, id)
		row = append(row, strconv.FormatBool(err == nil && !k.Off), date(k.Created), date(val(last.LastUsedDate)),
			*last.Region, *last.ServiceName)
	}
	for _, k := range append(publicKeys(u, false), iam.PublicKey{Off: true}, iam.PublicKey{Off: true})[:2] {
		row = append(row, strconv.FormatBool(!k.Off), date(k.Created))
	}
	return row
}

// serviceNames holds AWS's names of the services whose use is recorded.
var serviceNames = map[string]string{
	"s3": "Amazon S3", "ec2": "Amazon EC2", "iam": "AWS Identity and Access Management",
	"sts": "AWS Security Token Service", "kms": "AWS Key Management Service", "organizations": "AWS Organizations",
	"cloudtrail": "AWS CloudTrail",
}

// generateServiceLastAccessedDetails returns a job ID that encodes the entity ID and the time, so no job has to be
// stored.
func (s *server) generateServiceLastAccessedDetails(
	_ context.Context, c *call, _ *model.GenerateServiceLastAccessedDetailsRequest,
) (*model.GenerateServiceLastAccessedDetailsResponse, error) {
	return &model.GenerateServiceLastAccessedDetailsResponse{
		JobId: new(fmt.Sprintf("%s-%014d", c.entity.ID, c.Time.UnixMilli())),
	}, nil
}

// lookupJob decodes a last-accessed job ID. It returns the entity that the report covers, the users and roles that hold
// that entity's permissions, and the job's creation time.
func (s *server) lookupJob(
	ctx context.Context, c *call, id string,
) (of iam.Entity, actors []iam.Entity, created time.Time, err error) {
	entity, at, _ := strings.Cut(id, "-")
	// 44 bits of milliseconds keep a forged time within four-digit years.
	millis, err := strconv.ParseInt(at, 10, 44)
	of, absent := s.iam.EntityByID(ctx, c.Account(), entity)
	c.recordLookupError(absent)
	if absent != nil || err != nil {
		return of, nil, created, errs.New(errs.NotFound, iam.NoSuchEntity, "The job %s cannot be found.", id)
	}
	holders, _, absent := s.iam.PolicyHolders(ctx, c.Account(), of.ARN)
	c.recordLookupError(absent)
	has := map[iam.Holder]bool{}
	for _, e := range append(holders, of) {
		has[e.Holder()] = true
		if e.Kind == iam.KindRole {
			actors = append(actors, e)
		}
	}
	users, err := s.iam.ListUsers(ctx, c.Account())
	for _, u := range users {
		if has[u.Holder()] || slices.ContainsFunc(u.Groups, func(g string) bool {
			return has[iam.Holder{Kind: iam.KindGroup, Account: u.AccountID, Name: g}]
		}) {
			actors = append(actors, u.Entity)
		}
	}
	return of, actors, time.UnixMilli(millis), err
}

// lastCall returns when an entity last used a service, or nil.
func (s *server) lastCall(ctx context.Context, c *call, e iam.Entity, service string) *time.Time {
	for _, u := range c.uses(ctx, e.ID) {
		if u.Service == service {
			return opt.NonZero(u.Time)
		}
	}
	return nil
}

func (s *server) getServiceLastAccessedDetails(
	ctx context.Context, c *call, in *model.GetServiceLastAccessedDetailsRequest,
) (*model.GetServiceLastAccessedDetailsResponse, error) {
	of, actors, created, err := s.lookupJob(ctx, c, *in.JobId)
	if err != nil {
		return nil, err
	}
	allowed := slices.DeleteFunc(slices.Collect(maps.Keys(serviceNames)), func(service string) bool {
		// A concurrently deleted entity is treated as having no grants.
		grants, absent := s.iam.Grants(ctx, of.Holder(), service)
		c.recordLookupError(absent)
		return grants == nil
	})
	out := &model.GetServiceLastAccessedDetailsResponse{
		JobStatus: new("COMPLETED"), JobType: new("SERVICE_LEVEL"), JobCreationDate: &created,
		JobCompletionDate: &c.Time,
	}
	out.ServicesLastAccessed, out.IsTruncated, out.Marker = page(c, allowed, same,
		func(service string) model.ServiceLastAccessed {
			m := model.ServiceLastAccessed{
				ServiceName: new(serviceNames[service]), ServiceNamespace: &service, TotalAuthenticatedEntities: new(0),
			}
			for _, e := range actors {
				if at := s.lastCall(ctx, c, e, service); at != nil {
					*m.TotalAuthenticatedEntities++
					if at.After(val(m.LastAuthenticated)) {
						m.LastAuthenticated, m.LastAuthenticatedEntity, m.LastAuthenticatedRegion =
							at, &e.ARN, &s.region
					}
				}
			}
			return m
		})
	return out, nil
}

func (s *server) getServiceLastAccessedDetailsWithEntities(
	ctx context.Context, c *call, in *model.GetServiceLastAccessedDetailsWithEntitiesRequest,
) (*model.GetServiceLastAccessedDetailsWithEntitiesResponse, error) {
	_, actors, created, err := s.lookupJob(ctx, c, *in.JobId)
	out := &model.GetServiceLastAccessedDetailsWithEntitiesResponse{
		JobStatus: new("COMPLETED"), JobCreationDate: &created, JobCompletionDate: &c.Time,
	}
	out.EntityDetailsList, out.IsTruncated, out.Marker = page(c, actors, byName,
		func(e iam.Entity) model.EntityDetails {
			info := &model.EntityInfo{
				Arn: &e.ARN, Name: &e.Name, Type: new(strings.ToUpper(e.Kind.String())), Id: &e.ID, Path: &e.Path,
			}
			return model.EntityDetails{EntityInfo: info, LastAuthenticated: s.lastCall(ctx, c, e, *in.ServiceNamespace)}
		})
	return out, err
}

func (s *server) listPoliciesGrantingServiceAccess(
	ctx context.Context, c *call, in *model.ListPoliciesGrantingServiceAccessRequest,
) (*model.ListPoliciesGrantingServiceAccessResponse, error) {
	out := &model.ListPoliciesGrantingServiceAccessResponse{IsTruncated: new(false)}
	for _, service := range in.ServiceNamespaces {
		grants, err := s.iam.Grants(ctx, c.target, service)
		if err != nil {
			return nil, err
		}
		out.PoliciesGrantingServiceAccess = append(out.PoliciesGrantingServiceAccess,
			model.ListPoliciesGrantingServiceAccessEntry{
				ServiceNamespace: &service, Policies: opt.Map(grants, encodeGrant),
			})
	}
	return out, nil
}

func encodeGrant(g iam.Grant) model.PolicyGrantingServiceAccess {
	// Only inline policies have a holder. A managed policy's Name is its ARN.
	if g.Holder.Kind == 0 {
		return model.PolicyGrantingServiceAccess{
			PolicyName: encodeAttached(g.Name).PolicyName, PolicyType: new("MANAGED"), PolicyArn: &g.Name,
		}
	}
	return model.PolicyGrantingServiceAccess{
		PolicyName: &g.Name, PolicyType: new("INLINE"), EntityType: new(strings.ToUpper(g.Holder.Kind.String())),
		EntityName: &g.Holder.Name,
	}
}
