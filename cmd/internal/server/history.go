package server

import "github.com/aureole-cloud/aureole/cmd/internal/history"

// recordHistory registers the collectors for the operator's load, request and capacity charts.
func (s *Server) recordHistory() {
	node := &history.NodeSampler{Node: s.dir.ID(), Recorder: s.cloudWatch.recorder}
	if !s.node.ComputeOnly() {
		node.Requests = &s.monitor.history
		s.cloudWatch.recorder.Collect(history.CapacitySampler{
			Store: s.store, Pool: s.storage.devices.Manager.Pool(), Hosts: s.ec2.compute.Hosting.Hosts,
			Recorder: s.cloudWatch.recorder, Metrics: &s.controllers,
		}.Collect)
	}
	s.cloudWatch.recorder.Collect(node.Collect)
}
