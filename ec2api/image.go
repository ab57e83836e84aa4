package ec2api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// imageView pairs an image record with its API representation.
type imageView struct {
	model.Image
	core *records.Image
}

func encodeImage(img *records.Image, tagged tags.Set) imageView {
	out := imageView{core: img}
	location := img.Location
	if location == "" {
		location = img.OwnerID() + "/" + img.Name
	}
	out.Image = model.Image{
		Architecture: new(img.Architecture), CreationDate: new(formatTime(records.Time(img.Created))),
		ImageId: new(img.ID), ImageLocation: new(location), ImageType: new(img.Type()), Public: new(img.Public),
		OwnerId: new(img.OwnerID()), PlatformDetails: new("Linux/UNIX"), UsageOperation: new("RunInstances"),
		State: new(img.State), BlockDeviceMappings: encodeImageDisks(img), Description: opt.NonZero(img.Description),
		EnaSupport: new(img.ENA), Hypervisor: new("xen"), ImageOwnerAlias: opt.NonZero(img.Alias), Name: new(img.Name),
		RootDeviceName: new(img.RootName), RootDeviceType: new("ebs"), Tags: encodeTags(tagged),
		VirtualizationType: new("hvm"), BootMode: opt.NonZero(img.BootMode), ImdsSupport: opt.NonZero(img.IMDS),
		DeregistrationProtection: new(img.ProtectionState(time.Now())),
	}
	// The other images are kernels and RAM disks.
	if img.IsMachine() {
		out.KernelId, out.RamdiskId = opt.NonZero(img.Source.KernelID()), opt.NonZero(img.Source.RAMDiskID())
	} else {
		out.RootDeviceName, out.RootDeviceType = nil, new("instance-store")
	}
	out.SourceImageId, out.SourceInstanceId = opt.NonZero(img.FromImage), opt.NonZero(img.FromInstance)
	out.SourceImageRegion = opt.NonZero(img.FromRegion)
	if img.Deprecated != 0 {
		out.DeprecationTime = new(formatTime(records.Time(img.Deprecated)))
	}
	if img.SRIOV {
		out.SriovNetSupport = new("simple")
	}
	if img.Reason.Code != "" {
		out.StateReason = &model.StateReason{Code: new(img.Reason.Code), Message: new(img.Reason.Message)}
	}
	return out
}

func encodeImageDisks(img *records.Image) (out []model.BlockDeviceMapping) {
	for _, m := range img.Mappings() {
		shown := model.BlockDeviceMapping{DeviceName: new(m.Device), VirtualName: opt.NonZero(m.Virtual)}
		if m.Virtual == "" {
			shown.Ebs = &model.EbsBlockDevice{
				DeleteOnTermination: new(m.Delete), SnapshotId: opt.NonZero(m.Snapshot), VolumeSize: new(m.SizeGiB),
				VolumeType: new(m.Type), Encrypted: new(m.Encrypted), Iops: countOrNil(m.IOPS),
				Throughput: countOrNil(m.Throughput),
			}
		}
		out = append(out, shown)
	}
	return out
}

// imageField returns a filter function that reads the field at path from an image's API representation.
func imageField(path string) func(*imageView) []string {
	field := filter.Fields[model.Image]([]string{path}, nil)[path]
	return func(i *imageView) []string { return field(&i.Image) }
}

