package queue

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

func queueAuthority(name string, q *Queue) []table.Authority {
	return table.GrantsAccess(q.Policy.Text != "", "sqs:queue/"+name, "has a queue policy")
}

func (m *Move) workName(queue string) string { return "sqs:message-move-task/" + queue + "/" + m.ID }

func moveAuthority(queue string, tasks *[]Move) (all []table.Authority) {
	for _, m := range *tasks {
		effect := "moves messages to " + cmp.Or(m.Destination, "their source queues")
		all = append(all, table.ActsLater(m.Status == Running, m.workName(queue), effect)...)
	}
	return all
}
