package records

import (
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
)

// Error reasons. They are EC2's error codes, which the front end returns unchanged.
const (
	InstanceNotFound      errs.Reason = "InvalidInstanceID.NotFound"
	VolumeNotFound        errs.Reason = "InvalidVolume.NotFound"
	VolumeInUse           errs.Reason = "VolumeInUse"
	VolumeLimit           errs.Reason = "VolumeLimitExceeded"
	ResourceLimit         errs.Reason = "ResourceLimitExceeded"
	AttachmentLimit       errs.Reason = "AttachmentLimitExceeded"
	InvalidAttribute      errs.Reason = "InvalidInstanceAttributeValue"
	ImageUnavailable      errs.Reason = "InvalidAMIID.Unavailable"
	ImageNameDuplicate    errs.Reason = "InvalidAMIName.Duplicate"
	ImageNameMalformed    errs.Reason = "InvalidAMIName.Malformed"
	IncorrectState        errs.Reason = "IncorrectInstanceState"
	OperationNotPermitted errs.Reason = "OperationNotPermitted"
	InstanceLimit         errs.Reason = "InstanceLimitExceeded"
	VCPULimit             errs.Reason = "VcpuLimitExceeded"
	NoCapacity            errs.Reason = "InsufficientInstanceCapacity"
	Unavailable           errs.Reason = "Unavailable"
	Unsupported           errs.Reason = "UnsupportedOperation"
	InvalidValue          errs.Reason = "InvalidParameterValue"
	InvalidCombination    errs.Reason = "InvalidParameterCombination"
	InvalidDeviceMapping  errs.Reason = "InvalidBlockDeviceMapping"
	MissingParameter      errs.Reason = "MissingParameter"
	CreditsUnsupported    errs.Reason = "InstanceCreditSpecification.NotSupported"
	InvalidCredits        errs.Reason = "InvalidCpuCredits"
	InvalidState          errs.Reason = "InvalidState"
	TokenOfTerminated     errs.Reason = "IdempotentInstanceTerminated"
	RequestLimit          errs.Reason = "ResourceCountExceeded" // a limit for one request, not for the account
)

// Error reasons about volumes and snapshots.
const (
	WrongState            errs.Reason = "IncorrectState"
	IncorrectModification errs.Reason = "IncorrectModificationState"
	ZoneNotFound          errs.Reason = "InvalidZone.NotFound"
	ZoneMismatch          errs.Reason = "InvalidVolume.ZoneMismatch"
	NoVolumeCapacity      errs.Reason = "InsufficientVolumeCapacity"
	AttachmentNotFound    errs.Reason = "InvalidAttachment.NotFound"
	ParameterDependency   errs.Reason = "InvalidParameterDependency"
	SnapshotNotFound      errs.Reason = "InvalidSnapshot.NotFound"
	SnapshotInUse         errs.Reason = "InvalidSnapshot.InUse"
	SnapshotLocked        errs.Reason = "SnapshotLocked"
	SnapshotLimit         errs.Reason = "SnapshotLimitExceeded"
	SnapshotRate          errs.Reason = "SnapshotCreationPerVolumeRateExceeded"
	PendingSnapshotLimit  errs.Reason = "ConcurrentSnapshotLimitExceeded"
	NotExportable         errs.Reason = "NotExportable"
	KeyNotFound           errs.Reason = "InvalidKMSKey.NotFound"
	KeyState              errs.Reason = "InvalidKMSKey.InvalidState"
	KeyDenied             errs.Reason = "CustomerKeyHasBeenRevoked"

	// Error reasons of the EBS direct APIs.
	InvalidSize        errs.Reason = "INVALID_VOLUME_SIZE"
	InvalidBlock       errs.Reason = "INVALID_BLOCK"
	UnrelatedSnapshots errs.Reason = "UNRELATED_SNAPSHOTS"
)

// InstanceStateError returns the error for an action that is not possible in the state of the instance. Terraform
// compares the beginning of the message.
func InstanceStateError(i *Instance, verb string) error {
	return errs.New(errs.Conflict, IncorrectState,
		"The instance '%s' is not in a state from which it can be %s.", i.ID, verb).On(i.ID)
}

// InvalidValuef returns an error with the reason InvalidValue.
func InvalidValuef(msg string, args ...any) error {
	return errs.New(errs.Invalid, InvalidValue, msg, args...)
}