var imageFilters = filter.Set[imageView]{
	Tags: func(i *imageView) map[string]string { return tagMap(i.Tags) },
	Fields: map[string]func(*imageView) []string{
		"block-device-mapping.delete-on-termination": imageField("BlockDeviceMappings.Ebs.DeleteOnTermination"),
		"block-device-mapping.device-name":           imageField("BlockDeviceMappings.DeviceName"),
		"block-device-mapping.encrypted":             imageField("BlockDeviceMappings.Ebs.Encrypted"),
		"block-device-mapping.snapshot-id":           imageField("BlockDeviceMappings.Ebs.SnapshotId"),
		"block-device-mapping.volume-size":           imageField("BlockDeviceMappings.Ebs.VolumeSize"),
		"block-device-mapping.volume-type":           imageField("BlockDeviceMappings.Ebs.VolumeType"),
		"free-tier-eligible":                         constant[imageView]("false"),
		"hypervisor":                                 constant[imageView]("xen"),
		"image-allowed":                              constant[imageView]("true"),
		"image-type":                                 imageField("ImageType"),
		"root-device-type":                           imageField("RootDeviceType"),
		"virtualization-type":                        constant[imageView]("hvm"),
		// A filter with a nil function is accepted, and matches no image.
		"kernel-id": imageField("KernelId"), "platform": nil, "product-code": nil,
		"product-code.type": nil, "ramdisk-id": imageField("RamdiskId"), "source-image-id": imageField("SourceImageId"),
		"source-instance-id": imageField("SourceInstanceId"), "source-image-region": imageField("SourceImageRegion"),
		"public-ssm-parameter-name": nil, "owner-organization-path": nil,
		"image-watermark.source-image-creation-time": nil, "image-watermark.source-image-id": nil,
		"image-watermark.source-image-region": nil, "image-watermark.watermark-creation-time": nil,
		"image-watermark.watermark-key":                         nil,
		"instance-type-specification.supported-instance-type":   nil,
		"instance-type-specification.unsupported-instance-type": nil, "scan-result.critical-fix-available-since": nil,
		"scan-result.finding-scan-date": nil, "scan-result.high-fix-available-since": nil,
		"scan-result.highest-finding-severity-label": nil, "scan-result.informational-fix-available-since": nil,
		"scan-result.low-fix-available-since": nil, "scan-result.medium-fix-available-since": nil,

		"architecture":         func(i *imageView) []string { return []string{i.core.Architecture} },
		"boot-mode":            func(i *imageView) []string { return nonEmpty(i.core.BootMode) },
		"creation-date":        func(i *imageView) []string { return []string{opt.Value(i.CreationDate)} },
		"description":          func(i *imageView) []string { return nonEmpty(i.core.Description) },
		"ena-support":          func(i *imageView) []string { return []string{strconv.FormatBool(i.core.ENA)} },
		"image-id":             func(i *imageView) []string { return []string{i.core.ID} },
		"is-public":            func(i *imageView) []string { return []string{strconv.FormatBool(i.core.Public)} },
		"manifest-location":    func(i *imageView) []string { return []string{opt.Value(i.ImageLocation)} },
		"name":                 func(i *imageView) []string { return []string{i.core.Name} },
		"owner-alias":          func(i *imageView) []string { return nonEmpty(i.core.Alias) },
		"owner-id":             func(i *imageView) []string { return []string{i.core.OwnerID()} },
		"root-device-name":     func(i *imageView) []string { return []string{i.core.RootName} },
		"sriov-net-support":    func(i *imageView) []string { return nonEmpty(opt.Value(i.SriovNetSupport)) },
		"state":                func(i *imageView) []string { return []string{i.core.State} },
		"state-reason-code":    func(i *imageView) []string { return nonEmpty(i.core.Reason.Code) },
		"state-reason-message": func(i *imageView) []string { return nonEmpty(i.core.Reason.Message) },
	},
}

// ownedBy reports whether an image belongs to one of the owners in a request.
func ownedBy(img *records.Image, owners []string, account string) bool {
	return len(owners) == 0 || slices.ContainsFunc(owners, func(o string) bool {
		return o == "self" && img.OwnerID() == account || o == img.OwnerID() || o == img.Alias && o != ""
	})
}

// executableBy reports whether one of the users in a request has launch permission for an image.
func (s *Server) executableBy(img *records.Image, users []string, account string) bool {
	return len(users) == 0 || slices.ContainsFunc(users, func(u string) bool {
		switch organization, arn := s.cfg.Images.Organization(); u {
		case "all":
			return img.Public
		case "self":
			return img.SharedWith(account, s.iam.Organization(account))
		case arn:
			return img.SharedWith(organization)
		}
		return img.SharedWith(u)
	})
}

// bundleWait is how long RegisterImage waits for a bundle to be unpacked. Scripts for Eucalyptus use an image at once,
// and euca2ools waits 30 seconds for a response.
const bundleWait = 20 * time.Second

