package meter

import (
	"strings"
	"time"
)

// Unit is the billing unit of a usage type's quantities and prices. The ledger itself stores raw counts, and levels
// multiplied by seconds.
type Unit struct {
	Name    string // name in Cost Explorer
	FOCUS   string // name in the FOCUS export
	Size    int64  // raw ledger amount per unit
	Monthly bool   // Size is to be multiplied by the seconds of the month
}

// GiB is what AWS's bills call a GB.
const GiB = 1 << 30

// Units that several services share.
var (
	Hours     = Unit{Name: "Hrs", FOCUS: "Hours", Size: int64(time.Hour / time.Second)}
	GiBMonths = Unit{Name: "GB-Month", FOCUS: "GiB-Months", Size: GiB, Monthly: true}
	GiBs      = Unit{Name: "GB", FOCUS: "GiB", Size: GiB}
	Requests  = Unit{Name: "Requests", FOCUS: "Requests", Size: 1}
)

// MonthsOf returns the unit for items that are priced per month. thing is a singular noun.
func MonthsOf(thing string) Unit {
	return Unit{Name: thing + "-Month", FOCUS: thing + "-Months", Size: 1, Monthly: true}
}

// Product describes a service as it appears on a bill. Never remove a usage type: past months still refer to it.
type Product struct {
	Service               string // service of its resources
	Code                  string // in price lists: "AmazonS3"
	Name                  string // in Cost Explorer: "Amazon Simple Storage Service"
	Category, Subcategory string // as in the FOCUS export
	// Types holds the usage types. A name that ends in a colon stands for all names that begin with it.
	Types map[string]Unit
	// Each successful API call with the SigV4 signing name Signing counts as one unit of the usage type Calls.
	Signing, Calls string
	// Chunked indicates that a call is billed by the [Chunks] of its request or its response, whichever is larger.
	Chunked bool
	// Actions holds the usage types of single actions, by name. They take precedence over Calls.
	Actions map[string]string
}

// Chunks returns the number of requests that SQS and SNS bill for a payload: one per 64 KiB, and at least one.
func Chunks(size int64) int64 { return 1 + max(size-1, 0)/(64<<10) }

// The service and the usage types of the bytes that clients exchange with the APIs other than S3. The ID of a resource
// is the signing name of an API.
const (
	TransferService         = "datatransfer"
	TransferIn, TransferOut = "DataTransfer-In-Bytes", "DataTransfer-Out-Bytes"
)

// DataTransfer returns the product of [TransferService].
func DataTransfer() Product {
	return Product{
		Service: TransferService, Code: "AWSDataTransfer", Name: "AWS Data Transfer",
		Category: "Networking", Subcategory: "Other (Networking)",
		Types: map[string]Unit{TransferIn: GiBs, TransferOut: GiBs},
	}
}

// Unit returns the unit of a usage type, and whether the product has the type.
func (p *Product) Unit(usageType string) (Unit, bool) {
	unit, ok := p.Types[usageType]
	if !ok {
		unit, ok = p.Types[usageType[:strings.IndexByte(usageType, ':')+1]]
	}
	return unit, ok
}

// Products lists the products of all services.
type Products []Product

// Find returns the product that has a usage type of a service's resources, or nil.
func (all Products) Find(service, usageType string) (*Product, Unit) {
	for i := range all {
		if all[i].Service != service {
			continue
		}
		if unit, ok := all[i].Unit(usageType); ok {
			return &all[i], unit
		}
	}
	return nil, Unit{}
}

// EC2 returns an EC2 resource.
func EC2(account, id string) Resource { return Resource{account, "ec2", id} }

// EC2Other returns the "EC2 - Other" product, which covers volumes, snapshots and NAT gateways, with the given usage
// types.
func EC2Other(types map[string]Unit) Product {
	return Product{
		Service: "ec2", Code: "AmazonEC2", Name: "EC2 - Other", Category: "Compute", Subcategory: "Other (Compute)",
		Types: types,
	}
}

// CloudWatch returns the CloudWatch product, which covers metrics, alarms, dashboards and logs, with one service's
// usage types.
func CloudWatch(service string, types map[string]Unit) Product {
	return Product{
		Service: service, Code: "AmazonCloudWatch", Name: "AmazonCloudWatch",
		Category: "Management and Governance", Subcategory: "Observability", Types: types,
	}
}
