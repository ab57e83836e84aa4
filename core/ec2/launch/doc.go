// Package launch turns a launch template, overrides and defaults into one resolved launch, authorizes that launch, and
// runs it. RunInstances and CreateFleet use it, and so can any other service that launches instances.
//
// A launch takes three steps:
//
//  1. [Service.Resolve] merges the request's parameters over those of its template, resolves an SSM parameter reference
//     to an image ID, and parses the result into the input of compute.
//  2. [Service.Authorize] lists the resources that this input affects, including the default subnet, the default
//     security group and the image's volumes, and asks IAM about each.
//  3. compute makes the instances in one commit. If compute chooses the Availability Zone, the launch is authorized
//     again for that zone before the commit.
//
// # Guarantees
//
//   - Policies see the same parsed values that compute receives. So a template or a fleet allows nothing that a plain
//     request would not, and leaving a parameter out does not get a launch past a policy.
//   - Authorization errors take precedence, so an unauthorized caller cannot learn which resources exist.
//   - No parameter is ignored: an option that this server lacks is an error.
//
// # Dependencies
//
// Launch templates, compute, the network, and package ec2policy.
//
// # Out of scope
//
// HTTP, XML and the generated model of EC2. [Parameters] have the names of RunInstances, because launch templates are
// stored under those names.
package launch
