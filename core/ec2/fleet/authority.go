package fleet

import "github.com/aureole-cloud/aureole/core/resource/table"

func (f *Fleet) workName() string { return "ec2:fleet/" + f.ID }

// fleetAuthority declares that an active fleet acts in the background with a user's permissions.
func fleetAuthority(_ string, f *stored) []table.Authority {
	return table.ActsLater(f.End == "", f.workName(), "launches and terminates instances")
}
