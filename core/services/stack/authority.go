package stack

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

// workName identifies a stack operation during compromise recovery. A new operation has a new name, and so is not
// suspended.
func (st *Stack) workName() string { return "cloudformation:stack/" + st.Name + "/" + st.Operation.ID }

func stackAuthority(_ string, st *Stack) []table.Authority {
	running := strings.HasSuffix(st.Status, "IN_PROGRESS") && st.Status != ReviewInProgress
	return append(
		table.ActsLater(running, st.workName(), "is "+st.Status+", with the permissions of its caller or its role"),
		table.GrantsAccess(st.Role != "" && st.Status != DeleteComplete, "cloudformation:stack/"+st.Name,
			"whoever may update the stack acts as "+st.Role)...)
}

// Suspended reports whether the recovery from a compromise has suspended the stack's operation. Such a stack can be
// deleted in any status.
func (s *Service) Suspended(st *Stack) bool { return s.Pauses.Suspended(st.Account, st.workName()) }
