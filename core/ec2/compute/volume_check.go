package compute

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
)

// DiskRequest is one block device mapping of a request.
type DiskRequest struct {
	Device     string
	SizeGiB    *int // nil means the size of the snapshot
	Type       string
	IOPS       *int
	Throughput *int // MiB/s
	Snapshot   string
	Delete     *bool
	NoDevice   bool
	Virtual    string // ephemeralN, an instance store volume
	Encryption volumekey.Encryption
	Rate       *int // MiB/s at which the snapshot is copied

	Source *records.Snapshot // set by ResolveDisk
}

// MaxDisks is the maximum number of volumes of an instance: a VM has no more device names.
const MaxDisks = 26

// volumeType holds the limits of an EBS volume type, from EC2's documentation of EbsBlockDevice.
type volumeType struct {
	minGiB, maxGiB   int
	minIOPS, maxIOPS int // 0 if the IOPS cannot be chosen
	perGiB           int // maximum IOPS per GiB
	noRoot           bool
}

func typeOfVolume(name string) (volumeType, bool) {
	switch name {
	case "gp2":
		return volumeType{minGiB: 1, maxGiB: 16384}, true
	case "gp3":
		return volumeType{minGiB: 1, maxGiB: 65536, minIOPS: gp3IOPS, maxIOPS: 80000, perGiB: 500}, true
	case "io1":
		return volumeType{minGiB: 4, maxGiB: 16384, minIOPS: 100, maxIOPS: 64000, perGiB: 50}, true
	case "io2":
		return volumeType{minGiB: 4, maxGiB: 65536, minIOPS: 100, maxIOPS: 256000, perGiB: 1000}, true
	case "st1", "sc1":
		return volumeType{minGiB: 125, maxGiB: 16384, noRoot: true}, true
	case "standard":
		return volumeType{minGiB: 1, maxGiB: 1024}, true
	}
	return volumeType{}, false
}

// Defaults and maximum values of gp3 volumes.
const (
	gp3IOPS                   = 3000
	gp3Throughput             = 125
	gp3MostThroughput         = 2000
	gp3ThroughputPerIOPS      = 0.25
	gp2PerGiB                 = 3
	gp2LeastIOPS, gp2MostIOPS = 100, 16000
)

// Limits of VolumeInitializationRate in MiB/s.
const minRate, maxRate = 100, 300

// deviceName matches the device names that EC2 allows for volumes of hardware virtual machines, and Eucalyptus's vdb to
// vdz. The image's root device may have another name.
var deviceName = regexp.MustCompile(`^(/dev/)?(sda1|sd[b-z]|vd[b-z]|xvd[a-z]|xvd[a-d][a-z])$`)

var ephemeral = regexp.MustCompile(`^ephemeral([0-9]|1[0-9]|2[0-3])$`)

// shortName returns a device name without /dev/, as EC2 compares and shows it.
func shortName(device string) string { return strings.TrimPrefix(device, "/dev/") }

// MergeDisks applies the requested changes to the existing block device mappings. The first mapping is the root device.
func MergeDisks(rootName string, have []records.Mapping, requested []DiskRequest) ([]DiskRequest, error) {
	all := RequestsOf(have)
	seen := map[string]bool{}
	for n := range requested {
		r := &requested[n]
		root, name := r.Device == rootName, shortName(r.Device)
		at := slices.IndexFunc(all, func(x DiskRequest) bool { return shortName(x.Device) == name })
		switch {
		case r.Device == "":
			return nil, errs.New(errs.Invalid, records.MissingParameter,
				"The request must contain the parameter BlockDeviceMapping.DeviceName")
		case !root && !deviceName.MatchString(r.Device):
			return nil, records.InvalidMappingf("Invalid device name %s", r.Device)
		// The second case is another spelling of the root device's name.
		case seen[name], !root && at == 0:
			return nil, records.InvalidMappingf("The device '%s' is used in more than one block-device mapping", name)
		case r.NoDevice && root:
			return nil, records.InvalidMappingf("The root device '%s' cannot be omitted", r.Device)
		case !r.NoDevice && r.Virtual != "" && (root || !ephemeral.MatchString(r.Virtual)):
			return nil, records.InvalidMappingf("Invalid virtual name '%s' for the device %s", r.Virtual, r.Device)
		// A new device is added. An existing one is replaced, or merged field by field if both are EBS volumes.
		case at < 0:
			all = append(all, *r)
		case r.NoDevice || r.Virtual != "" || all[at].Virtual != "":
			all[at] = *r
		default:
			all[at].override(r)
		}
		seen[name] = true
	}
	all = slices.DeleteFunc(all, func(r DiskRequest) bool { return r.NoDevice })
	volumes := 0
	for n := range all {
		if all[n].Virtual == "" {
			volumes++
		}
	}
	if volumes > MaxDisks {
		return nil, errs.New(errs.Limit, records.AttachmentLimit,
			"An instance can have at most %d volumes, not %d.", MaxDisks, volumes)
	}
	return all, nil
}

