package ec2api

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

var templateFilters = filter.Set[model.LaunchTemplate]{
	Tags:   func(t *model.LaunchTemplate) map[string]string { return tagMap(t.Tags) },
	Fields: filter.Fields[model.LaunchTemplate](filterNames("DescribeLaunchTemplates"), nil),
}

var templateVersionFilters = filter.Set[model.LaunchTemplateVersion]{
	Fields: filter.Fields[model.LaunchTemplateVersion](filterNames("DescribeLaunchTemplateVersions"), map[string]string{
		"is-default-version":        "DefaultVersion",
		"ebs-optimized":             "LaunchTemplateData.EbsOptimized",
		"http-endpoint":             "LaunchTemplateData.MetadataOptions.HttpEndpoint",
		"http-protocol-ipv4":        "LaunchTemplateData.MetadataOptions.HttpEndpoint",
		"http-tokens":               "LaunchTemplateData.MetadataOptions.HttpTokens",
		"host-resource-group-arn":   "LaunchTemplateData.Placement.HostResourceGroupArn",
		"iam-instance-profile":      "LaunchTemplateData.IamInstanceProfile.Arn",
		"image-id":                  "LaunchTemplateData.ImageId",
		"instance-type":             "LaunchTemplateData.InstanceType",
		"kernel-id":                 "LaunchTemplateData.KernelId",
		"license-configuration-arn": "LaunchTemplateData.LicenseSpecifications.LicenseConfigurationArn",
		"network-card-index":        "LaunchTemplateData.NetworkInterfaces.NetworkCardIndex",
		"ram-disk-id":               "LaunchTemplateData.RamDiskId",
	}),
}

// decodeParams decodes already validated query parameters into the model struct T.
func decodeParams[T any, P query.Decodes[T]](p launch.Parameters) (*T, error) {
	form, err := query.EC2.Form("", p)
	if err != nil {
		return nil, err
	}
	out, d := new(T), query.NewDecoder(form)
	P(out).DecodeQuery(d, d.Root())
	return out, nil
}

func encodeTemplate(t launchtemplate.Template) *model.LaunchTemplate {
	return &model.LaunchTemplate{
		LaunchTemplateId: &t.ID, LaunchTemplateName: &t.Name, CreateTime: &t.Created, CreatedBy: &t.CreatedBy,
		DefaultVersionNumber: &t.Default, LatestVersionNumber: new(t.Latest()), Tags: encodeTags(t.Tags),
		Operator: ownOperator(),
	}
}

// encodeTemplateVersion returns a version. With resolveAlias, it shows the image that an SSM parameter resolves to.
func (s *Server) encodeTemplateVersion(
	ctx context.Context, c *Call, t launchtemplate.Template, v launchtemplate.Version, resolveAlias *bool,
) (*model.LaunchTemplateVersion, error) {
	if opt.Value(resolveAlias) {
		v.Parameters = maps.Clone(v.Parameters)
		// ReplaceImageAlias edits the map in place. Only a metadata store failure fails the request.
		if err := s.cfg.Launch.ReplaceImageAlias(ctx, c.Who, v.Parameters); ec2policy.StoreFailure(err) != nil {
			return nil, err // a parameter that does not exist is shown by its name
		}
	}
	data, err := decodeParams[model.RequestLaunchTemplateData](v.Parameters)
	if err != nil {
		return nil, err
	}
	out := &model.LaunchTemplateVersion{
		LaunchTemplateId: &t.ID, LaunchTemplateName: &t.Name, VersionNumber: &v.Number,
		VersionDescription: opt.NonZero(v.Description), CreateTime: &v.Created, CreatedBy: &v.CreatedBy,
		DefaultVersion: new(v.Number == t.Default), Operator: ownOperator(),
	}
	return out, copyMembers(&out.LaunchTemplateData, data)
}

