// Package ec2api implements the Query protocol of EC2 over HTTP. It decodes and checks requests, authenticates and
// authorizes them, calls the handler of the action and encodes its result.
//
// # Guarantees
//
//   - The server knows every action of EC2's API model. If an action is not implemented, it returns
//     UnsupportedOperation and never reports success. If an action is not in the model, it returns InvalidAction.
//   - A handler is only called if the signature of the request is valid, the parameters conform to the model (names,
//     types, enumerations and limits), and the principal has permission. A dry run performs everything except the
//     commit. So it returns the error that the request itself would return, and changes nothing.
//   - A request is decoded once. Authorization and the audit log get its values from the decoder, never from the form.
//   - Errors have the codes, HTTP statuses and XML form of EC2. After a panic the server returns InternalError and
//     continues to run.
//   - The size, depth and number of parameters are limited, and the limits are checked before memory is allocated.
//
// # Handlers
//
// A handler is a function for one action, with its own request and result types. It lives in a file named after the
// resource and contains no protocol code:
//
//	func (s *Server) createVpc(ctx context.Context, c *Call, in *model.CreateVpcRequest) (*model.CreateVpcResult, error)
//
// The action table of its area ([networkActions], [computeActions], [basicActions]) has a row for it:
//
//	handle("CreateVpc", s.createVpc),
//
// The types are in package model, which is generated from the API model and uses its names. Scalars are pointers, and
// nil means that the value is missing. Lists are slices. new("x") and new(n) create pointers, and opt.Value returns
// their values. Actions without an output shape return *model.Done. In responses a nil list is omitted and an empty
// list is an empty element. Top-level lists are always sent, as in AWS.
//
// For every action, the following is done before its handler is called: required parameters, enumerations, numeric
// limits and unknown parameters are checked, and ec2:Action is authorized on the resources in [actionResources]. DryRun
// is handled as well. Only a launch is authorized later, by package core/ec2/launch, once its template and defaults are
// resolved.
//
// Handlers can use:
//
//   - [Call]: the principal, the ID of the request, and [Call.Token] for core (see package core/resource/idempotency:
//     the commit that creates a resource also records the client token).
//   - IDs: [ids.Require] returns the error for malformed IDs, [ids.NotFound] the one for IDs that do not exist.
//   - Filters: [filter.Fields] makes a [filter.Set] from the fields of a result. It refuses unknown names and supports
//     wildcards and tags.
//   - Lists: [listing.page] looks up IDs, filters, sorts and returns pages.
//   - Tags: [tagsFor] reads and checks the TagSpecifications for a resource type, [encodeTags] converts tags for
//     responses.
//   - Errors: core returns errs.E. Its Reason is the error code of EC2 ("InvalidVpcID.NotFound"), and its Msg the EC2
//     message. Handlers return these errors unchanged. They create their own with queryerr.New and the other functions
//     of package queryerr.
//
// docs/reference/ec2-actions.md shows which parts of which actions are implemented. It is generated from the action
// table.
//
// # Dependencies
//
// The package must not import packages of storage, hypervisor or netfw: core decides what an action does. Core also
// makes sure that a principal only uses the resources of its account.
package ec2api
