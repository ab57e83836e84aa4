// Package table lets a service declare its rows once, so that everything else is derived from the declaration.
//
// # The problem
//
// A row concerns more than its service. Compute-only hosts must not get it, unless they need it. A rotation of the
// master key must find its secrets. It counts toward a quota, and the tagging API must list it. If each of these kept a
// list of all services, a forgotten entry would compile, and would show as a leak or a lost secret a year later.
//
// # Example
//
// Parameter Store keeps each version of a parameter in a row:
//
//	var versions = table.Table[Version]{
//		Prefix:  "param.v",
//		Secrets: func(v *Version) []*[]byte { return []*[]byte{&v.Sealed} },
//	}
//
// PutParameter runs in a [Tx]. It loads the parameter, and puts the parameter and a new version. Each of these calls
// adds a condition to the commit: if another request has changed the parameter meanwhile, the whole function runs
// again. If the server crashes, the commit is applied completely or not at all. The first Put of a parameter also
// charges its quota.
//
// The service returns the [Declaration] of its tables, and the server joins the declarations of all services. The table
// has no Hosts, so no host gets its rows. It has Secrets, so a rotation seals them again. Parameter Store has no code
// for either.
//
// # Rows
//
// The key of a row is the prefix, the account and a name. The value is a schema byte and JSON, so the names of a
// record's fields are stored. Packages with other keys or encodings keep their own code, and write their Declaration
// manually.
//
// # Out of scope
//
// The package knows no individual service, and does no authorization.
package table
