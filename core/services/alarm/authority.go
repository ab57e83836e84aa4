package alarm

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

func (a *Alarm) workName() string { return "cloudwatch:alarm/" + a.Name }

// alarmAuthority declares an alarm's actions as stored work, which compromise recovery can review and suspend.
func alarmAuthority(_ string, a *Alarm) []table.Authority {
	actions := slices.Concat(a.AlarmActions, a.OKActions, a.InsufficientActions)
	return table.ActsLater(len(actions) > 0, a.workName(), "triggers "+strings.Join(actions, ", "))
}
