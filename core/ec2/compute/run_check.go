package compute

import (
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

const (
	// MaxUserData is the maximum size of user data in bytes, before base64.
	MaxUserData = 16 << 10
	// MaxDiskGiB is the maximum size of an image's disk.
	MaxDiskGiB = 16 << 10
)

// check validates what can be validated without reading the metadata store.
func (in *RunInput) check() error {
	switch {
	case in.Image == "":
		return errs.New(errs.Invalid, records.MissingParameter, "The request must contain the parameter ImageId")
	case in.Min < 1:
		return records.InvalidValuef("Value (%d) for parameter minCount is invalid. Min value must be at least 1.",
			in.Min)
	case in.Max < in.Min:
		return records.InvalidValuef("Value (%d) for parameter maxCount is invalid. It must be at least the "+
			"minCount of %d.", in.Max, in.Min)
	case in.Max > MaxRun:
		return errs.New(errs.Limit, records.RequestLimit,
			"One request can launch at most %d instances, not %d.", MaxRun, in.Max)
	case len(in.UserData) > MaxUserData:
		return records.InvalidValuef("User data is limited to %d bytes", MaxUserData)
	case len(in.Interfaces) == 0:
		return errs.New(errs.Invalid, records.MissingParameter,
			"The request must contain the parameter NetworkInterface")
	}
	switch in.ShutdownBehavior {
	case "", "stop", "terminate":
	default:
		return records.InvalidValuef("Value (%s) for parameter instanceInitiatedShutdownBehavior is invalid. Unknown "+
			"instance initiated shutdown behavior.", in.ShutdownBehavior)
	}
	switch in.CPUCredits {
	case "", "standard", "unlimited":
	default:
		return invalidCredits(in.CPUCredits)
	}
	if err := checkMetadataOptions(in.Metadata); err != nil {
		return err
	}
	return in.checkInterfaces()
}

func invalidCredits(value string) error {
	return errs.New(errs.Invalid, records.InvalidCredits,
		"The CPU credits '%s' are invalid. Valid values are standard and unlimited.", value)
}

func (in *RunInput) checkInterfaces() error {
	at := map[int]bool{}
	for n := range in.Interfaces {
		r := &in.Interfaces[n]
		if at[r.DeviceIndex] {
			return records.InvalidValuef("Each network interface requires a unique device index; %d is given twice.",
				r.DeviceIndex)
		}
		at[r.DeviceIndex] = true
		if in.Max > 1 && (r.Existing != "" || r.Private.IsValid() || len(r.Secondary) > 0 || r.Extra.Named()) {
			return records.InvalidCombinationf("An existing network interface or a private address cannot be " +
				"specified when more than one instance is launched.")
		}
	}
	if !at[0] {
		return records.InvalidValuef("When specifying network interfaces, you must include a device at index 0.")
	}
	if in.Interfaces[0].DeviceIndex != 0 {
		return records.InvalidValuef("The first network interface must have the device index 0.")
	}
	if len(in.Interfaces) > maxInterfaces {
		return errs.New(errs.Limit, records.AttachmentLimit,
			"An instance can have at most %d network interfaces.", maxInterfaces)
	}
	return nil
}

// maxInterfaces is the maximum number of interfaces of an instance.
const maxInterfaces = 8
