package fleet

import "github.com/aureole-cloud/aureole/core/resource/table"

func (f *Fleet) workName() string { return "ec2:fleet/" + f.ID }

func fleetAuthority(_ string, f *stored) []table.Authority {
	return table.ActsLater(f.End == "", f.workName(), "launches and terminates instances")
}