// copyMembers copies same-named fields between structs by way of JSON. The API model defines each launch structure as
// several distinct types.
func copyMembers(to, from any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}

// newTemplateVersion returns the version that a request describes. As in AWS, the resources that it names are looked up
// only at launch.
func newTemplateVersion(c *Call) (launchtemplate.Version, error) {
	data := c.params().Take("LaunchTemplateData")
	_, err := launch.DecodeUserData(data["UserData"])
	if data["InstanceType"] != "" && data.Requirements() != nil {
		err = queryerr.New("InvalidParameterCombination", "Specify either InstanceType or InstanceRequirements.")
	}
	return launchtemplate.Version{
		Description: c.Input().Get("VersionDescription"), Created: c.Time.UTC().Truncate(time.Second),
		CreatedBy: c.Who.ARN, Author: new(c.Who.Author()), Parameters: data,
	}, err
}

func (s *Server) createLaunchTemplate(
	ctx context.Context, c *Call, in *model.CreateLaunchTemplateRequest,
) (*model.CreateLaunchTemplateResult, error) {
	first, err := newTemplateVersion(c)
	if err != nil {
		return nil, err
	}
	set, err := newTags(ctx, in.TagSpecifications, "launch-template")
	if err != nil {
		return nil, err
	}
	t, err := s.cfg.Templates.Create(ctx, c.Account(), opt.Value(in.LaunchTemplateName), first, set, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateLaunchTemplateResult{LaunchTemplate: encodeTemplate(t)}, nil
}

func (s *Server) createLaunchTemplateVersion(
	ctx context.Context, c *Call, in *model.CreateLaunchTemplateVersionRequest,
) (*model.CreateLaunchTemplateVersionResult, error) {
	r, err := c.params().TemplateRef(c.Account())
	if err != nil {
		return nil, err
	}
	v, err := newTemplateVersion(c)
	if err != nil {
		return nil, err
	}
	if in.SourceVersion != nil {
		_, source, err := s.cfg.Templates.Get(ctx, r, *in.SourceVersion)
		if err != nil {
			return nil, err
		}
		v.Parameters = launch.Parameters(source.Parameters).Override(v.Parameters)
	}
	t, err := s.cfg.Templates.AddVersion(ctx, r, &v, c.Token())
	if err != nil {
		return nil, err
	}
	shown, err := s.encodeTemplateVersion(ctx, c, t, v, in.ResolveAlias)
	return &model.CreateLaunchTemplateVersionResult{LaunchTemplateVersion: shown}, err
}

func (s *Server) modifyLaunchTemplate(
	ctx context.Context, c *Call, in *model.ModifyLaunchTemplateRequest,
) (*model.ModifyLaunchTemplateResult, error) {
	r, err := c.params().TemplateRef(c.Account())
	if err != nil {
		return nil, err
	}
	t, err := s.cfg.Templates.SetDefault(ctx, r, opt.Value(in.DefaultVersion), c.Who.Author())
	if err != nil {
		return nil, err
	}
	return &model.ModifyLaunchTemplateResult{LaunchTemplate: encodeTemplate(t)}, nil
}

func (s *Server) deleteLaunchTemplate(
	ctx context.Context, c *Call, _ *model.DeleteLaunchTemplateRequest,
) (*model.DeleteLaunchTemplateResult, error) {
	r, err := c.params().TemplateRef(c.Account())
	if err != nil {
		return nil, err
	}
	t, err := s.cfg.Templates.Delete(ctx, r)
	if err != nil {
		return nil, err
	}
	return &model.DeleteLaunchTemplateResult{LaunchTemplate: encodeTemplate(t)}, nil
}

const maxVersionsRequested = 200

// versionNumbers parses launch template version numbers.
func versionNumbers(names ...string) ([]int64, error) {
	if len(names) > maxVersionsRequested {
		return nil, queryerr.High("launchTemplateVersion", len(names), maxVersionsRequested)
	}
	var numbers []int64
	for _, name := range names {
		n, err := strconv.ParseInt(name, 10, 64)
		if err != nil {
			return nil, queryerr.Value("launchTemplateVersion", name)
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

func (s *Server) deleteLaunchTemplateVersions(
	ctx context.Context, c *Call, in *model.DeleteLaunchTemplateVersionsRequest,
) (*model.DeleteLaunchTemplateVersionsResult, error) {
	r, err := c.params().TemplateRef(c.Account())
	if err != nil {
		return nil, err
	}
	numbers, err := versionNumbers(in.Versions...)
	if err != nil {
		return nil, err
	}
	t, deleted, err := s.cfg.Templates.DeleteVersions(ctx, r, numbers, c.Who.Author())
	done, failed := []model.DeleteLaunchTemplateVersionsResponseSuccessItem{},
		[]model.DeleteLaunchTemplateVersionsResponseErrorItem{}
	for _, n := range numbers {
		if slices.Contains(deleted, n) {
			done = append(done, model.DeleteLaunchTemplateVersionsResponseSuccessItem{
				LaunchTemplateId: &t.ID, LaunchTemplateName: &t.Name, VersionNumber: &n,
			})
			continue
		}
		why := &model.ResponseError{
			Code: new("launchTemplateVersionDoesNotExist"), Message: new("The launch template version does not exist."),
		}
		if n == t.Default {
			why = &model.ResponseError{
				Code: new("unexpectedError"), Message: new("The default version cannot be deleted."),
			}
		}
		failed = append(failed, model.DeleteLaunchTemplateVersionsResponseErrorItem{
			LaunchTemplateId: &t.ID, LaunchTemplateName: &t.Name, VersionNumber: &n, ResponseError: why,
		})
	}
	return &model.DeleteLaunchTemplateVersionsResult{
		SuccessfullyDeletedLaunchTemplateVersions: done, UnsuccessfullyDeletedLaunchTemplateVersions: failed,
	}, err
}

func (s *Server) describeLaunchTemplates(
	ctx context.Context, c *Call, in *model.DescribeLaunchTemplatesRequest,
) (*model.DescribeLaunchTemplatesResult, error) {
	walk := func(after string, yield func(model.LaunchTemplate) bool) error {
		// Appending a zero byte gives the smallest ID greater than after.
		return s.cfg.Templates.Each(ctx, c.Account(), after+"\x00", func(t launchtemplate.Template) bool {
			return yield(*encodeTemplate(t))
		})
	}
	find := func(ids []string, yield func(model.LaunchTemplate) bool) error {
		for _, id := range ids {
			t, err := s.cfg.Templates.Find(ctx, launchtemplate.Ref{Account: c.Account(), ID: id})
			// Skip missing templates. Stop on any other error, or when yield returns false.
			if errs.KindOf(err) != errs.NotFound && (err != nil || !yield(*encodeTemplate(t))) {
				return err
			}
		}
		return nil
	}
	l := listing[model.LaunchTemplate]{
		source: &source[model.LaunchTemplate]{walk: walk, find: find}, kind: ids.LaunchTemplate,
		asked: in.LaunchTemplateIds, filters: templateFilters,
		id: func(t *model.LaunchTemplate) string { return *t.LaunchTemplateId },
	}
	for _, name := range in.LaunchTemplateNames {
		t, err := s.cfg.Templates.Find(ctx, launchtemplate.Ref{Account: c.Account(), Name: name})
		if errs.KindOf(err) == errs.NotFound {
			return nil, queryerr.New(string(launchtemplate.NameNotFound),
				"At least one of the launch templates specified in the request does not exist.")
		} else if err != nil {
			return nil, err
		}
		l.asked = append(l.asked, t.ID)
	}
	page, next, err := l.page(c)
	return &model.DescribeLaunchTemplatesResult{LaunchTemplates: page, NextToken: next}, err
}

// describedTemplate returns the template that a request names. A request may name none if it asks only for $Latest or
// $Default, and then means all templates.
func describedTemplate(c *Call, versions []string) (launchtemplate.Ref, error) {
	r, err := c.params().TemplateRef(c.Account())
	const how = "To describe the launch template data for all your launch templates, specify the version $Latest, " +
		"$Default, or both. " +
		"For other versions, specify the ID or the name of a launch template."
	switch {
	case r.ID+r.Name != "":
		return r, err
	case len(versions) == 0:
		return r, queryerr.New(queryerr.MissingParameter, how)
	case len(versions) > 2 ||
		slices.ContainsFunc(versions, func(v string) bool { return v != "$Latest" && v != "$Default" }):
		return r, queryerr.New(queryerr.InvalidParameterValue, how)
	}
	return launchtemplate.Ref{Account: c.Account()}, nil
}

// versionID returns a pagination key that sorts a template's versions newest first. Its numeric suffix always has
// versionDigits digits.
func versionID(template string, number int64) string {
	return fmt.Sprint(template, math.MaxInt64-number)
}

const versionDigits = 19

func (s *Server) describeLaunchTemplateVersions(
	ctx context.Context, c *Call, in *model.DescribeLaunchTemplateVersionsRequest,
) (*model.DescribeLaunchTemplateVersionsResult, error) {
	if n := opt.Value(in.MaxResults); n > maxVersionsRequested {
		return nil, queryerr.High("maxResults", n, maxVersionsRequested)
	}
	// Always paginate, because a template may have 48 MB of versions.
	c.common.MaxResults = cmp.Or(c.common.MaxResults, new(maxVersionsRequested))
	ref, err := describedTemplate(c, in.Versions)
	if err != nil {
		return nil, err
	}
	bounds, err := versionNumbers(cmp.Or(opt.Value(in.MinVersion), "0"), cmp.Or(opt.Value(in.MaxVersion), "0"))
	if err != nil {
		return nil, err
	}
	walk := func(after string, yield func(model.LaunchTemplateVersion) bool) error {
		// after is a versionID. Without its numeric suffix, it is the template to resume from.
		sel := launchtemplate.Versions{
			Ref: ref, From: after[:max(0, len(after)-versionDigits)], Names: in.Versions,
			Wanted: func(template string, n int64) bool {
				return n >= bounds[0] && (in.MaxVersion == nil || n <= bounds[1]) && versionID(template, n) > after
			},
		}
		return s.cfg.Templates.EachVersion(ctx, sel,
			func(t launchtemplate.Template, v launchtemplate.Version) (bool, error) {
				shown, err := s.encodeTemplateVersion(ctx, c, t, v, in.ResolveAlias)
				return err == nil && yield(*shown), err
			})
	}
	page, next, err := listing[model.LaunchTemplateVersion]{
		source: &source[model.LaunchTemplateVersion]{walk: walk}, filters: templateVersionFilters,
		id: func(v *model.LaunchTemplateVersion) string { return versionID(*v.LaunchTemplateId, *v.VersionNumber) },
	}.page(c)
	return &model.DescribeLaunchTemplateVersionsResult{LaunchTemplateVersions: page, NextToken: next}, err
}

// getLaunchTemplateData returns template data for launching another instance like the given one, but with its own
// addresses.
func (s *Server) getLaunchTemplateData(
	ctx context.Context, c *Call, in *model.GetLaunchTemplateDataRequest,
) (*model.GetLaunchTemplateDataResult, error) {
	found, err := s.instances(ctx, c, []string{opt.Value(in.InstanceId)})
	if err != nil {
		return nil, err
	}
	i := found[0]
	userData, err := s.cfg.Compute.UserData(i)
	if err != nil {
		return nil, err
	}
	data := &model.ResponseLaunchTemplateData{
		ImageId: &i.Image, InstanceType: &i.Type, KeyName: opt.NonZero(i.KeyName), EbsOptimized: &i.EBSOptimized,
		DisableApiStop: &i.NoStop, DisableApiTermination: &i.NoTerminate,
		InstanceInitiatedShutdownBehavior: opt.NonZero(i.ShutdownBehavior),
		UserData:                          opt.NonZero(base64.StdEncoding.EncodeToString(userData)),
		Monitoring:                        &model.LaunchTemplatesMonitoring{Enabled: &i.Monitoring},
		Placement: &model.LaunchTemplatePlacement{
			AvailabilityZone: &i.Zone, Tenancy: new("default"), GroupName: opt.NonZero(i.Placement.Name),
			PartitionNumber: countOrNil(i.Placement.Partition),
		},
		MaintenanceOptions: &model.LaunchTemplateInstanceMaintenanceOptions{AutoRecovery: new(autoRecovery(i))},
		HibernationOptions: &model.LaunchTemplateHibernationOptions{Configured: &i.CanHibernate},
	}
	tagged, err := s.cfg.Compute.Tags(ctx, c.Account(), i.ID)
	if err != nil {
		return nil, err
	}
	reserved := func(t model.Tag) bool { return strings.HasPrefix(*t.Key, "aws:") } // a launch would refuse these
	if own := slices.DeleteFunc(encodeTags(tagged), reserved); len(own) > 0 {
		data.TagSpecifications = []model.LaunchTemplateTagSpecification{{ResourceType: new("instance"), Tags: own}}
	}
	cpu := s.encodeCPU(i)
	if !i.CPU.IsZero() || i.Nested {
		data.CpuOptions = &model.LaunchTemplateCpuOptions{
			CoreCount: cpu.CoreCount, ThreadsPerCore: cpu.ThreadsPerCore,
			NestedVirtualization: cpu.NestedVirtualization,
		}
	}
	if i.CPUCredits != "" {
		data.CreditSpecification = &model.CreditSpecification{CpuCredits: &i.CPUCredits}
	}
	for _, e := range c.nets.AttachedTo(i.ID) {
		data.NetworkInterfaces = append(data.NetworkInterfaces,
			model.LaunchTemplateInstanceNetworkInterfaceSpecification{
				DeviceIndex: &e.Attachment.DeviceIndex, SubnetId: &e.Subnet, Groups: e.Groups,
			})
		if len(e.IPv6) > 0 {
			data.NetworkInterfaces[len(data.NetworkInterfaces)-1].Ipv6AddressCount = new(len(e.IPv6))
		}
	}
	for _, d := range i.Disks {
		found, err := s.cfg.Compute.Volumes(ctx, c.Account(), d.Volume)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			v := s.encodeVolume(&found[0])
			if kind := opt.Value(v.VolumeType); kind != "gp3" && !strings.HasPrefix(kind, "io") {
				v.Iops = nil // is derived from the size, and a launch would refuse it
			}
			data.BlockDeviceMappings = append(data.BlockDeviceMappings,
				model.LaunchTemplateBlockDeviceMapping{DeviceName: &d.Device, Ebs: &model.LaunchTemplateEbsBlockDevice{
					DeleteOnTermination: &d.Delete, VolumeSize: v.Size, VolumeType: v.VolumeType,
					Encrypted: v.Encrypted, KmsKeyId: v.KmsKeyId, SnapshotId: opt.NonZero(opt.Value(v.SnapshotId)),
					Iops: v.Iops, Throughput: v.Throughput,
				}})
		}
	}
	options := *encodeMetadataOptions(i)
	options.State = nil // a template has none
	return &model.GetLaunchTemplateDataResult{LaunchTemplateData: data},
		errors.Join(copyMembers(&data.MetadataOptions, options),
			copyMembers(&data.PrivateDnsNameOptions, c.encodeInstance(i, nil).PrivateDnsNameOptions),
			copyMembers(&data.IamInstanceProfile, encodeProfile(i)))
}