// override copies the fields that another request sets. IOPS and throughput are kept only if the new type can have
// them.
func (r *DiskRequest) override(by *DiskRequest) {
	t, _ := typeOfVolume(by.Type)
	if by.Type != "" && by.Type != r.Type {
		r.Type, r.Throughput = by.Type, nil
		if r.IOPS != nil && (*r.IOPS < t.minIOPS || *r.IOPS > t.maxIOPS) {
			r.IOPS = nil
		}
	}
	if by.Snapshot != "" && by.Snapshot != r.Snapshot {
		r.Snapshot, r.SizeGiB = by.Snapshot, nil
	}
	setIf(&r.SizeGiB, by.SizeGiB)
	setIf(&r.IOPS, by.IOPS)
	setIf(&r.Throughput, by.Throughput)
	setIf(&r.Rate, by.Rate)
	setIf(&r.Delete, by.Delete)
	setIf(&r.Encryption.On, by.Encryption.On)
	setIf(&r.Encryption.Key, by.Encryption.Key)
}

// RequestsOf converts the mappings of an image to requests.
func RequestsOf(mappings []records.Mapping) (all []DiskRequest) {
	for _, m := range mappings {
		all = append(all, requestOf(m))
	}
	return all
}

func requestOf(m records.Mapping) DiskRequest {
	named := func(n int) *int {
		if n == 0 {
			return nil
		}
		return &n
	}
	return DiskRequest{Device: m.Device, Virtual: m.Virtual, Snapshot: m.Snapshot, SizeGiB: named(m.SizeGiB),
		Type: m.Type, IOPS: named(m.IOPS),
		Throughput: named(m.Throughput), Delete: &m.Delete, Encryption: volumekey.Encryption{On: m.Encrypted}}
}

// Mapping validates r and converts it to an image's block device mapping. encrypted says whether the image's data is
// encrypted.
func (r *DiskRequest) Mapping(encrypted bool) (records.Mapping, error) {
	if r.Rate != nil {
		return records.Mapping{}, records.InvalidMappingf("An image cannot have a VolumeInitializationRate.")
	}
	if r.Encryption.On && !encrypted || r.Encryption.Key != "" {
		return records.Mapping{},
			records.InvalidMappingf("The encryption of the device %s cannot be changed here; copy the image to do so.",
				r.Device)
	}
	m := records.Mapping{Device: r.Device, Snapshot: r.Snapshot, SizeGiB: *r.SizeGiB,
		Type: cmp.Or(r.Type, records.DefaultVolumeType), Delete: true, Encrypted: encrypted}
	set(&m.IOPS, r.IOPS)
	set(&m.Throughput, r.Throughput)
	set(&m.Delete, r.Delete)
	return m, r.check()
}

// MappingOf returns a block device mapping with the volume's size and type, and any explicitly requested IOPS and
// throughput.
func MappingOf(d *records.Volume) records.Mapping {
	m := records.Mapping{SizeGiB: d.SizeGiB, Type: d.Type}
	if d.LimitIOPS {
		m.IOPS = d.IOPS
	}
	if d.LimitBytes {
		m.Throughput = d.Throughput
	}
	// Older rows do not record the requested values.
	if t, _ := typeOfVolume(d.Type); t.maxIOPS > 0 && d.IOPS != t.baseline(d.Type) {
		m.IOPS = d.IOPS
	}
	if d.Throughput > gp3Throughput {
		m.Throughput = d.Throughput
	}
	return m
}