// InvalidCombinationf returns an error with the reason InvalidCombination.
func InvalidCombinationf(msg string, args ...any) error {
	return errs.New(errs.Invalid, InvalidCombination, msg, args...)
}

// Unsupportedf returns an error with the reason Unsupported.
func Unsupportedf(msg string, args ...any) error {
	return errs.New(errs.NotImplemented, Unsupported, msg, args...)
}

// NoHibernation is the error reason for instances that cannot hibernate.
const NoHibernation errs.Reason = "UnsupportedHibernationConfiguration"

// NoReservedCapacity refuses an instance that needs a capacity reservation and finds no free slot.
const NoReservedCapacity errs.Reason = "ReservationCapacityExceeded"

// Error reasons about placement groups.
const (
	GroupUnknown   errs.Reason = "InvalidPlacementGroup.Unknown"
	GroupDuplicate errs.Reason = "InvalidPlacementGroup.Duplicate"
	GroupInUse     errs.Reason = "InvalidPlacementGroup.InUse"
	GroupLimit     errs.Reason = "PlacementGroupLimitExceeded"
)

// Error reasons about rules. They are the exceptions of the Recycle Bin's API.
const (
	RuleInvalid  errs.Reason = "ValidationException"
	RuleNotFound errs.Reason = "ResourceNotFoundException"
	RuleConflict errs.Reason = "ConflictException"
	RuleLimit    errs.Reason = "ServiceQuotaExceededException"
)

// NoCapacityError returns the error for an instance that fits on no host.
func NoCapacityError(i *Instance, why string) error {
	return errs.New(errs.Unavailable, NoCapacity,
		"We currently do not have sufficient %s capacity in the Availability Zone you requested (%s): %s.", i.Type,
		i.Zone, why).On(i.ID)
}

// NoRootVolumeError returns the error for an instance whose root volume is detached.
func NoRootVolumeError(i *Instance) error {
	return InvalidValuef("Invalid value '%s' for instanceId. Instance does not have a volume attached at root (%s)",
		i.ID, i.RootName)
}

// UnknownGroup returns the error for a placement group that does not exist.
func UnknownGroup(name string) error {
	return errs.New(errs.NotFound, GroupUnknown, "The placement group '%.255s' is unknown.", name)
}

// SnapshotInUseError returns the error for a snapshot that an image needs.
func SnapshotInUseError(id, image string) error {
	return errs.New(errs.Conflict, SnapshotInUse, "The snapshot %s is currently in use by %s", id, image).On(id)
}

// VolumeNotFoundError returns the error for a volume that does not exist.
func VolumeNotFoundError(id string) error {
	return errs.New(errs.NotFound, VolumeNotFound, "The volume '%s' does not exist.", id).On(id)
}

// VolumeStateError returns the error for an action that is not possible in the state of the volume.
func VolumeStateError(d *Volume) error {
	return errs.New(errs.Conflict, WrongState, "Volume '%s' is in the '%s' state.", d.ID, d.State()).On(d.ID)
}

// InvalidMappingf returns an error with the reason InvalidDeviceMapping.
func InvalidMappingf(msg string, args ...any) error {
	return errs.New(errs.Invalid, InvalidDeviceMapping, msg, args...)
}

// Errors for a volume's primary and mirror hosts.

// HostsChangedError is the response to a host that acts on a record that has changed.
func HostsChangedError(d *Volume) error {
	return errs.New(errs.Conflict, WrongState, "The hosts of the volume '%s' have changed.", d.ID).On(d.ID)
}

// Problem returns the user-facing message for a permanent volume or snapshot error. It returns an empty string for
// other errors.
func Problem(err error) string {
	var e *errs.E
	switch {
	case errors.Is(err, chunk.ErrDamaged), errs.KindOf(err) == errs.Corrupt:
		return "A block of the snapshot is damaged"
	case errors.As(err, &e) && e.Kind == errs.Invalid:
		return e.Msg
	}
	return ""
}

// VolumeMovingError returns the error for an action that has to wait until the volume has reached another host.
func VolumeMovingError(d *Volume) error {
	return errs.New(errs.Conflict, WrongState, "The volume '%s' is moving to another host. Try again.", d.ID).On(d.ID)
}
