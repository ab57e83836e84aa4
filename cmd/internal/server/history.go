package server

import "github.com/aureole-cloud/aureole/cmd/internal/history"

// recordHistory adds the operator's charts to what this node records.
func (s *Server) recordHistory() {
	node := &history.NodeSampler{Node: s.dir.ID(), Recorder: s.metricRecorder}
	if !s.node.ComputeOnly() {
		node.Requests = &s.requestHistory
		s.metricRecorder.Collect(history.CapacitySampler{
			Store: s.store, Pool: s.devices.Manager.Pool(), Hosts: s.compute.Hosting.Hosts, Recorder: s.metricRecorder,
			Metrics: &s.controllers,
		}.Collect)
	}
	s.metricRecorder.Collect(node.Collect)
}
