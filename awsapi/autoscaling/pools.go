package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func putWarmPool(ctx context.Context, c *call, in *model.PutWarmPoolType) (*model.PutWarmPoolAnswer, error) {
	return &model.PutWarmPoolAnswer{}, c.AutoScaling.PutPool(ctx, c.caller(), c.group, func(p *autoscaling.WarmPool) {
		// Settings that the request omits keep their values.
		assign(&p.Min, in.MinSize)
		assign(&p.State, in.PoolState)
		p.Reuse = cmp.Or(opt.Value(in.InstanceReusePolicy).ReuseOnScaleIn, p.Reuse)
		p.MaxPrepared = cmp.Or(in.MaxGroupPreparedCapacity, p.MaxPrepared)
	})
}

func deleteWarmPool(ctx context.Context, c *call, in *model.DeleteWarmPoolType) (*model.DeleteWarmPoolAnswer, error) {
	return &model.DeleteWarmPoolAnswer{}, c.AutoScaling.DeletePool(ctx, c.group, opt.Value(in.ForceDelete))
}

func describeWarmPool(
	ctx context.Context, c *call, in *model.DescribeWarmPoolType,
) (*model.DescribeWarmPoolAnswer, error) {
	g, err := c.find(ctx, *in.AutoScalingGroupName)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(g.Members, func(a, b *autoscaling.Member) int { return strings.Compare(a.ID, b.ID) })
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.Instance]) error {
		for _, m := range g.Members {
			if m.IsWarm() {
				p.add(c.encodeMember(m), m.ID)
			}
		}
		return nil
	})
	return &model.DescribeWarmPoolAnswer{
		WarmPoolConfiguration: encodePool(g.Pool), Instances: items, NextToken: next,
	}, err
}

func encodePool(p *autoscaling.WarmPool) *model.WarmPoolConfiguration {
	if p == nil {
		return nil
	}
	out := &model.WarmPoolConfiguration{MinSize: &p.Min, MaxGroupPreparedCapacity: p.MaxPrepared, PoolState: &p.State}
	if p.Reuse != nil {
		out.InstanceReusePolicy = &model.InstanceReusePolicy{ReuseOnScaleIn: p.Reuse}
	}
	if p.Deleting {
		out.Status = new("PendingDelete")
	}
	return out
}
