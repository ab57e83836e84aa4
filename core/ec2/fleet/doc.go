// Package fleet keeps groups of instances at their target capacity. EC2 Fleets of the types request and maintain, Spot
// Fleets and Spot Instance requests are all a [Fleet]: a Spot request is a fleet with the capacity 1. An EC2 Fleet of
// the type instant is an [Instant]. It launches only once, and the guarantees below do not apply to it.
//
// # Guarantees
//
//   - The commit that launches or terminates instances also writes the row of their fleet, on condition that the row is
//     unchanged since the decision. So no crash and no second coordinator can launch twice or forget an instance.
//   - Each launch and each termination is authorized for the principal who last configured the fleet, with the
//     permissions that this principal has at that time and the condition keys of that request. The account's quotas
//     apply.
//   - After a failure, a fleet reports the cause and waits. The wait is stored, and doubles with each further failure.
//   - The configuration is stored encrypted, because it may contain user data.
//
// # Dependencies
//
// Packages launch and ec2policy, IAM, and the records of compute.
//
// # Out of scope
//
// HTTP, XML and the generated model of EC2.
//
// # Control shard rows
//
//	fleet.f<account><id>     a schema byte and the Fleet as JSON
//	fleet.c<account><quota>  counter of those rows
//	launch.f<account><id>    an Instant
package fleet
