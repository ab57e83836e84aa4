package server

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/ec2/reachability"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
	"github.com/aureole-cloud/aureole/core/services/parameter"
	"github.com/aureole-cloud/aureole/ec2api"
)

// openServices returns the router with the front ends of all AWS services.
func (s *Server) openServices() (*awshttp.Router, error) {
	requests, log := new(observe.Services), s.log.With("part", "api")
	billed := observe.BilledCalls{Products: s.declared.Products, Tally: s.cloudWatch.recorder.Usage()}
	c := awshttp.Config{
		IAM: s.identity.iam, Region: s.cfg.Region, StrictRegion: s.cfg.StrictRegion, DisableV2: s.cfg.SigV4Only,
		Observer: append(s.observers(requests, log), billed), Logger: log, RemoteAdmin: s.cfg.RemoteAdmin,
		Delegation: s.cfg.DelegateAccounts,
	}
	r, err := awshttp.NewRouter(c, s.front.s3, s.store.CatchUp)
	if err != nil {
		return nil, err
	}
	r.RouteGuest = s.routeGuest
	s.monitor.denials.Connect(s.node)
	s.monitor.tracer.Connect(s.node)
	s.tasks = adminapi.NewTasks()
	s.background("tasks of the operator", s.tasks.Run)
	s.monitor.tracer.Services = []string{"s3", "admin", "json"} // see awshttp.Event
	add, complete := s.adder(r), make(chan struct{})
	err = errors.Join(
		s.monitor.registry.Register(requests),
		add(s.newEC2(c)),
		add(ec2api.NewBootstrap(c, s.ec2.compute.Images)),
	)
	if err != nil {
		return nil, err
	}
	s.startHealthChecks()
	env := s.environment(c, r, complete)
	s.openClosures(env)
	for _, service := range services.All(s.addressPool()) {
		if service.Open == nil {
			continue
		}
		if err := add(service.Open(env)); err != nil {
			return nil, err
		}
	}
	s.front.iam = r.Service("iam").(*queryserver.Server)
	if err := errors.Join(r.Add(adminapi.NewService(c, s.adminServices())), r.Add(awsjson.NewFallback(c))); err != nil {
		return nil, err
	}
	close(complete)
	s.openLifecycle(r)
	return r, nil
}

// adder returns a function like r.Add that also registers the service's name with the tracer.
func (s *Server) adder(r *awshttp.Router) func(awshttp.Service, error) error {
	return func(service awshttp.Service, err error) error {
		if err == nil {
			s.monitor.tracer.Services = append(s.monitor.tracer.Services, service.Route().SigningName)
		}
		return r.Add(service, err)
	}
}

func (s *Server) tables() table.Store { return table.Store{KV: s.store, Quotas: s.accounts.quotas} }

// environment returns the dependencies of the front ends. Their background jobs wait until complete is closed.
func (s *Server) environment(c awshttp.Config, r *awshttp.Router, complete <-chan struct{}) awsapi.Environment {
	env := awsapi.Environment{
		Config: c,
		Tables: s.tables(),
		Egress: s.cfg.Egress(),
		Router: r,
		Tagged: append(slices.Clip(s.declared.Tagged), s.identity.kms.Tagged()),
		Pauses: s.accounts.gate.Pauses,

		Domains:        s.cfg.Domains,
		WebsiteDomains: s.cfg.WebsiteDomains,
		PublicURL:      s.publicURL(),
		GuestURL:       s.guestURL(),
		ConsoleURL:     s.consoleFor,
		IdentifyGuest:  s.identifyGuest,

		Alarms:          s.cloudWatch.alarms,
		AuditLog:        audit.NewSearch(s.monitor.audit, s.node),
		AutoScaling:     s.ec2.groups,
		Buckets:         s.s3.objects.Buckets,
		EC2Authorizer:   s.ec2.policy,
		Hosting:         s.ec2.compute.Hosting,
		Images:          s.ec2.compute.Images,
		InstanceConnect: connect.NewService(s.ec2.compute.Instances, s.host.calls),
		Instances:       s.ec2.compute.Instances,
		KMS:             s.identity.kms,
		LoadBalancers:   s.ec2.balancers,
		LogGroups:       s.cloudWatch.logGroups,
		Metrics:         s.cloudWatch.series,
		Network:         s.ec2.networks,
		Queues:          s.messaging.queues,
		RecycleBin:      s.ec2.compute.RecycleBin,
		Regions:         s.identity.regions,
		Snapshots:       s.ec2.compute.Snapshots,
		Topics:          s.messaging.topics,
		Usage:           s.accounts.usage,
		Zones:           s.ec2.zones,
	}
	env.Background = func(name string, run func(context.Context, *slog.Logger, *controller.Metrics)) {
		s.background(name, func(ctx context.Context) {
			select {
			case <-complete:
				run(ctx, s.log.With("part", name), &s.controllers)
			case <-ctx.Done():
			}
		})
	}
	return env
}

