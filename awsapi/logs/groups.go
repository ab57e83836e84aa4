package logs

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/logs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
)

func createLogGroup(ctx context.Context, c call, in *model.CreateLogGroupRequest) (none, error) {
	if c.g.Exists() {
		return none{}, errs.New(errs.Exists, "ResourceAlreadyExistsException", "The specified log group already exists")
	}
	if key := opt.Value(in.KmsKeyId); key != "" {
		if err := c.SetKey(ctx, c.g, key); err != nil {
			return none{}, err
		}
	}
	c.g.Tags = preset.Of(ctx).Tags
	c.g.Class, c.g.Protected = cmp.Or(in.LogGroupClass, c.g.Class), opt.Value(in.DeletionProtectionEnabled)
	// Tagging also saves the new group.
	return changeTags(ctx, c, in)
}

func deleteLogGroup(_ context.Context, c call, _ *model.DeleteLogGroupRequest) (none, error) {
	return none{}, c.g.Delete(c.tx)
}

func putRetentionPolicy(_ context.Context, c call, in *model.PutRetentionPolicyRequest) (none, error) {
	return none{}, c.g.SetRetention(c.tx, in.RetentionInDays)
}

func deleteRetentionPolicy(_ context.Context, c call, _ *model.DeleteRetentionPolicyRequest) (none, error) {
	return none{}, c.g.SetRetention(c.tx, nil)
}

func associateKMSKey(ctx context.Context, c call, in *model.AssociateKmsKeyRequest) (none, error) {
	if err := c.SetKey(ctx, c.g, *in.KmsKeyId); err != nil {
		return none{}, err
	}
	return none{}, c.g.Save(c.tx)
}

func disassociateKMSKey(_ context.Context, c call, _ *model.DisassociateKmsKeyRequest) (none, error) {
	c.g.Key = ""
	return none{}, c.g.Save(c.tx)
}

func putDeletionProtection(_ context.Context, c call, in *model.PutLogGroupDeletionProtectionRequest) (none, error) {
	c.g.Protected = *in.DeletionProtectionEnabled
	return none{}, c.g.Save(c.tx)
}

// pageOf returns a page of the records that match. list returns the rows after a name.
func pageOf[T any](
	token string, limit *int, list func(after string) iter.Seq2[table.Row[T], error], match func(*T) bool,
) ([]*T, *string, error) {
	p, err := awshttp.NewPager[*T]("", token, opt.Or(limit, 50), errToken)
	if err != nil {
		return nil, nil, err
	}
	const maxRead = 8 << 20 // bytes
	read := 0
	for row, err := range list(p.After) {
		if err != nil {
			return nil, nil, err
		}
		if match(row.Record) && !p.Add(row.Record, row.Name) {
			break
		}
		if read += row.Size; read > maxRead {
			return p.Items, p.Token(row.Name), nil
		}
	}
	return p.Items, p.Next, nil
}

func (c *call) groups(prefix string) func(string) iter.Seq2[table.Row[loggroup.Group], error] {
	return func(after string) iter.Seq2[table.Row[loggroup.Group], error] {
		return loggroup.List(c.tx, table.Range{Prefix: prefix, After: after})
	}
}

// matchesFilter reports whether filter is empty or equal to value.
func matchesFilter(filter, value string) bool { return filter == "" || filter == value }

func describeLogGroups(
	ctx context.Context, c call, in *model.DescribeLogGroupsRequest,
) (*model.DescribeLogGroupsResponse, error) {
	part, names := opt.Value(in.LogGroupNamePattern), opt.Map(in.LogGroupIdentifiers, c.nameOf)
	if part != "" && in.LogGroupNamePrefix != "" {
		return nil, loggroup.Invalid("LogGroup name prefix and LogGroup name pattern are mutually exclusive parameters.")
	}
	page, next, err := pageOf(in.NextToken, in.Limit, c.groups(in.LogGroupNamePrefix), func(g *loggroup.Group) bool {
		return strings.Contains(g.Name, part) && matchesFilter(in.LogGroupClass, g.Class) &&
			(len(names) == 0 || slices.Contains(names, g.Name))
	})
	out := &model.DescribeLogGroupsResponse{LogGroups: []model.LogGroup{}, NextToken: next}
	for _, g := range page {
		name := c.ARN(g.Account, g.Name)
		item := model.LogGroup{
			LogGroupName: &g.Name, LogGroupArn: &name, Arn: new(name + ":*"), CreationTime: &g.Created,
			LogGroupClass: &g.Class, MetricFilterCount: &g.Filters,
		}
		if part == "" { // as in AWS, a search by name pattern omits these fields
			stored, err := c.Events.Stored(ctx, g.GroupID)
			if err != nil {
				return nil, err
			}
			item.StoredBytes, item.DeletionProtectionEnabled = &stored, &g.Protected
			item.RetentionInDays, item.KmsKeyId = opt.NonZero(g.Retention), opt.NonZero(g.Key)
		}
		out.LogGroups = append(out.LogGroups, item)
	}
	return out, err
}

func listLogGroups(_ context.Context, c call, in *model.ListLogGroupsRequest) (*model.ListLogGroupsResponse, error) {
	parts := strings.Split(in.LogGroupNamePattern, "|")
	page, next, err := pageOf(in.NextToken, in.Limit, c.groups(""), func(g *loggroup.Group) bool {
		// Prepending "^" makes a pattern that starts with "^" match only as a prefix.
		return matchesFilter(in.LogGroupClass, g.Class) &&
			slices.ContainsFunc(parts, func(part string) bool { return strings.Contains("^"+g.Name, part) })
	})
	out := &model.ListLogGroupsResponse{LogGroups: []model.LogGroupSummary{}, NextToken: next}
	for _, g := range page {
		out.LogGroups = append(out.LogGroups, model.LogGroupSummary{
			LogGroupName: &g.Name, LogGroupArn: new(c.ARN(g.Account, g.Name)), LogGroupClass: &g.Class,
		})
	}
	return out, err
}

// tagsOf returns the tags that a request sets and removes.
func tagsOf(in any) (set map[string]string, removed []string) {
	switch in := in.(type) {
	case *model.CreateLogGroupRequest:
		set = in.Tags
	case *model.TagLogGroupRequest:
		set = in.Tags
	case *model.TagResourceRequest:
		set = in.Tags
	case *model.UntagLogGroupRequest:
		removed = in.Tags
	case *model.UntagResourceRequest:
		removed = in.TagKeys
	}
	return set, removed
}

func changeTags[In any](_ context.Context, c call, in In) (none, error) {
	set, removed := tagsOf(in)
	return none{}, c.g.Tag(c.tx, set, removed)
}

func listTagsForResource(
	_ context.Context, c call, _ *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResponse, error) {
	return &model.ListTagsForResourceResponse{Tags: maps.Collect(maps.All(c.g.Tags))}, nil
}

func listTagsLogGroup(
	_ context.Context, c call, _ *model.ListTagsLogGroupRequest,
) (*model.ListTagsLogGroupResponse, error) {
	return &model.ListTagsLogGroupResponse{Tags: maps.Collect(maps.All(c.g.Tags))}, nil
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	name := change.Resource.String()
	if len(change.Add) == 0 {
		return "UntagResource", &model.UntagResourceRequest{ResourceArn: name, TagKeys: change.Remove}
	}
	in := &model.TagResourceRequest{ResourceArn: name, Tags: map[string]string{}}
	for _, t := range change.Add {
		in.Tags[t.Key] = t.Value
	}
	return "TagResource", in
}