// registerImage registers an image from snapshots, or from a disk image or a bundle in S3. ImageLocation has the form
// BUCKET/KEY.
func (s *Server) registerImage(
	ctx context.Context, c *Call, in *model.RegisterImageRequest,
) (*model.RegisterImageResult, error) {
	isBundle := strings.HasSuffix(opt.Value(in.ImageLocation), bundle.Suffix)
	paravirtual := opt.Value(in.VirtualizationType) == "paravirtual" && (isBundle || in.KernelId != nil)
	var refused queryerr.Refusals
	refused.Add(in.ImageLocation != nil && !isBundle && (in.KernelId != nil || in.RamdiskId != nil),
		"Only an image registered from snapshots or a bundle can specify a kernel. Import the disk as a "+
			"snapshot first.")
	refused.Add(opt.Or(in.VirtualizationType, "hvm") != "hvm" && !paravirtual,
		"The virtualization type %s is not supported; use hvm.", errs.Clip(opt.Value(in.VirtualizationType)))
	refused.Add(in.TpmSupport != nil || in.UefiData != nil, "TPM and UEFI data of images are not supported.")
	refused.Add(len(in.BillingProducts) > 0, "Billing products are not supported.")
	switch {
	case in.Name == nil:
		return nil, queryerr.Missing("Name")
	case len(refused) > 0:
		return nil, refused.Err()
	case in.SriovNetSupport != nil && *in.SriovNetSupport != "simple":
		return nil, queryerr.Value("sriovNetSupport", *in.SriovNetSupport)
	}
	sp := image.Spec{
		Name: *in.Name, Description: opt.Value(in.Description), Architecture: opt.Value(in.Architecture),
		RootName: opt.Value(in.RootDeviceName), BootMode: opt.Value(in.BootMode), IMDS: opt.Value(in.ImdsSupport),
		ENA: opt.Value(in.EnaSupport), SRIOV: in.SriovNetSupport != nil, Kernel: opt.Value(in.KernelId),
		RAMDisk: opt.Value(in.RamdiskId), Paravirtual: paravirtual,
	}
	err := cmp.Or(ids.Require(ids.Kernel, nonEmpty(sp.Kernel)...), ids.Require(ids.RAMDisk, nonEmpty(sp.RAMDisk)...))
	if err != nil {
		return nil, err
	}
	if sp.Tags, err = tagsFor(in.TagSpecifications, "image", "snapshot"); err != nil {
		return nil, err
	}
	disks, err := c.params().Disks()
	var img *records.Image
	switch {
	case err != nil:
	case in.ImageLocation != nil:
		if isBundle { // no instance type has an instance store, so a launch would ignore such mappings
			in.BlockDeviceMappings = slices.DeleteFunc(in.BlockDeviceMappings,
				func(m model.BlockDeviceMapping) bool { return m.VirtualName != nil })
		}
		if err = imageDisks(&sp, in.BlockDeviceMappings); err == nil {
			img, err = s.cfg.Images.Register(ctx, c.Who, sp, *in.ImageLocation)
		}
	case len(disks) > 0:
		img, err = s.cfg.Images.RegisterSnapshots(ctx, c.Account(), sp, disks)
	default:
		err = queryerr.Combination(
			"Either the ImageLocation of a disk image in S3 or a root device with a snapshot must be specified.")
	}
	if err != nil {
		return nil, err
	}
	if isBundle {
		ctx, cancel := context.WithTimeout(ctx, bundleWait)
		defer cancel()
		s.cfg.Images.Await(ctx, c.Account(), img.ID)
	}
	return &model.RegisterImageResult{ImageId: new(img.ID)}, nil
}

// imageDisks reads the block device mapping of the root device. Images from S3 have no other devices.
func imageDisks(sp *image.Spec, asked []model.BlockDeviceMapping) error {
	for i := range asked {
		m := &asked[i]
		device := opt.Value(m.DeviceName)
		if sp.RootName == "" {
			sp.RootName = device
		}
		switch {
		case device != sp.RootName || m.VirtualName != nil || m.NoDevice != nil || m.Ebs == nil:
			return queryerr.Unsupported("An image from S3 has only a root device. Register snapshots to have more.")
		case m.Ebs.SnapshotId != nil:
			return queryerr.Combination("The parameter imageLocation cannot be used with a snapshot")
		case opt.Value(m.Ebs.Encrypted) || m.Ebs.KmsKeyId != nil:
			return queryerr.Unsupported("An image from S3 is not encrypted. Copy it to encrypt it.")
		}
		sp.SizeGiB = opt.Value(m.Ebs.VolumeSize)
	}
	return nil
}

// deregisterImage deregisters an image. Instances that were launched from it remain.
func (s *Server) deregisterImage(
	ctx context.Context, c *Call, in *model.DeregisterImageRequest,
) (*model.DeregisterImageResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	out := &model.DeregisterImageResult{Return: new(true)}
	if !opt.Value(in.DeleteAssociatedSnapshots) {
		return out, s.cfg.Images.Deregister(ctx, c.Account(), id)
	}
	results, err := s.cfg.Images.DeregisterWithSnapshots(ctx, c.Account(), id, func(snapshot string) error {
		return s.authorizeAlso(ctx, c, "DeleteSnapshot", "snapshot", snapshot)
	})
	for _, snapshot := range slices.Sorted(maps.Keys(results)) {
		code := "missing-permissions"
		switch err := results[snapshot]; {
		case err == nil:
			code = "success"
		case errs.ReasonOf(err) == records.SnapshotInUse:
			code = "skipped"
		case errs.ReasonOf(err) == records.SnapshotLocked:
			code = "client-error"
		}
		out.DeleteSnapshotResults = append(out.DeleteSnapshotResults,
			model.DeleteSnapshotReturnCode{SnapshotId: &snapshot, ReturnCode: &code})
	}
	return out, err
}

