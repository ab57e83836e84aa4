// Package tags contains the rules and the condition keys for tags, and stores the tags of all kinds of EC2 resources.
//
// # Guarantees
//
//   - The commit that creates a resource also writes its tags ([Put]), and the commit that removes the resource removes
//     its tags ([Delete]).
//   - [Service.Create] and [Service.Remove] change all given resources in one commit, or none. They fail if one does
//     not exist.
//   - A resource has at most [MaxTags] tags. Keys and values have at most the lengths that AWS allows. Keys that begin
//     with aws: are refused.
//
// The package knows only the resource ids. It asks the [Owner] of a kind whether a resource exists. Functions that read
// take a view, so that resources and their tags can come from one snapshot.
//
// # Control shard rows
//
//	tag.r<account><id>    the tags of a resource; absent when it has none
package tags
