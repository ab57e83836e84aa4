package provider

import (
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/opt"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

type launchTemplateProperties struct {
	LaunchTemplateName, VersionDescription *string
	LaunchTemplateData                     ec2.RequestLaunchTemplateData
	TagSpecifications                      []ec2.TagSpecification
	Tags                                   []tag // the tags of TagSpecifications and of the stack
}

// Instances that refer to these attributes are replaced when the numbers change. So the numbers are read from EC2 only
// once. After that, the latest version number advances only when a stack update changes the launch template's data.
// Versions added by a rollback or by hand do not affect it.
const (
	latestVersionNumber  = "LatestVersionNumber"
	defaultVersionNumber = "DefaultVersionNumber"
)

func launchTemplateResource() *resource {
	return typed[launchTemplateProperties, ec2.LaunchTemplate]{
		create: createLaunchTemplate, update: updateLaunchTemplate,
		remove: func(j *job, _ *launchTemplateProperties) {
			j.try("NotFound", func() { j.call(&ec2.DeleteLaunchTemplateRequest{LaunchTemplateId: &j.ID}) })
		},
		describe: func(j *job) *ec2.LaunchTemplate {
			request := &ec2.DescribeLaunchTemplatesRequest{LaunchTemplateIds: []string{j.ID}}
			return head(fetch[ec2.DescribeLaunchTemplatesResult](j, request).LaunchTemplates)
		},
		search: func(j *job, filters []ec2.Filter) []string {
			found := fetch[ec2.DescribeLaunchTemplatesResult](j, &ec2.DescribeLaunchTemplatesRequest{Filters: filters})
			return opt.Map(found.LaunchTemplates, func(t ec2.LaunchTemplate) string { return *t.LaunchTemplateId })
		},
		view: func(j *job, t *ec2.LaunchTemplate) object {
			d := object{"LaunchTemplateId": t.LaunchTemplateId, "LaunchTemplateName": t.LaunchTemplateName}
			if j.Attributes[latestVersionNumber] == nil {
				d[latestVersionNumber], d[defaultVersionNumber] = t.LatestVersionNumber, t.DefaultVersionNumber
			}
			return d
		},
	}.resource(resource{
		service: "ec2", tagged: "launch-template", tags: "Tags", name: "LaunchTemplateName",
		volatile: latestVersionNumber,
		derive: func(_ *job, p object) {
			data := copyOf(p["LaunchTemplateData"])
			ids, names := splitGroups(slices.Concat(texts(data["SecurityGroupIds"]), texts(data["SecurityGroups"])))
			data["SecurityGroupIds"], data["SecurityGroups"] = values(ids), values(names)
			p["LaunchTemplateData"] = compact(data)
		},
		observe: func(j *job, d object) {
			j.detail(d, "LaunchTemplateData", func() any {
				return launchData(j, &ec2.LaunchTemplateSpecification{LaunchTemplateId: &j.ID, Version: new("$Latest")})
			})
		},
	})
}

func values(texts []string) []any { return opt.Map(texts, func(s string) any { return s }) }

func launchData(j *job, t *ec2.LaunchTemplateSpecification) ec2.ResponseLaunchTemplateData {
	found := fetch[ec2.DescribeLaunchTemplateVersionsResult](j, &ec2.DescribeLaunchTemplateVersionsRequest{
		LaunchTemplateId: t.LaunchTemplateId, LaunchTemplateName: t.LaunchTemplateName,
		Versions: []string{opt.Or(t.Version, "$Default")},
	})
	return opt.Value(opt.Value(head(found.LaunchTemplateVersions)).LaunchTemplateData)
}

func createLaunchTemplate(j *job, p *launchTemplateProperties) string {
	created := fetch[ec2.CreateLaunchTemplateResult](j, &ec2.CreateLaunchTemplateRequest{
		LaunchTemplateName: p.LaunchTemplateName, VersionDescription: p.VersionDescription,
		LaunchTemplateData: &p.LaunchTemplateData, TagSpecifications: p.TagSpecifications,
	})
	return opt.Value(opt.Value(created.LaunchTemplate).LaunchTemplateId)
}

// updateLaunchTemplate adds a version if the data or description has changed. A rollback also adds a version with the
// previous data. It cannot delete the update's version, which Auto Scaling groups use until their own rollback.
func updateLaunchTemplate(j *job, old, want *launchTemplateProperties) {
	updateEC2Tags(j, old.Tags, want.Tags)
	var added *ec2.LaunchTemplateVersion
	if differs(old.LaunchTemplateData, want.LaunchTemplateData) ||
		differs(old.VersionDescription, want.VersionDescription) {
		added = fetch[ec2.CreateLaunchTemplateVersionResult](j, &ec2.CreateLaunchTemplateVersionRequest{
			LaunchTemplateId: &j.ID, ClientToken: &j.StepID,
			LaunchTemplateData: &want.LaunchTemplateData, VersionDescription: want.VersionDescription,
		}).LaunchTemplateVersion
	}
	switch {
	case j.err != nil:
	// Returning to the stack's last stable version restores the number reported then.
	case j.Stable != nil:
		j.Attributes[latestVersionNumber] = j.Stable.Attributes[latestVersionNumber]
	case added != nil && !j.RollingBack:
		j.Attributes[latestVersionNumber] = strconv.FormatInt(opt.Value(added.VersionNumber), 10)
	}
}
