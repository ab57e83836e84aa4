package provider

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// fleetTypes declares the fleet and capacity reservation resource types, in the call notation of doc.go.
func fleetTypes() resources {
	const config = "SpotFleetRequestConfigData"
	return resources{
		"AWS::EC2::EC2Fleet": ec2Resource("Fleet", "fleet", resource{
			state: "FleetState", view: "-LaunchTemplateConfigs", settle: awaitFleet,
			defaults: `Type=maintain ReplaceUnhealthyInstances=false TerminateInstancesWithExpiration=false
				OnDemandOptions.AllocationStrategy=lowest-price SpotOptions.AllocationStrategy=lowest-price
				SpotOptions.InstanceInterruptionBehavior=terminate`,
			replaceIf: conditions{"TagSpecifications": func(before, after object) bool {
				const ofInstances = "TagSpecifications.ResourceType=instance"
				return !template.Equal(get(before, ofInstances), get(after, ofInstances))
			}},
			create: calls{"CreateFleet * ClientToken={token} > FleetId"},
			update: calls{`ModifyFleet FleetId={id} ExcessCapacityTerminationPolicy|termination
				TargetCapacitySpecification`},
			remove: calls{"DeleteFleets FleetIds={id} TerminateInstances=true"},
		}),
		"AWS::EC2::SpotFleet": ec2Resource("SpotFleetRequest", "spot-fleet-request", resource{
			state: "SpotFleetRequestState", settle: awaitFleet, replaceIf: inPlace(config + ".TagSpecifications"),
			defaults: withNoun(config,
				`%.Type=maintain %.AllocationStrategy=lowestPrice %.ReplaceUnhealthyInstances=false
				%.InstanceInterruptionBehavior=terminate %.OnDemandAllocationStrategy=lowestPrice
				%.TerminateInstancesWithExpiration=false`)[0],
			derive: func(_ *job, p object) {
				const own = "ResourceType=spot-fleet-request.Tags"
				nested := get(p, config+".TagSpecifications."+own)
				if all := slices.Concat(without(p["Tags"], nested, "Key"), list(nested)); all != nil {
					p["Tags"] = all
					set(p, config+".TagSpecifications", object{"ResourceType": "spot-fleet-request", "Tags": all})
				}
			},
			observe: func(j *job, d object) {
				// Only TargetCapacity is checked for drift.
				d[config] = j.given[config]
				set(d, config+".TargetCapacity", get(d, "SpotFleetRequestConfig.TargetCapacity"))
			},
			create: calls{"RequestSpotFleet SpotFleetRequestConfig={" + config + "} > SpotFleetRequestId"},
			update: calls{"ModifySpotFleetRequest SpotFleetRequestId={id} ExcessCapacityTerminationPolicy=default " +
				"OnDemandTargetCapacity=0 *=" + config},
			read:   calls{"DescribeSpotFleetRequests SpotFleetRequestIds={id} > SpotFleetRequestConfigs"},
			remove: calls{"CancelSpotFleetRequests SpotFleetRequestIds={id} TerminateInstances=true"},
		}),
		"AWS::EC2::CapacityReservation": ec2Resource("CapacityReservation", "capacity-reservation", resource{
			state: "State", attributes: "AvailabilityZone InstanceType Tenancy",
			view: "InstanceCount={TotalInstanceCount}", defaults: "EbsOptimized=false",
			volatile: "AvailableInstanceCount TotalInstanceCount",
			refused:  "CapacityAllocationSet CommitmentInfo DeliveryPreference CapacityReservationFleetId",
			update: calls{
				"ModifyCapacityReservation CapacityReservationId={id} InstanceCount EndDate EndDateType|unlimited",
				"ModifyCapacityReservation CapacityReservationId={id} InstanceMatchCriteria|open",
			},
			remove: calls{"CancelCapacityReservation CapacityReservationId={id}"},
		}),
	}
}

func awaitFleet(j *job) {
	switch d := j.describeExisting(); {
	case d["Type"] == "instant" && isEmpty(d["Instances"]), d["ActivityStatus"] == "error":
		j.fail("The fleet %s cannot launch its instances. %s", j.ID, text(get(d, "Errors.0.ErrorMessage")))
	case d["ActivityStatus"] == "pending_fulfillment" && d["Type"] != "instant":
		j.wait("the instances of the fleet")
	}
}
