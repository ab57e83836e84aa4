// Package stacks tests the resource types of CloudFormation on a real server with simulated instances. Tests that
// neither kill nor measure the server run in virtual time, except for the randomized test.
//
// Each file testdata/*.stack is a template in short form, in three versions. A resource is "NAME TYPE: PROPERTIES", and
// continues in indented lines. $A is a Ref, $A.B a Fn::GetAtt, and %NAME% a value of the fixture. <1|2|3> is a value
// that differs between the versions, where an empty one is absent. Version 2 must update the resource in place, and a
// third value must replace it. After the type may come after=NAME for DependsOn, and "unobserved" if drift does not
// show the difference between the first two versions.
//
// The randomized test (random_test.go) also uses testdata/random/*.stack. It chooses each value's version by itself,
// unless the resource is marked "coupled". <=V> is a default, which that test spells out or omits. It puts an object
// in each bucket that is marked "filled", and leaves its deletion to the stack if the bucket is also "autodeleted".
package stacks
