// Package instancetype is the catalogue of instance types: it maps a name like t3.micro to vCPUs and memory.
//
// The built-in catalogue has the AWS type names that tools and templates use, with AWS's sizes. An operator adds,
// changes or hides types with a file ([Parse]). A catalogue is immutable and knows nothing of instances or hosts. The
// values that it returns may be shared, so callers must not modify them.
package instancetype
