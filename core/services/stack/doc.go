// Package stack stores CloudFormation stacks and reconciles their resources with their templates.
//
// # The problem
//
// A stack creates its resources by calling other services, and each call commits separately. The server can die between
// such a call and the commit that records its result. Repeating the call would make a second VPC. Forgetting the call
// would leak the first. And a rollback that deletes by name could delete a bucket that was there before.
//
// # Example
//
// A template has a VPC, and a subnet that refers to the VPC. CreateStack stores the template and the status
// CREATE_IN_PROGRESS. The controller then works in rounds:
//
//  1. It plans a step for each resource whose dependencies are done, here the VPC, and commits that intent with a
//     random token. [Type.Prepare] has made sure that nothing has the resource's name yet.
//  2. It calls [Type.Create], which puts the token on the VPC, and [Type.Apply]. One commit holds the VPC's id, its
//     events, and the intent for the subnet.
//
// A controller that finds an intent without a result first calls [Type.Find], which looks for the token or the name.
// The commits of all calls depend on the controller still owning the stack, so a deposed leader cannot make the VPC
// after its successor has looked.
//
// An update keeps the previous state of each resource that it touches. A rollback takes the same steps towards that
// state. Replaced and removed resources are deleted only in the cleanup, when no rollback can follow.
//
// # Guarantees
//
//   - Every call is made as the caller of the operation, or as the stack's role.
//   - Two stacks never own one resource, even if they create or import it at the same time (claims.go).
//   - Templates, parameters and properties are sealed with the master key. Secrets of dynamic references are not
//     stored. Events, change sets and drifts show neither these nor values with NoEcho.
//   - A resource that waits holds no goroutine, and a stack without an operation costs no CPU. Timeouts go by the
//     monotonic clock, and restart after a restart.
//
// The package knows no resource type and no other service. It gets both from a [Cloud].
package stack
