package provider

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
)

// imageMap is the prefix of the public SSM parameters with which the operator maps other clouds' images to local ones.
// It is followed by the foreign image id, or by "default".
const imageMap = "/aws/service/aureole/image-map/"

// imageHolders lists the nested property paths that may contain an ImageId.
const imageHolders = "LaunchTemplateData LaunchTemplateConfigs.Overrides SpotFleetRequestConfigData.LaunchSpecifications " +
	"MixedInstancesPolicy.LaunchTemplate.Overrides"

var (
	imageID        = regexp.MustCompile(`^[ae]mi-\w+$`)
	imageParameter = regexp.MustCompile(`^/aws/service/((ami-|debian/|suse/).*|.*/(ami-id|image_id))$`)
)

// publishedImage returns the image id that a public SSM parameter refers to, falling back to the operator's default
// image, or "".
func (j *job) publishedImage(parameter string) string {
	all, err := j.provider.env.Images.ImageParameters(j.ctx)
	j.err = cmp.Or(j.err, err)
	if found := cmp.Or(all[parameter], all[imageMap+"default"]); found != nil {
		return found.ID
	}
	return ""
}

// localImage maps a template's ImageId to a local image id. An image that the account can see is never replaced.
func (j *job) localImage(given string) string {
	if name, ok := strings.CutPrefix(given, "resolve:ssm:"); ok && imageParameter.MatchString(name) {
		// publishedImage("") is the operator's default image. Other parameters are left for EC2 to resolve.
		if id := j.publishedImage(name); id != "" && id == j.publishedImage("") {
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
	return cmp.Or(j.publishedImage(imageMap+strings.ToLower(given)), id)
}

// mapImages replaces each ImageId in p using localImage, and returns a message for each substitution. p must be a copy
// of the properties.
func (j *job) mapImages(p object) (changes []string) {
	change := func(o object) any {
		if given, ok := o["ImageId"].(string); ok {
			if o["ImageId"] = j.localImage(given); o["ImageId"] != given {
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

// mapRootDevice renames the root block device mapping to match a substituted image. Otherwise the size and encryption
// that the template specifies for the root volume would apply to a second disk.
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
