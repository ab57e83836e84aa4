package provider

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
)

// imageMap is the prefix of the public parameters by which the operator maps the images of other clouds to images of
// this cloud. The id of an image follows, or the word default.
const imageMap = "/aws/service/aureole/image-map/"

// imageHolders are the paths below the properties that may have an ImageId.
const imageHolders = "LaunchTemplateData LaunchTemplateConfigs.Overrides SpotFleetRequestConfigData.LaunchSpecifications " +
	"MixedInstancesPolicy.LaunchTemplate.Overrides"

var (
	imageID        = regexp.MustCompile(`^[ae]mi-\w+$`)
	imageParameter = regexp.MustCompile(`^/aws/service/((ami-|debian/|suse/).*|.*/(ami-id|image_id))$`)
)

// published returns the image of a public parameter, or else the operator's default, or "".
func (j *job) published(parameter string) string {
	all, err := j.provider.env.Images.ImageParameters(j.ctx)
	j.err = cmp.Or(j.err, err)
	if found := cmp.Or(all[parameter], all[imageMap+"default"]); found != nil {
		return found.ID
	}
	return ""
}

// ownImage returns the image that replaces the ImageId of a template. An image that the account can see is never
// replaced.
func (j *job) ownImage(given string) string {
	if name, ok := strings.CutPrefix(given, "resolve:ssm:"); ok && imageParameter.MatchString(name) {
		if id := j.published(name); id != "" && id == j.published("") {
			return id
		}
	}
	if !imageID.MatchString(given) {
		return given
	}
	images, id := j.provider.env.Images, given
	if image.IsEucalyptusID(id) {
		aliases, err := images.Aliases(j.ctx, j.Who.AccountID)
		id, j.err = aliases.Resolve(id), cmp.Or(j.err, err)
	}
	if _, err := images.Image(j.ctx, j.Who.AccountID, id); errs.KindOf(err) != errs.NotFound {
		j.err = cmp.Or(j.err, err)
		return id
	}
	return cmp.Or(j.published(imageMap+strings.ToLower(given)), id)
}

// mapImages applies ownImage to a copy of the properties, and returns a sentence for each change.
func (j *job) mapImages(p object) (changes []string) {
	change := func(o object) any {
		if given, ok := o["ImageId"].(string); ok {
			if o["ImageId"] = j.ownImage(given); o["ImageId"] != given {
				changes = append(changes, "The image "+text(o["ImageId"])+" stands for "+given+".")
			}
			changes = append(changes, j.mapRootDevice(o)...)
		}
		return o
	}
	change(p)
	for path := range strings.FieldsSeq(imageHolders) {
		if p[propertyOf(path)] != nil && get(p, path+".ImageId") != nil {
			edit(p, path, change)
		}
	}
	return changes
}

// mapRootDevice renames the root device of a launch whose image is in the operator's map. Otherwise the size and the
// encryption that the template gives to the root of the foreign image would go to a second disk.
func (j *job) mapRootDevice(launch object) (changes []string) {
	devices := texts(get(launch, "BlockDeviceMappings.DeviceName"))
	roots := slices.DeleteFunc(slices.Clone(devices), func(d string) bool { return !among(d, "/dev/sda1 /dev/xvda") })
	if len(roots) != 1 {
		return nil
	}
	all, err := j.provider.env.Images.ImageParameters(j.ctx)
	j.err = cmp.Or(j.err, err)
	for name, own := range all {
		if strings.HasPrefix(name, imageMap) && own.ID == launch["ImageId"] && !slices.Contains(devices, own.RootName) {
			edit(launch, "BlockDeviceMappings", func(mapping object) any {
				if mapping["DeviceName"] == roots[0] {
					mapping["DeviceName"] = own.RootName
				}
				return mapping
			})
			return []string{"The root device " + own.RootName + " stands for " + roots[0] + "."}
		}
	}
	return nil
}