// CheckRoot returns an error if the volume type cannot be used for a root volume.
func (r *DiskRequest) CheckRoot() error {
	// EC2 complains of iops even if the request has none, see aws/aws-sdk#542
	if t, _ := typeOfVolume(r.Type); t.noRoot {
		return records.InvalidCombinationf("The parameter iops is not supported for %s volumes.", r.Type)
	}
	return nil
}

// check validates a request that has a size. The messages are the ones that EC2 is known to return.
func (r *DiskRequest) check() error {
	kind := cmp.Or(r.Type, records.DefaultVolumeType)
	t, ok := typeOfVolume(kind)
	if !ok {
		return records.InvalidValuef("Value (%s) for parameter volumeType is invalid.", kind)
	}
	size := *r.SizeGiB
	switch {
	case r.Rate != nil && r.Snapshot == "":
		return records.InvalidCombinationf("The parameter volumeInitializationRate requires a snapshot.")
	case r.Rate != nil && (*r.Rate < minRate || *r.Rate > maxRate):
		return records.InvalidValuef("Value (%d) for parameter volumeInitializationRate is invalid. It must be "+
			"between %d and %d.", *r.Rate, minRate, maxRate)
	case size < t.minGiB:
		return records.InvalidValuef("The volume size is invalid for %s volumes: %d GiB. %s volumes must be at least "+
			"%d GiB in size. "+
			"Please specify a volume size above the minimum limit", kind, size, kind, t.minGiB)
	case size > t.maxGiB:
		return records.InvalidValuef("Volume of %dGiB is too large for volume type %s; maximum is %dGiB", size,
			kind, t.maxGiB)
	}
	return r.checkPerformance(kind, &t, size)
}

func (r *DiskRequest) checkPerformance(kind string, t *volumeType, size int) error {
	iops := gp3IOPS
	switch {
	case r.IOPS != nil && t.maxIOPS == 0:
		return records.InvalidCombinationf("The parameter iops is not supported for %s volumes.", kind)
	case r.IOPS == nil && t.maxIOPS != 0 && kind != "gp3":
		return records.InvalidCombinationf("The parameter iops must be specified for %s volumes.", kind)
	case r.IOPS != nil:
		iops = *r.IOPS
		switch {
		case iops < t.minIOPS:
			return records.InvalidValuef("Volume iops of %d is too low; minimum is %d.", iops, t.minIOPS)
		case iops > t.maxIOPS:
			return records.InvalidValuef("Volume iops of %d is too high; maximum is %d.", iops, t.maxIOPS)
		case iops > max(t.perGiB*size, t.baseline(kind)):
			return records.InvalidValuef("Iops to volume size ratio of %f is too high; maximum is %d",
				float64(iops)/float64(size), t.perGiB)
		}
	}
	if r.Throughput == nil {
		return nil
	}
	th := *r.Throughput
	switch {
	case kind != "gp3":
		return records.InvalidCombinationf("The throughput parameter is not supported for %s volumes.", kind)
	case th < gp3Throughput:
		return records.InvalidValuef("Volume throughput of %d is too low; minimum is %d.", th, gp3Throughput)
	case th > gp3MostThroughput:
		return records.InvalidValuef("Volume throughput of %d is too high; maximum is %d.", th, gp3MostThroughput)
	case float64(th) > gp3ThroughputPerIOPS*float64(iops):
		return records.InvalidValuef("Throughput (MiBps) to iops ratio of %f is too high; maximum is %f MiBps "+
			"per iops.", float64(th)/float64(iops), gp3ThroughputPerIOPS)
	}
	return nil
}

// baseline returns the IOPS that a volume has at any size.
func (t *volumeType) baseline(kind string) int {
	if kind == "gp3" {
		return gp3IOPS
	}
	return 0
}

// setPerformance sets the IOPS and the throughput of a volume. Only those that the request names are enforced.
func setPerformance(d *records.Volume, r *DiskRequest) {
	d.IOPS, d.Throughput, d.LimitIOPS, d.LimitBytes = 0, 0, r.IOPS != nil, r.Throughput != nil
	switch d.Type {
	case "gp2":
		d.IOPS = min(max(gp2PerGiB*d.SizeGiB, gp2LeastIOPS), gp2MostIOPS)
	case "gp3":
		d.IOPS, d.Throughput = gp3IOPS, gp3Throughput
	}
	set(&d.IOPS, r.IOPS)
	set(&d.Throughput, r.Throughput)
}
