package autoscaling

import "github.com/aureole-cloud/aureole/core/resource/table"

// workName identifies the group's background work during compromise recovery. Its deletion has another name, so that a
// suspended group can be deleted.
func (g *Group) workName() string {
	if g.Deleting {
		return "autoscaling:group-deletion/" + g.Name + "/" + g.ID
	}
	return "autoscaling:group/" + g.Name + "/" + g.ID
}

func groupAuthority(_ string, g *Group) []table.Authority {
	return table.ActsLater(true, g.workName(), "launches and terminates instances")
}

func configurationAuthority(name string, _ *LaunchConfiguration) []table.Authority {
	return table.GrantsAccess(true, "autoscaling:launch-configuration/"+name,
		"chooses the image, the key pair and the user data of future instances")
}