// describeImages lists the images that the account can see.
func (s *Server) describeImages(
	ctx context.Context, c *Call, in *model.DescribeImagesRequest,
) (*model.DescribeImagesResult, error) {
	for _, o := range in.Owners {
		if !knownOwner(o) {
			return nil, queryerr.New("InvalidUserID.Malformed", "Invalid user id: \"%s\"", errs.Clip(o))
		}
	}
	show := func(img *records.Image, tagged tags.Set) (imageView, bool) { return encodeImage(img, tagged), true }
	images := recordSource(ctx, c, in.Owners, s.cfg.Images.Each, show)
	// These indexes let some filters avoid scanning all images.
	images.candidates, images.selective = byID("image-id"), s.selective(ctx, c, ids.Image)
	page, next, err := listing[imageView]{
		source: images,
		id:     func(i *imageView) string { return i.core.ID }, kind: ids.Image, asked: in.ImageIds,
		filters:   imageFilters,
		exclusive: "imagesSet", hidden: func(i *imageView) bool {
			// For a while EC2 returns an empty list for a deregistered image, which Ansible's ec2_ami waits for.
			if i.core.Recycled || i.core.Deregistered != 0 || !ownedBy(i.core, in.Owners, c.Account()) ||
				!s.executableBy(i.core, in.ExecutableUsers, c.Account()) {
				return true
			}
			deprecated := i.core.Deprecated != 0 && records.Time(i.core.Deprecated).Before(c.Time) &&
				i.core.Account != c.Account()
			// Deprecated and disabled images are still shown if the request names them.
			return len(in.ImageIds) == 0 &&
				(deprecated && !opt.Value(in.IncludeDeprecated) ||
					i.core.State == records.ImageDisabled && !opt.Value(in.IncludeDisabled))
		},
	}.page(c)
	if err != nil {
		return nil, err
	}
	out := &model.DescribeImagesResult{Images: []model.Image{}, NextToken: next}
	for n := range page {
		out.Images = append(out.Images, page[n].Image)
	}
	return out, nil
}

func knownOwner(o string) bool {
	switch o {
	case "self", "amazon", "aws-marketplace", "aws-backup-vault", "microsoft":
		return true
	}
	return len(o) == 12 && strings.Trim(o, "0123456789") == ""
}

// imageTags returns the tags for a new image and for its snapshots.
func imageTags(specs []model.TagSpecification) (ofImage, ofSnapshots tags.Set, err error) {
	if ofImage, err = tagsFor(specs, "image", "snapshot"); err == nil {
		ofSnapshots, err = tagsFor(specs, "snapshot", "image")
	}
	return ofImage, ofSnapshots, err
}

// createImage creates an image from an instance.
func (s *Server) createImage(
	ctx context.Context, c *Call, in *model.CreateImageRequest,
) (*model.CreateImageResult, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	disks, err := c.params().Disks()
	if err != nil {
		return nil, err
	}
	ofImage, ofSnapshots, err := imageTags(in.TagSpecifications)
	if err != nil {
		return nil, err
	}
	img, err := s.cfg.Images.CreateImage(ctx, c.Who, &image.CreateImageInput{
		Instance: id, Name: opt.Value(in.Name), Description: opt.Value(in.Description),
		NoReboot: opt.Value(in.NoReboot), Disks: disks, Tags: ofImage, SnapshotTags: ofSnapshots,
	})
	if err != nil {
		return nil, err
	}
	return &model.CreateImageResult{ImageId: new(img.ID)}, nil
}

// copyImage copies an image and its snapshots.
func (s *Server) copyImage(ctx context.Context, c *Call, in *model.CopyImageRequest) (*model.CopyImageResult, error) {
	id := opt.Value(in.SourceImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	ofImage, ofSnapshots, err := imageTags(in.TagSpecifications)
	if err != nil {
		return nil, err
	}
	remote, err := s.remoteSource(ctx, c, ofImage)
	if err != nil {
		return nil, err
	}
	made, err := s.cfg.Images.CopyImage(ctx, c.Who, &image.CopyImageInput{
		Token: c.Token(), Source: id, Name: opt.Value(in.Name), Description: opt.Value(in.Description),
		Encryption: encryption(in.Encrypted, in.KmsKeyId), Tags: ofImage, SnapshotTags: ofSnapshots,
		CopyTags: s.copiedTags(ctx, c, opt.Value(in.CopyImageTags), "image"), Remote: remote,
	})
	if errs.ReasonOf(err) == records.SnapshotNotFound { // the image is shared, but its snapshots are not
		err = queryerr.New("InvalidRequest", "You do not have permission to access the storage of this ami")
	}
	return &model.CopyImageResult{ImageId: &made}, s.encodeDenial(c, sourceDenial(err))
}
