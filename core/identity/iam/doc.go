// Package iam manages accounts, users, groups, access keys and policies. It finds the principal of an access key and
// decides whether a principal may perform an action.
//
// # Guarantees
//
//   - Every change is one durable commit. When the call that creates a user returns, the user can sign requests.
//   - Secrets are stored encrypted with the node's key ([Sealer]) and never logged: the code passes them as [Secret].
//   - [Service.Secret] and [Service.Authorize], which every request calls, read only memory once the account is in the
//     cache. A metadata store watch keeps the cache current. It includes a change made by this Service when the
//     call returns, and a change made by another node shortly afterwards.
//   - An account is cached completely or not at all, because a missing policy could hide a Deny. If its rows cannot be
//     read, the error is [ErrUnreadable], never "not found" or an authorization decision.
//   - A request is denied if no policy or access control list allows it, or if it cannot be evaluated.
//
// # The cache
//
// At startup the cache loads all rows if they fit into a quarter of Config.CacheBytes. Otherwise it keeps only the
// root's account and AWS's policies. Another account is then read from the node's own replica at its first use, which
// needs no quorum. When the cache is full, accounts that were not used recently are evicted. Unknown ids, listings of
// all accounts, and lookups of single rows add nothing to the cache. Once accounts are missing from memory, an index
// finds aliases, e-mail addresses, and the ids and names of entities.
//
// # Out of scope
//
// It does not verify signatures (core/base/sigv4 does) and knows no protocol. It does not store the resource policies:
// the package that keeps the resource passes them in [Request].
//
// # Control shard rows
//
//	iam.a<account>                           account
//	iam.c<canonical id>                      its account, so that canonical ids stay unique
//	iam.d<account><name>                     MFA device: sealed seed, user, last code used
//	iam.g<account><group>                    group
//	iam.e<account><name>                     server certificate
//	iam.f<account><url>                      OpenID Connect provider
//	iam.i<account><name>                     instance profile
//	iam.l<id>                                when an access key, a user or a role was last used
//	iam.k<access key>                        key: sealed secret, account, user
//	iam.m<account><name>                     managed policy with its versions
//	iam.o<user>                              the account that the user owns, so that owners' names are unique
//	iam.p<account><kind><holder>NUL<name>    policy of a user, a group or a role; a managed one that is attached has its ARN as name
//	iam.r                                    which account and key are the root's
//	iam.s<account><id>                       sign-in, or a link or an authorization code that can be used once
//	iam.t<account><role>                     role and its trust policy
//	iam.u<account><user>                     user
//	iam.v                                    empty; every change writes it, so that concurrent changes conflict
//	iam.w<name>                              managed policy of AWS that the operator has added
//
// The rows of a user and of its keys are written and removed together.
package iam
