package route53

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/route53/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
)

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: hostedzone.InvalidInput, Message: "The tag key {key} is specified more than once."},
	Reserved:  tags.Refusal{Reason: hostedzone.InvalidInput, Message: "Tag keys cannot start with aws:."},
	TooMany:   tags.Refusal{Reason: hostedzone.InvalidInput, Message: "A resource can have at most 50 tags."},
}

func decodeTags(list []model.Tag) []tags.Tag {
	return opt.Map(list, func(t model.Tag) tags.Tag { return tags.Tag{Key: *t.Key, Value: opt.Value(t.Value)} })
}

func encodeTags(list []tags.Tag) []model.Tag {
	return opt.Map(list, func(t tags.Tag) model.Tag { return model.Tag{Key: &t.Key, Value: &t.Value} })
}

// tagged is a zone or a health check.
type tagged struct {
	kind, id string
	tags     *map[string]string
	save     func() error
}

func loadTagged(r *awsjson.Request, id string, in any) (t tagged, err error) {
	switch t = (tagged{kind: awshttp.Text(in, "ResourceType"), id: bare(id)}); t.kind {
	case "hostedzone":
		var z *hostedzone.Zone
		if z, err = loadZone(r.Tx, t.id); err == nil {
			t.tags, t.save = &z.Tags, func() error { return hostedzone.Zones.Put(r.Tx, z.ID, z) }
		}
	case "healthcheck":
		var c *hostedzone.Check
		if c, err = hostedzone.LoadCheck(r.Tx, t.id); err == nil {
			t.tags, t.save = &c.Tags, func() error { return hostedzone.Checks.Put(r.Tx, c.ID, c) }
		}
	default:
		err = invalid("This server has no resources of the type %s.", t.kind)
	}
	require(r, t.kind+"/"+t.id, opt.Value(t.tags), in)
	return t, err
}

func findTagged[In any](_ context.Context, r *awsjson.Request, in In) (tagged, error) {
	return loadTagged(r, awshttp.Text(in, "ResourceId"), in)
}

func findAllTagged(
	_ context.Context, r *awsjson.Request, in *model.ListTagsForResourcesRequest,
) (all []tagged, _ error) {
	for _, id := range in.ResourceIds {
		t, err := loadTagged(r, id, in)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

func (t tagged) encode() model.ResourceTagSet {
	return model.ResourceTagSet{ResourceType: &t.kind, ResourceId: &t.id, Tags: encodeTags(tags.FromMap(*t.tags))}
}

func changeTagsForResource(
	_ context.Context, t tagged, in *model.ChangeTagsForResourceRequest,
) (_ *model.ChangeTagsForResourceResponse, err error) {
	for _, key := range in.RemoveTagKeys {
		delete(*t.tags, key)
	}
	if *t.tags, err = tagRules.Add(*t.tags, decodeTags(in.AddTags)); err != nil {
		return nil, err
	}
	return &model.ChangeTagsForResourceResponse{}, t.save()
}

func listTagsForResource(
	_ context.Context, t tagged, _ *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResponse, error) {
	return &model.ListTagsForResourceResponse{ResourceTagSet: new(t.encode())}, nil
}

func listTagsForResources(
	_ context.Context, all []tagged, _ *model.ListTagsForResourcesRequest,
) (*model.ListTagsForResourcesResponse, error) {
	return &model.ListTagsForResourcesResponse{ResourceTagSets: opt.Map(all, tagged.encode)}, nil
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	kind, id, _ := strings.Cut(change.Resource.Resource, "/")
	return "ChangeTagsForResource", &model.ChangeTagsForResourceRequest{
		ResourceType: kind, ResourceId: id, AddTags: encodeTags(change.Add), RemoveTagKeys: change.Remove,
	}
}
