package ec2api

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

type fastLaunch = model.DescribeFastLaunchImagesSuccessItem

var fastLaunchFilters = filter.Set[fastLaunch]{
	Fields: filter.Fields[fastLaunch](filterNames("DescribeFastLaunchImages"), nil),
}

// minParallelLaunches is AWS's lower limit of MaxParallelLaunches.
const minParallelLaunches = 6

func encodeFastLaunch(img *records.Image) *fastLaunch {
	f := img.FastLaunch
	return &fastLaunch{
		ImageId: &img.ID, OwnerId: &img.Account, ResourceType: new("snapshot"), State: &f.State,
		StateTransitionReason: new(cmp.Or(f.Problem, "Client.UserInitiated")),
		StateTransitionTime:   new(records.Time(f.Changed)),
	}
}

// enableFastLaunch warms an image (saves a booted VM from which launches resume), for the instance type of the launch
// template if there is one. One saved VM serves any number of launches, so the requested target counts are always met.
func (s *Server) enableFastLaunch(
	ctx context.Context, c *Call, in *model.EnableFastLaunchRequest,
) (*model.EnableFastLaunchResult, error) {
	id, instanceType := opt.Value(in.ImageId), ""
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	if n := in.MaxParallelLaunches; n != nil && *n < minParallelLaunches {
		return nil, queryerr.Low("maxParallelLaunches", *n, minParallelLaunches)
	}
	if in.LaunchTemplate != nil {
		_, v, err := s.cfg.Launch.TemplateVersion(ctx, c.Account(), c.params().Take("LaunchTemplate"))
		if err != nil {
			return nil, err
		}
		instanceType = v.Parameters["InstanceType"]
	}
	if err := s.mayWarm(ctx, c, id, cmp.Or(instanceType, image.WarmType)); err != nil {
		return nil, s.encodeDenial(c, err)
	}
	img, err := s.cfg.Images.EnableFastLaunch(ctx, c.Account(), id, instanceType)
	if err != nil {
		return nil, err
	}
	return (*model.EnableFastLaunchResult)(encodeFastLaunch(img)), nil
}

// mayWarm returns an error unless the caller may launch the instance that warms an image, as AWS checks by a dry run.
func (s *Server) mayWarm(ctx context.Context, c *Call, id, instanceType string) error {
	if c.Who.Unrestricted() {
		return nil
	}
	if _, err := s.cfg.Images.Image(ctx, c.Account(), id); err != nil {
		return ec2policy.StoreFailure(err) // the action reports an image that does not exist
	}
	params := launch.Parameters{"ImageId": id, "InstanceType": instanceType, "MinCount": "1", "MaxCount": "1"}
	for name, value := range c.params().Take("LaunchTemplate") {
		params["LaunchTemplate."+name] = value
	}
	l, err := s.cfg.Launch.Resolve(ctx, launch.Request{Caller: s.caller(c), Parameters: params})
	if err != nil {
		return err
	}
	return s.cfg.Launch.Authorize(ctx, s.caller(c), l)
}

func (s *Server) disableFastLaunch(
	ctx context.Context, c *Call, in *model.DisableFastLaunchRequest,
) (*model.DisableFastLaunchResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	out := encodeFastLaunch(&records.Image{
		ID: id, Account: c.Account(),
		FastLaunch: &records.FastLaunch{State: records.FastDisabling, Changed: c.Time.UnixMilli()},
	})
	return (*model.DisableFastLaunchResult)(out), s.cfg.Images.DisableFastLaunch(ctx, c.Account(), id)
}

func (s *Server) describeFastLaunchImages(
	ctx context.Context, c *Call, in *model.DescribeFastLaunchImagesRequest,
) (*model.DescribeFastLaunchImagesResult, error) {
	show := func(img *records.Image, _ tags.Set) (fastLaunch, bool) {
		if img.FastLaunch == nil {
			// Without a State, the item is hidden below. Naming such an image then gives an empty list instead of an
			// error.
			return fastLaunch{ImageId: &img.ID}, !img.Recycled && img.Deregistered == 0
		}
		return *encodeFastLaunch(img), true
	}
	l := listing[fastLaunch]{
		source: recordSource(ctx, c, []string{"self"}, s.cfg.Images.Each, show),
		kind:   ids.Image, asked: in.ImageIds, filters: fastLaunchFilters,
		id: func(f *fastLaunch) string { return *f.ImageId }, hidden: func(f *fastLaunch) bool {
			return f.State == nil
		},
	}
	page, next, err := l.page(c)
	return &model.DescribeFastLaunchImagesResult{FastLaunchImages: page, NextToken: next}, err
}
