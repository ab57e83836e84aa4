package route53

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/route53/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
)

func decodeRecordSet(in *model.ResourceRecordSet) (r *hostedzone.RecordSet, err error) {
	r = &hostedzone.RecordSet{
		Type: in.Type, TTL: in.TTL, SetID: in.SetIdentifier, Weight: in.Weight, Failover: in.Failover,
		Multivalue: opt.Value(in.MultiValueAnswer), HealthCheck: opt.Value(in.HealthCheckId),
		Values: opt.Map(in.ResourceRecords, func(r model.ResourceRecord) string { return *r.Value }),
	}
	r.Name, err = parseName(*in.Name, "InvalidChangeBatch")
	if a := in.AliasTarget; a != nil && err == nil {
		r.Alias = &hostedzone.Alias{Zone: bare(*a.HostedZoneId), EvaluateHealth: *a.EvaluateTargetHealth}
		r.Alias.Name, err = parseName(*a.DNSName, "InvalidChangeBatch")
	}
	return r, err
}

func encodeRecordSet(r *hostedzone.RecordSet) model.ResourceRecordSet {
	out := model.ResourceRecordSet{
		Name: new(string(r.Name)), Type: r.Type, TTL: r.TTL, SetIdentifier: r.SetID, Weight: r.Weight,
		Failover: r.Failover, MultiValueAnswer: opt.NonZero(r.Multivalue), HealthCheckId: opt.NonZero(r.HealthCheck),
	}
	for _, v := range r.Values {
		out.ResourceRecords = append(out.ResourceRecords, model.ResourceRecord{Value: &v})
	}
	if a := r.Alias; a != nil {
		out.AliasTarget = &model.AliasTarget{
			HostedZoneId: &a.Zone, DNSName: new(string(a.Name)), EvaluateTargetHealth: &a.EvaluateHealth,
		}
	}
	return out
}

func (s service) changeResourceRecordSets(
	ctx context.Context, c zoneCall, in *model.ChangeResourceRecordSetsRequest,
) (*model.ChangeResourceRecordSetsResponse, error) {
	var changes []hostedzone.Change
	for _, given := range in.ChangeBatch.Changes {
		r, err := decodeRecordSet(given.ResourceRecordSet)
		if err != nil {
			return nil, err
		}
		changes = append(changes, hostedzone.Change{Action: given.Action, RecordSet: r})
	}
	return &model.ChangeResourceRecordSetsResponse{ChangeInfo: c.change(in.ChangeBatch.Comment)},
		s.zones.Apply(ctx, c.tx, c.Zone, changes)
}

func listResourceRecordSets(
	_ context.Context, c zoneCall, in *model.ListResourceRecordSetsRequest,
) (*model.ListResourceRecordSetsResponse, error) {
	if in.StartRecordType != "" && in.StartRecordName == "" {
		return nil, invalid("The input is not valid: a type needs a name.")
	}
	name, badName := parseName(cmp.Or(in.StartRecordName, string(c.Name)), hostedzone.InvalidInput)
	limit, err := limitOf(in.MaxItems, 300)
	if err = cmp.Or(err, badName); err != nil {
		return nil, err
	}
	out := &model.ListResourceRecordSetsResponse{
		ResourceRecordSets: []model.ResourceRecordSet{}, IsTruncated: new(false), MaxItems: new(strconv.Itoa(limit)),
	}
	from := &hostedzone.RecordSet{Name: name, Type: in.StartRecordType, SetID: in.StartRecordIdentifier}
	for row, err := range c.RecordSets(c.tx, from) {
		if err != nil {
			return nil, err
		}
		r := encodeRecordSet(row.Record)
		if len(out.ResourceRecordSets) == limit {
			out.IsTruncated, out.NextRecordName, out.NextRecordType = new(true), r.Name, &r.Type
			out.NextRecordIdentifier = opt.NonZero(r.SetIdentifier)
			break
		}
		out.ResourceRecordSets = append(out.ResourceRecordSets, r)
	}
	return out, nil
}

// change holds the data encoded in a change ID. Changes are not stored: a client learns the ID only after the commit,
// so the change is in effect on every server that has caught up with the commits so far.
type change struct {
	account string
	private bool
	micros  int64 // Unix time in microseconds
}

func (c change) id() string {
	sum := crc32.ChecksumIEEE(fmt.Append(nil, c.account, c.private, c.micros))
	return fmt.Sprintf("C%014X%08X", c.micros, sum)
}

func (c change) info(status string, comment *string) *model.ChangeInfo {
	return &model.ChangeInfo{
		Id: new("/change/" + c.id()), Status: &status, Comment: comment,
		SubmittedAt: &awsjson.Time{Time: time.UnixMicro(c.micros).UTC()},
	}
}

func (c zoneCall) change(comment *string) *model.ChangeInfo {
	return change{c.tx.Account, c.Private(), time.Now().UnixMicro()}.info("PENDING", comment)
}

func findChange(_ context.Context, r *awsjson.Request, in *model.GetChangeRequest) (change, error) {
	id, c := bare(in.Id), change{account: r.Who.AccountID}
	require(r, "change/"+id, nil, in)
	_, _ = fmt.Sscanf(id, "C%14X", &c.micros) // a malformed ID fails the comparison below
	// The ID holds the private flag only in its checksum, so try both values.
	for _, c.private = range []bool{false, true} {
		if c.id() == id {
			return c, nil
		}
	}
	return c, hostedzone.Refuse("NoSuchChange", "Could not find resource with ID: %s", errs.Clip(id))
}

func (s service) getChange(ctx context.Context, c change, _ *model.GetChangeRequest) (*model.GetChangeResponse, error) {
	status := "PENDING"
	if s.zones.InSync(ctx, c.account, c.private) {
		status = "INSYNC"
	}
	return &model.GetChangeResponse{ChangeInfo: c.info(status, nil)}, nil
}
