package bucketconfig

// PublicAccessBlock limits the public access that policies and access control lists of a bucket can grant.
type PublicAccessBlock struct {
	// requests that would set a public ACL are refused
	BlockPublicACLs   bool `json:"BlockPublicAcls,omitempty"`
	IgnorePublicACLs  bool `json:"IgnorePublicAcls,omitempty"`  // public ACLs grant nothing
	BlockPublicPolicy bool `json:"BlockPublicPolicy,omitempty"` // public policies are refused
	// a public policy grants nothing to other accounts
	RestrictPublicBuckets bool `json:"RestrictPublicBuckets,omitempty"`
}

// With returns the combination of p and q: it blocks whatever p or q blocks.
func (p PublicAccessBlock) With(q PublicAccessBlock) PublicAccessBlock {
	return PublicAccessBlock{
		BlockPublicACLs:       p.BlockPublicACLs || q.BlockPublicACLs,
		IgnorePublicACLs:      p.IgnorePublicACLs || q.IgnorePublicACLs,
		BlockPublicPolicy:     p.BlockPublicPolicy || q.BlockPublicPolicy,
		RestrictPublicBuckets: p.RestrictPublicBuckets || q.RestrictPublicBuckets,
	}
}
