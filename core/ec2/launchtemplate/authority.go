package launchtemplate

import "github.com/aureole-cloud/aureole/core/resource/table"

// templateAuthority declares that a launch template grants access, because it controls how future instances are
// configured.
func templateAuthority(id string, _ *Template) []table.Authority {
	return table.GrantsAccess(true, "ec2:launch-template/"+id,
		"chooses the image, the key pair and the user data of future instances")
}
