package server

import "github.com/aureole-cloud/aureole/core/ec2/flowlog"

// FlowLogDelivery returns the function to which the agent of this node hands its files.
func (s *Server) FlowLogDelivery() flowlog.Deliver {
	return s.node.DeliverFlowLogs(s.ec2.flowLogs.Deliver)
}
