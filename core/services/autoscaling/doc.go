// Package autoscaling keeps Auto Scaling groups at their desired capacity, and changes that capacity by policies and
// schedules. A call only changes the row of a group. The controller then moves the members (the group's instances)
// through their lifecycle:
//
//	Pending -> Pending:Wait -> Pending:Proceed -> InService        (boot, hooks, registration with balancers)
//	InService -> Terminating -> Terminating:Wait -> Terminating:Proceed    (draining, hooks, termination)
//	InService -> EnteringStandby -> Standby -> Pending
//	InService -> Detaching
//	Pending:Wait or Terminating:Wait -> EnteringPool -> InPool -> Pending    (with a warm pool)
//
// # Guarantees
//
//   - The commit that launches or terminates instances also writes the row of their group and its activities, on
//     condition that the row is unchanged since the decision. So no crash and no second coordinator can launch twice or
//     forget an instance.
//   - Load balancer registration is a separate commit. A member stays in the state that requests registration or
//     deregistration until the load balancer shows the result. A running member is terminated only after it has
//     drained.
//   - A group launches instances with its service-linked role. To prevent privilege escalation, the launch must also be
//     permitted for the principal who configured the group, or for those who created and selected a later version of
//     its launch template. See checkVersion.
//   - The change of one member writes the same number of bytes in a group of any size.
//   - After a failed launch, a group reports the cause and waits. The wait is stored, and doubles with each failure.
//   - The controller reads a group after a commit that concerns the group, or at a time that the group has asked for.
//
// # Dependencies
//
// Packages launch, balancer and alarm, IAM, and the records of compute.
//
// # Out of scope
//
// HTTP, XML, the generated model, and authorization, which the API front end handles.
package autoscaling
