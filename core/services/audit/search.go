package audit

import (
	"context"
	"encoding/json"
	"fmt"
)

// Nodes gives access to the logs of the other nodes of a cluster.
type Nodes interface {
	// ServeAudit registers serve as the handler for other nodes' requests.
	ServeAudit(serve func(ctx context.Context, request []byte) ([]byte, error))
	// QueryAuditLogs sends a request to all other nodes, and calls accept with one response at a time. It returns how
	// many nodes have not responded, or have sent a response that accept refused.
	QueryAuditLogs(ctx context.Context, request []byte, accept func(response []byte) error) (missing int)
}

// Source holds the records of one node. *Trail and *Log implement it.
type Source interface {
	Lookup(context.Context, Query) (Page, error)
}

// Search queries the logs of all nodes as if they were one.
type Search struct {
	local Source
	nodes Nodes
}

// NewSearch returns the search of a cluster, and lets the other nodes search the local log.
func NewSearch(local Source, nodes Nodes) *Search {
	nodes.ServeAudit(func(ctx context.Context, request []byte) ([]byte, error) {
		var q Query
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, fmt.Errorf("audit: %w", err)
		}
		p, err := local.Lookup(ctx, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(p)
	})
	return &Search{local, nodes}
}

// Lookup returns a page of the records of all nodes that respond, and the number of nodes that did not.
func (s *Search) Lookup(ctx context.Context, q Query) (p Page, missing int, err error) {
	request, err := json.Marshal(q)
	if err != nil {
		return p, 0, fmt.Errorf("audit: %w", err)
	}
	if p, err = s.local.Lookup(ctx, q); err != nil {
		return p, 0, err
	}
	missing = s.nodes.QueryAuditLogs(ctx, request, func(response []byte) error {
		var other Page
		if err := json.Unmarshal(response, &other); err != nil {
			return fmt.Errorf("audit: %w", err)
		}
		p.merge(other, q.Limit)
		return nil
	})
	return p, missing, nil
}
