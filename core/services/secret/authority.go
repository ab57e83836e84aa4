package secret

import "github.com/aureole-cloud/aureole/core/resource/table"

// deletionWork, followed by a secret's name, identifies its scheduled deletion, which compromise recovery can suspend.
const deletionWork = "secretsmanager:secret-deletion/"

func secretAuthority(name string, s *Secret) []table.Authority {
	return append(table.GrantsAccess(s.Policy != "", "secretsmanager:secret/"+name, "has a resource policy"),
		table.ActsLater(!s.Deleted.IsZero(), deletionWork+name, "deletes the secret after its recovery window")...)
}
