package records

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// TrafficOut is the usage type of the bytes that an instance sends.
const TrafficOut = "DataTransfer-Out-Bytes"

// AWS usage types. If one ends in a colon, the instance type is appended.
const (
	boxUsage, spotUsage, unusedBox = "BoxUsage:", "SpotUsage:", "UnusedBox:"
	volumeUsage, volumeIOPS        = "EBS:VolumeUsage", "EBS:VolumeP-IOPS"
	volumeThroughput               = "EBS:VolumeP-Throughput.gp3"
	snapshotUsage, archiveUsage    = "EBS:SnapshotUsage", "EBS:SnapshotArchiveStorage"
)

// The baseline performance included in the gp3 storage price.
const includedIOPS, includedMiBps = 3000, 125

// volumeSuffix returns the usage type suffix for a volume type.
func volumeSuffix(volumeType string) string {
	switch volumeType {
	case "standard", "":
		return ""
	case "io1":
		return ".piops"
	}
	return "." + volumeType
}

func meters() table.Declaration {
	disks := map[string]meter.Unit{
		snapshotUsage: meter.GiBMonths, archiveUsage: meter.GiBMonths, volumeThroughput: meter.MonthsOf("MiBps"),
	}
	for _, volumeType := range []string{"standard", "gp2", "gp3", "io1", "io2", "st1", "sc1"} {
		disks[volumeUsage+volumeSuffix(volumeType)] = meter.GiBMonths
	}
	for _, volumeType := range []string{"gp3", "io1", "io2"} {
		disks[volumeIOPS+volumeSuffix(volumeType)] = meter.MonthsOf("IOPS")
	}
	return table.Declaration{
		Products: meter.Products{{
			Service: "ec2", Code: "AmazonEC2", Name: "Amazon Elastic Compute Cloud - Compute",
			Category: "Compute", Subcategory: "Virtual Machines",
			Types: map[string]meter.Unit{
				boxUsage: meter.Hours, spotUsage: meter.Hours, unusedBox: meter.Hours, TrafficOut: meter.GiBs,
			},
		}, meter.EC2Other(disks), directAPI()},
		Meters: []meter.Meter{
			{Prefix: InstancePrefix, Read: readInstance}, {Prefix: HostPrefix, Read: readHost},
			{Prefix: VolumePrefix, Read: readVolume}, {Prefix: SnapshotPrefix, Read: readSnapshot},
			{Prefix: ReservationPrefix, Read: readReservation},
		},
	}
}

func readInstance(_ string, value []byte) (meter.Reading, error) {
	var i Instance
	if err := Schema.Decode(value, &i); err != nil || i.State != Running {
		return meter.Reading{}, err
	}
	kind := boxUsage
	if i.SpotRequest != "" {
		kind = spotUsage
	}
	return meter.Reading{Resource: meter.EC2(i.Account, i.ID), Levels: meter.One(kind + i.Type), Host: i.Host}, nil
}

func readHost(id string, value []byte) (meter.Reading, error) {
	var h Host
	if err := Schema.Decode(value, &h); err != nil || h.State != HostLost {
		return meter.Reading{}, err
	}
	// A reading with only Host set marks that host as lost.
	return meter.Reading{Host: id}, nil
}

func readVolume(_ string, value []byte) (meter.Reading, error) {
	var v Volume
	if err := Schema.Decode(value, &v); err != nil || v.Deleting {
		return meter.Reading{}, err
	}
	suffix := volumeSuffix(v.Type)
	r := meter.Reading{Resource: meter.EC2(v.Account, v.ID)}
	r.Add(volumeUsage+suffix, int64(v.SizeGiB)*meter.GiB)
	switch v.Type {
	case "gp3":
		r.Add(volumeIOPS+suffix, int64(v.IOPS-includedIOPS))
		r.Add(volumeThroughput, int64(v.Throughput-includedMiBps))
	case "io1", "io2":
		r.Add(volumeIOPS+suffix, int64(v.IOPS))
	}
	return r, nil
}

func readSnapshot(_ string, value []byte) (meter.Reading, error) {
	var s Snapshot
	if err := Schema.Decode(value, &s); err != nil || s.State != SnapshotCompleted {
		return meter.Reading{}, err
	}
	r := meter.Reading{Resource: meter.EC2(s.Account, s.ID)}
	if s.Tier.Archived != 0 {
		r.Add(archiveUsage, s.Bytes)
	} else {
		r.Add(snapshotUsage, s.Bytes)
	}
	return r, nil
}

func readReservation(name string, value []byte) (meter.Reading, error) {
	c, err := reservations.Decode(value)
	if err != nil || c.State != ReservationActive {
		return meter.Reading{}, err
	}
	r := meter.Reading{Resource: meter.EC2(name[:AccountIDLength], c.ID)}
	r.Add(unusedBox+c.Type, int64(len(c.Free)))
	return r, nil
}

// directAPI returns the product of the EBS direct APIs.
func directAPI() meter.Product {
	const get, put, list = "EBS:directAPI.snapshot.Get", "EBS:directAPI.snapshot.Put", "EBS:directAPI.snapshot.List"
	p := meter.EC2Other(map[string]meter.Unit{get: meter.Requests, put: meter.Requests, list: meter.Requests})
	p.Signing = "ebs"
	p.Actions = map[string]string{
		"GetSnapshotBlock": get, "PutSnapshotBlock": put, "ListSnapshotBlocks": list, "ListChangedBlocks": list,
	}
	return p
}
