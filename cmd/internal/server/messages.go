package server

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/core/services/topic"
)

// openMessages opens the queues and the topics. They come before the services that send messages to them.
func (s *Server) openMessages(context.Context) error {
	log, spools := s.log.With("part", "messages"), &spool.Store{KV: s.index, Shards: s.store.Shards()}
	s.messaging.queues = queue.NewService(queue.Config{
		Region: s.cfg.Region, Tables: s.tables(), Spools: spools, IAM: s.identity.iam, KMS: s.identity.kms,
		Recorder: s.cloudWatch.recorder, Logger: log, Metrics: &s.controllers,
	})
	s.messaging.topics = topic.NewService(s.messaging.queues, topic.Config{
		URL: s.publicURL(), Egress: s.cfg.Egress(), Mail: s.cfg.Mail,
	})
	if s.node.ComputeOnly() {
		return nil
	}
	spools.OnReady = s.messaging.topics.OnReady
	s.background("long polls", s.node.ShareSpools(s.store, spools))
	s.background("discarded messages", func(ctx context.Context) { spools.Run(ctx, log, &s.controllers) })
	s.background("queues", s.messaging.queues.Run)
	s.background("topics", s.messaging.topics.Run)
	return nil
}

// publicURL returns the endpoint URL for links that are generated outside a request.
func (s *Server) publicURL() string {
	return cmp.Or(s.cfg.PublicURL, s.cfg.ConsoleEndpoint, s.info.Endpoint)
}

func (s *Server) sources() topic.Sources {
	return topic.Sources{Topics: s.messaging.topics, Operator: s.s3.publisher}
}
