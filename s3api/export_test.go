package s3api

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// CollectMetrics gives the request metrics to the recorder, as the end of a minute does.
func (s *Server) CollectMetrics() { s.metrics.collect(context.Background(), time.Now()) }

// OnDocument makes the server call f with the type of each document that it decodes. No request may be running.
func (s *Server) OnDocument(f func(s3xml.Element)) { s.onDocument = f }

// Row is a row of the operation table, with its rights, for tests in package s3api_test.
type Row struct {
	Name, Method, Sub, Header, Query         string
	OnBucket, OnObject, OnControl, OnAccount bool
	Built, Signed                            bool

	HasRights         bool
	Action, OnVersion string
	Further           []Further
	Headers, Params   []string
}

// Further is an action that an operation needs in addition, always or with a header.
type Further struct{ Action, With string }

// Rows returns the operation table.
func Rows() []Row {
	var rows []Row
	table := permissionTable()
	for _, op := range operations() {
		r, listed := table[op.name]
		row := Row{Name: op.name, Method: op.method, Sub: op.sub, Header: op.header, Query: op.query,
			OnBucket: op.level == onBucket, OnObject: op.level == onObject, OnControl: op.level == onControl,
			OnAccount: op.level == onAccount, Built: op.handler != nil, Signed: op.auth == byRequest,
			HasRights: listed, Action: r.action, OnVersion: r.onVersion, Headers: r.headers, Params: r.params}
		for _, f := range r.extraActions {
			row.Further = append(row.Further, Further{f.action, f.with})
		}
		rows = append(rows, row)
	}
	return rows
}
