package network

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
)

// NATTraffic is the usage type of the bytes that a NAT gateway forwards, in both directions.
const NATTraffic = "NatGateway-Bytes"

// The other usage types of AWS.
const (
	natHours, endpointHours   = "NatGateway-Hours", "VpcEndpoint-Hours"
	idleAddress, addressInUse = "PublicIPv4:IdleAddress", "PublicIPv4:InUseAddress"
)

func products() meter.Products {
	return meter.Products{meter.EC2Other(map[string]meter.Unit{natHours: meter.Hours, NATTraffic: meter.GiBs}), {
		Service: "ec2", Code: "AmazonVPC", Name: "Amazon Virtual Private Cloud",
		Category: "Networking", Subcategory: "Network Infrastructure",
		Types: map[string]meter.Unit{idleAddress: meter.Hours, addressInUse: meter.Hours, endpointHours: meter.Hours},
	}}
}

func meters() []meter.Meter {
	return []meter.Meter{
		{Prefix: ElasticIPPrefix, Read: meterElasticIP}, {Prefix: InterfacePrefix, Read: meterInterface},
		{Prefix: string(rowKey(tagNAT, "")), Read: meterNATGateway},
	}
}

func meterElasticIP(_ string, value []byte) (meter.Reading, error) {
	var a ElasticIP
	err := schema.Decode(value, &a)
	usageType := addressInUse
	if a.Interface == "" {
		usageType = idleAddress
	}
	return meter.Reading{Resource: meter.EC2(a.Account, a.Allocation), Levels: meter.One(usageType)}, err
}

// meterInterface meters an interface's automatic public addresses and, for a VPC endpoint's interface, the endpoint
// hours.
func meterInterface(_ string, value []byte) (r meter.Reading, _ error) {
	var e Interface
	err := schema.Decode(value, &e)
	for _, a := range e.Addresses {
		// An address with an allocation is an Elastic IP, which meterElasticIP counts.
		if a.Public.IsValid() && a.Allocation == "" {
			r.Add(addressInUse, 1)
		}
	}
	if e.Requester == EndpointRequester {
		r.Add(endpointHours, 1)
	}
	if r.Levels != nil {
		r.Resource = meter.EC2(e.Account, e.ID)
	}
	return r, err
}

func meterNATGateway(_ string, value []byte) (meter.Reading, error) {
	var g NATGateway
	if err := schema.Decode(value, &g); err != nil || g.State() != "available" {
		return meter.Reading{}, err
	}
	return meter.Reading{Resource: meter.EC2(g.Account, g.ID), Levels: meter.One(natHours)}, nil
}
