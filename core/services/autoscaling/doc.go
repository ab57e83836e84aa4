// Package autoscaling keeps Auto Scaling groups at their desired capacity, and changes that capacity by policies and
// schedules. A call only changes the row of a group. The controller then moves the members through their lifecycle:
//
//	Pending -> Pending:Wait -> Pending:Proceed -> InService        (boot, hooks, registration with balancers)
//	InService -> Terminating -> Terminating:Wait -> Terminating:Proceed    (draining, hooks, termination)
//	InService -> EnteringStandby -> Standby -> Pending
//	InService -> Detaching
//
// # Guarantees
//
//   - The commit that launches or terminates instances also writes the row of their group and its activities, on
//     condition that the row is unchanged since the decision. So no crash and no second coordinator can launch twice or
//     forget an instance.
//   - Registration with a balancer is a commit of its own. A member stays in the state that asks for the registration,
//     or for its end, until the balancer shows the result. A running member is terminated only after it has drained.
//   - Each launch is authorized for the principal who last chose what or where the group launches, with the rights that
//     this principal has at the time of the launch and the condition keys of that request.
//   - After a failed launch, a group reports the cause and waits. The wait is stored, and doubles with each failure.
//   - The controller reads a group after a commit that concerns the group, or at a time that the group has asked for.
//
// # Needs
//
// Packages launch, balancer and alarm, IAM, and the records of compute.
//
// # What it may not know
//
// HTTP, XML, the generated model, and who may call an action: the front end asks IAM about that.
//
// # Rows of the control shard
//
// A record is a schema byte and JSON.
//
//	scale.g<account><name>           Group, with its members, hooks, policies, schedules and refreshes
//	scale.a<account><name>:<number>  Activity, the newest first
//	scale.l<account><name>           LaunchConfiguration, with sealed user data
//	scale.t<account><instance>       see package membership
//	scale.c<account><quota>          counter
package autoscaling
