package network

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const quotaFlowLogs = "flow-logs"

// FlowLogSpec requests one flow log for each of the given resources.
type FlowLogSpec struct {
	FlowLogSettings
	Kind      ids.Kind // ids.VPC, ids.Subnet or ids.NetworkInterface
	Resources []string
	Tags      tags.Set
	Token     idempotency.Token
}

// CreateFlowLogs creates all flow logs of a request or none, and returns their ids.
func (s *Service) CreateFlowLogs(ctx context.Context, account string, spec FlowLogSpec) ([]string, error) {
	list, err := s.createIdempotent(ctx, "network.CreateFlowLogs", account, spec.Token,
		func(tx *Tx) (string, error) {
			var made []string
			for _, resource := range slices.Compact(slices.Sorted(slices.Values(spec.Resources))) {
				l := &FlowLog{ID: ids.New(ids.FlowLog), Account: account, Resource: resource,
					Settings: spec.FlowLogSettings, Created: tx.now}
				if err := tx.createFlowLog(spec.Kind, l); err != nil {
					return "", err
				}
				tx.tag(l.ID, spec.Tags)
				made = append(made, l.ID)
			}
			// createIdempotent records a single string, so join the IDs.
			return strings.Join(made, " "), nil
		})
	return strings.Fields(list), err
}

// touchOwned makes the commit conflict with the deletion of a resource, and with other new flow logs for it.
func touchOwned[T any, P record[T]](tx *Tx, t *table[T], id string) error {
	_, err := getOwned(tx, t, id, read)
	if err == nil {
		touch[T, P](tx, t, id)
	}
	return err
}

func (tx *Tx) createFlowLog(kind ids.Kind, l *FlowLog) (err error) {
	st := tx.state()
	switch kind {
	case ids.VPC:
		err = touchOwned(tx, st.vpcs, l.Resource)
	case ids.Subnet:
		err = touchOwned(tx, st.subnets, l.Resource)
	default:
		err = touchOwned(tx, st.interfaces, l.Resource)
	}
	const reason = "FlowLogsLimitExceeded"
	switch others := pick(st.flowLogs, st.loggedBy.ids(l.Resource)); {
	case err != nil:
		return err
	case slices.ContainsFunc(others, func(o *FlowLog) bool { return o.Settings == l.Settings }):
		return errs.New(errs.Exists, "FlowLogAlreadyExists",
			"There is an existing Flow Log with the same configuration and log destination.").On(l.Resource)
	case len(others) >= tx.s.limit.FlowLogsPerResource:
		return exceeded(reason, "The maximum number of flow logs for %s has been reached.", l.Resource)
	}
	create(tx, st.flowLogs, l.ID, l)
	return tx.quota(l.Account, quotaFlowLogs, st.flowLogs.byAccount.count(l.Account), tx.s.limit.FlowLogs, reason,
		"The maximum number of flow logs has been reached.")
}

// DeleteFlowLogs deletes the given flow logs atomically.
func (s *Service) DeleteFlowLogs(ctx context.Context, account string, list []string) error {
	return s.change(ctx, "network.DeleteFlowLogs", account, func(tx *Tx) error {
		for _, id := range slices.Compact(slices.Sorted(slices.Values(list))) {
			if _, err := getOwned(tx, tx.state().flowLogs, id, require); err != nil {
				return err
			}
			tx.dropFlowLog(id)
		}
		return nil
	})
}

func (tx *Tx) dropFlowLog(id string) {
	if l := require(tx, tx.state().flowLogs, id); l != nil {
		drop(tx, tx.state().flowLogs, id)
		tx.count(quotaOf(l.Account, quotaFlowLogs), -1)
		tx.untag(id)
	}
}

// dropFlowLogsOf deletes the flow logs of a resource that the transaction has read and deletes.
func (tx *Tx) dropFlowLogsOf(resource string) {
	for id := range tx.state().loggedBy.ids(resource) {
		tx.dropFlowLog(id)
	}
}

// ReportFlowLog records a flow log's latest delivery error. An empty failure means success. It commits nothing if the
// status is unchanged or the flow log was deleted.
func (s *Service) ReportFlowLog(ctx context.Context, id, failure string) error {
	return commitRows(ctx, s, "network.ReportFlowLog", []string{rowName(tagFlowLog, id)}, func(tx *Tx) error {
		if l := *cmp.Or(read(tx, tx.state().flowLogs, id), &FlowLog{}); l.ID != "" && l.Failure != failure {
			l.Failure = failure
			update(tx, tx.state().flowLogs, id, &l)
		}
		return nil
	})
}

// Covers reports whether the flow log records the packets of an interface.
func (l *FlowLog) Covers(n *Interface) bool {
	return l.Resource == n.ID || l.Resource == n.Subnet || l.Resource == n.VPC
}

// desiredFlowLogs returns the flow logs that cover any of the interfaces on the host.
func (st *state) desiredFlowLogs(v *DesiredVPC) []*FlowLog {
	if st.flowLogs.byAccount.count(v.VPC.Account) == 0 {
		return nil
	}
	found := map[string]bool{}
	for _, n := range v.Interfaces {
		for _, resource := range [...]string{n.ID, n.Subnet, n.VPC} {
			for id := range st.loggedBy.ids(resource) {
				found[id] = true
			}
		}
	}
	return pick(st.flowLogs, maps.Keys(found))
}
