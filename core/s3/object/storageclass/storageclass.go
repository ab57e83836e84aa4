// Package storageclass contains the storage classes of S3: their names, the numbers that records store, and the order
// in which objects may move between them. It is pure.
package storageclass

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Invalid is the reason for the error of Parse.
const Invalid errs.Reason = "InvalidStorageClass"

// names are the names of the storage classes in S3. Records store the index, so new names must be added at the end.
var names = [...]string{"STANDARD", "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING",
	"GLACIER", "DEEP_ARCHIVE", "OUTPOSTS", "GLACIER_IR", "SNOW", "EXPRESS_ONEZONE"}

// Parse returns the number of a storage class that objects can be written with; "" is STANDARD.
func Parse(name string) (uint8, error) {
	if name == "" {
		return 0, nil
	}
	i := slices.Index(names[:], name)
	// The last ones belong to other types of buckets. S3 refuses them for general purpose buckets.
	if i < 0 || name == "OUTPOSTS" || name == "SNOW" || name == "EXPRESS_ONEZONE" {
		e := errs.New(errs.Invalid, Invalid, "The storage class you specified is not valid")
		e.Detail = map[string]string{"StorageClassRequested": name}
		return 0, e
	}
	return uint8(i), nil
}

// Name returns the name of a storage class.
func Name(class uint8) string {
	if int(class) < len(names) {
		return names[class]
	}
	return names[0]
}

// order holds the positions of the classes in the order in which transitions are possible, by number.
var order = [len(names)]int{0, 0, 1, 3, 2, 5, 6, -1, 4, -1, -1}

// Order returns the position of a class in the order in which transitions are possible. It is negative for classes that
// cannot be the target of a transition.
func Order(class uint8) int {
	if int(class) < len(order) {
		return order[class]
	}
	return order[0]
}

// Archived reports whether versions of a storage class must be restored before they can be read.
func Archived(class uint8) bool {
	return Order(class) >= 5 // GLACIER and DEEP_ARCHIVE
}

// Count is the number of storage classes.
const Count = len(names)

var usageTypes = [Count]string{
	"TimedStorage-ByteHrs", "TimedStorage-RRS-ByteHrs", "TimedStorage-SIA-ByteHrs", "TimedStorage-ZIA-ByteHrs",
	"TimedStorage-INT-FA-ByteHrs", "TimedStorage-GlacierByteHrs", "TimedStorage-GDA-ByteHrs",
	8: "TimedStorage-GIR-ByteHrs",
}

// UsageType returns the AWS billing usage type for a storage class.
func UsageType(class uint8) string {
	if int(class) < Count && usageTypes[class] != "" {
		return usageTypes[class]
	}
	return usageTypes[0]
}

// RetrievalType returns the usage type for bytes that are read from a class, or restored if the class is [Archived]. It
// is "" for the classes that have no retrieval fee at AWS.
func RetrievalType(class string) string {
	switch class {
	case "STANDARD_IA":
		return "Retrieval-SIA"
	case "ONEZONE_IA":
		return "Retrieval-ZIA"
	case "GLACIER_IR":
		return "Retrieval-GIR"
	case "GLACIER":
		return "Retrieval-Glacier"
	case "DEEP_ARCHIVE":
		return "Retrieval-GDA"
	}
	return ""
}
