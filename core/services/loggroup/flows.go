package loggroup

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
)

// flowBatch is a number of records that always fits in a batch.
const flowBatch = 1000

// DeliverFlows writes VPC flow log records to a log group, as flowlog.Service.ToGroup. It creates the group and the
// streams if they are missing.
func (s *Service) DeliverFlows(ctx context.Context, f *flowlog.File, streams map[string][]flowlog.Line) error {
	source := arn.Format("ec2", s.Region, f.Account, "vpc-flow-log/"+f.FlowLog)
	session, err := s.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: flowlog.RoleService, Account: f.Account, Role: f.Role, Session: "vpc-flow-logging+" + f.Account,
		Context: map[string][]string{"aws:sourcearn": {source}},
	})
	if err != nil {
		return err
	}
	who := session.Principal
	who.ContextKeys = iam.RequestKeys{"aws:requestedregion": {s.Region}, "aws:securetransport": {"true"}}
	who.Budget = new(iam.Budget)
	err = s.Tables.Update(ctx, f.Account, func(tx table.Tx) error {
		g, err := Load(tx, f.Group)
		if err != nil || g.Exists() {
			return err
		}
		if err := s.authorize(ctx, tx, who, "logs:CreateLogGroup", g, ""); err != nil {
			return err
		}
		return g.Save(tx)
	})
	for name, lines := range streams {
		if err != nil {
			break
		}
		err = s.Tables.Update(ctx, f.Account, func(tx table.Tx) error {
			return s.putFlows(ctx, tx, who, f.Group, name, lines)
		})
	}
	return err
}

func (s *Service) putFlows(
	ctx context.Context, tx table.Tx, who iam.Principal, group, stream string, lines []flowlog.Line,
) error {
	g, err := Load(tx, group)
	if !g.Exists() {
		return cmp.Or[error](err, ErrNotFound)
	}
	if err := s.authorize(ctx, tx, who, putEvents, g, stream); err != nil {
		return err
	}
	if _, err = s.Events.Stream(ctx, g.GroupID, stream); errors.Is(err, logstore.ErrNoStream) {
		if err = s.authorize(ctx, tx, who, createStream, g, stream); err == nil {
			err = s.CreateStream(ctx, g, stream)
		}
	}
	// A concurrent delivery may have created the stream.
	if err != nil && !errors.Is(err, logstore.ErrStreamExists) {
		return err
	}
	events := opt.Map(lines, func(l flowlog.Line) logstore.Event {
		return logstore.Event{Position: logstore.Position{Time: l.Start.UnixMilli()}, Message: l.Text}
	})
	slices.SortStableFunc(events, byTime)
	// Clamp timestamps: a record that covers a long gap could exceed a batch's allowed time span.
	for i := range events {
		events[i].Time = max(events[i].Time, events[len(events)-1].Time-day/2)
	}
	for batch := range slices.Chunk(events, flowBatch) {
		if _, err := s.Put(ctx, tx, g, stream, batch); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) authorize(
	ctx context.Context, tx table.Tx, who iam.Principal, action string, g *Group, stream string,
) error {
	q, err := s.Permission(tx, action, g, stream, tags.Conditions{})
	if err != nil {
		return err
	}
	q.Principal = who
	return s.IAM.Authorize(ctx, q)
}
