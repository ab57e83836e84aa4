// Package instancetype is the catalogue of instance types: how many processors and how much memory a name like t3.micro
// stands for.
//
// The built-in catalogue has the AWS type names that tools and templates use, with AWS's sizes. An operator adds,
// changes or hides types with a file ([Parse]). A catalogue is immutable and knows nothing of instances or hosts. The
// values that it returns may be shared, so callers must not modify them.
package instancetype
