package launchtemplate

import "github.com/aureole-cloud/aureole/core/resource/table"

func templateAuthority(id string, _ *Template) []table.Authority {
	return table.GrantsAccess(true, "ec2:launch-template/"+id,
		"chooses the image, the key pair and the user data of future instances")
}
