package secret

import "github.com/aureole-cloud/aureole/core/resource/table"

// deletionWork, followed by the name of a secret, names its scheduled deletion in a recovery.
const deletionWork = "secretsmanager:secret-deletion/"

func secretAuthority(name string, s *Secret) []table.Authority {
	return append(table.GrantsAccess(s.Policy != "", "secretsmanager:secret/"+name, "has a resource policy"),
		table.ActsLater(!s.Deleted.IsZero(), deletionWork+name, "deletes the secret after its recovery window")...)
}