func (s *Server) newEC2(c awshttp.Config) (*ec2api.Server, error) {
	s.background("client tokens", func(ctx context.Context) {
		idempotency.RunSweeper(ctx, s.store, c.Logger, &s.controllers)
	})
	s.background("ended gateways and peerings", func(ctx context.Context) {
		s.ec2.networks.RunSweeper(ctx, &s.controllers)
	})
	pairs, templates := keypair.NewService(s.tables()), launchtemplate.NewService(s.tables(), s.identity.sealer)
	_, endpoint, _ := strings.Cut(s.info.Endpoint, "://")
	analyzer := reachability.NewService(reachability.ServiceConfig{
		Store: s.store, Quotas: s.accounts.quotas, Network: s.ec2.networks, Instance: s.ec2.compute.Instances.Instance,
		EndpointPort: int(s.guestEndpointPort()), Barrier: s.barrier,
	})
	tagged := tags.NewService(s.store,
		s.ec2.networks, s.ec2.compute.Instances, pairs, fleet.TagOwner{}, templates, analyzer)
	policy := ec2policy.New(ec2policy.Config{
		Region: c.Region, IAM: c.IAM, Tags: tagged, Network: s.ec2.networks, KeyPairs: pairs,
		Compute: s.ec2.compute.Instances, Images: s.ec2.compute.Images, Snapshots: s.ec2.compute.Snapshots,
	})
	s.ec2.policy = policy
	s.openAlarms()
	parameters := parameter.Service{Region: c.Region, Tables: s.tables(), IAM: c.IAM, KMS: s.identity.kms}
	launcher := launch.NewService(launch.Config{
		ImageParameter: parameters.ImageID,
		Policy:         policy, Templates: templates, Network: s.ec2.networks, Types: s.ec2.types,
		Compute: s.ec2.compute.Instances, Images: s.ec2.compute.Images,
	})
	fleets := fleet.NewService(fleet.Config{
		Store: s.store, Records: s.ec2.compute.Records, IAM: c.IAM, Policy: policy, Launch: launcher,
		Tables: s.tables(), Compute: s.ec2.compute.Instances,
	})
	s.background("fleets", func(ctx context.Context) {
		fleets.Run(s.actingAs(ctx, "ec2fleet"), c.Logger, &s.controllers)
	})
	s.ec2.groups = autoscaling.NewService(autoscaling.Config{
		Region: c.Region, Store: s.store, Records: s.ec2.compute.Records, IAM: c.IAM, Policy: policy,
		Templates: templates, Launch: launcher, RecordSpot: fleets.RecordSpot, Balancers: s.ec2.balancers,
		Alarms: s.cloudWatch.alarms, Recorder: s.cloudWatch.recorder, Metrics: s.cloudWatch.series,
		Compute: s.ec2.compute.Instances, Types: s.ec2.types, Notify: s.messaging.topics.Notify,
	})
	s.background("Auto Scaling", func(ctx context.Context) {
		s.ec2.groups.Run(s.actingAs(ctx, "autoscaling"), c.Logger, &s.controllers)
	})
	return ec2api.New(ec2api.Config{
		Config: c, Policy: policy, Launch: launcher, Tags: tagged, Network: s.ec2.networks,
		Compute: s.ec2.compute.Instances, Snapshots: s.ec2.compute.Snapshots, Images: s.ec2.compute.Images,
		RecycleBin: s.ec2.compute.RecycleBin, Hosting: s.ec2.compute.Hosting, KeyPairs: pairs, Templates: templates,
		Types: s.ec2.types, Endpoint: endpoint, CheckHypervisor: s.ec2.compute.Records.CheckHypervisor, Fleets: fleets,
		FlowLogs: s.ec2.flowLogs, Reachability: analyzer, Regions: s.identity.regions,
	})
}
