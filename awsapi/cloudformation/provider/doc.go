// Package provider implements CloudFormation's resource types. They are clients of the server's own API: each call is
// checked, authorized and audited as if the stack's caller or role had sent it. The package knows neither how a service
// stores its resources nor how stacks are stored.
//
// The types that hold data or control access are written in Go with the services' typed requests (typed.go): instances,
// volumes, launch templates, security groups with their rules, and KMS keys. Write any type that needs conditions or
// ordering that way, and do not extend the notation below. replacement.go decides when a resource is replaced.
//
// A few types have no schema: wait conditions (signals.go), custom resources (custom.go),
// and those of the CDK (cdk.go). policies.go adds signals and rolling updates (rolling.go) to the declared types.
//
// # Declaring a type
//
// A type is declared by a resource struct (resource.go), which lists its API calls. AWS's schema of the type
// (schemas.txt) says which properties exist, and which need a replacement. A property that no call uses is rejected.
//
//	"AWS::KMS::Alias": {
//		service: "kms", id: "{AliasName}",
//		create: calls{"CreateAlias *"},
//		read:   calls{"ListAliases > Aliases.AliasName={id}"},
//		update: calls{"UpdateAlias *"},
//		remove: calls{"DeleteAlias AliasName={id}"},
//	},
//
// A call has the form "[service:]Action word...", with the words listed below. Later words replace earlier ones, and a
// word without a value is omitted. Values are converted to the types of the request (model.go).
//
//	A.B=TEXT     sets a member; the text may have expressions in braces
//	A.B          short for A.B={B}; A.B|1 is short for A.B={B|1}
//	*  *=P       all properties, or all members of the property P, for which the request has a member
//	-A           removes a member
//	> PATH       at the end: the part of the response that is the call's result
//
//	if=TEXT      call only if the value is present and not false; unless=TEXT is the opposite
//	each=TEXT    call for each {item} of a list
//	added=P      call for each {item} that the list P has gained, or once for all {items}; likewise removed=P
//	key=K        an item is not removed while another has the same member K
//	have=TEXT    the items that the resource has: these are not added, and no others are removed
//	uses=P,Q     the call depends on these properties too
//	as=A         the result becomes the member A of the resource's description
//	ignore=E,F   errors whose codes contain E or F count as success; with retry=E,F the step waits for a moment
//
// An expression has the form {path} or {path|default}. A dotted path maps over the items of any list that it meets. The
// segment A=B keeps the items whose field A is B, and the segment 0 keeps the first. A path begins with a property or
// with a variable:
//
//	id, 1, 2, 3, 4   the physical id, and its parts between bars
//	basename         the end of the id, after all colons and slashes
//	now              the resource's description, from resource.read
//	given, changed   the properties, and those that the update changes
//	result           of the call before
//	former           the result of resource.readPrevious, only while the creation is being undone
//	token, step      stack.Request.Token and StepID
//	account, region
package provider
