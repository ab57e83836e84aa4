package provider

// instanceTypes declares the EC2 compute resource types, in the call notation of doc.go.
func instanceTypes() resources {
	return resources{
		instanceType: instanceResource(), "AWS::EC2::LaunchTemplate": launchTemplateResource(),
		"AWS::EC2::PlacementGroup": ec2Resource("Group", "placement-group", resource{
			name: "GroupName", id: "{GroupName}", refused: "ParentGroupId",
			defaults: "Strategy=cluster SpreadLevel=rack PartitionCount=2", replaceIf: inPlace("Tags"),
			create: calls{"CreatePlacementGroup * Strategy|cluster"},
			read:   calls{"DescribePlacementGroups GroupNames={id} > PlacementGroups"},
			remove: calls{"DeletePlacementGroup GroupName={id}"},
		}),
		"AWS::EC2::KeyPair": ec2Resource("KeyPair", "key-pair", resource{
			name: "KeyName", id: "{KeyName}", apply: storePrivateKey, replaceIf: inPlace("Tags"),
			derive: func(_ *job, p object) { p["PublicKeyMaterial"] = encode(p["PublicKeyMaterial"]) },
			create: calls{
				"ImportKeyPair * if={PublicKeyMaterial}", "CreateKeyPair * unless={PublicKeyMaterial} > KeyMaterial",
			},
			created: func(j *job) { j.Memo[memoSecret] = text(j.result) },
			read:    calls{"DescribeKeyPairs KeyNames={id} > KeyPairs"},
			remove: calls{
				"ssm:DeleteParameter Name=/ec2/keypair/{now.KeyPairId} unless={PublicKeyMaterial}",
				"DeleteKeyPair KeyName={id}",
			},
		}),
	}
}

// storePrivateKey saves a new key pair's private key in Parameter Store, as AWS does. If the CreateKeyPair response was
// lost, the pair is recreated, which is safe because nothing uses it yet.
func storePrivateKey(j *job) {
	// There is no private key to store on an update or for an imported key.
	if j.Previous != nil || j.given["PublicKeyMaterial"] != nil {
		return
	}
	const name = " Name=/ec2/keypair/{now.KeyPairId}"
	// The Memo, the resource's persistent state, holds the private key from creation until it is stored.
	if j.Memo[memoSecret] == "" {
		j.do("ssm:DeleteParameter ignore=NotFound"+name, "DeleteKeyPair KeyName={id}")
		j.create()
	}
	j.with(j.Memo[memoSecret], "ssm:PutParameter Type=SecureString Value={item} ignore=AlreadyExists"+name)
	if j.err == nil {
		delete(j.Memo, memoSecret)
	}
}
