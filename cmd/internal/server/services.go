package server

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/acm"
	scalingapi "github.com/aureole-cloud/aureole/awsapi/autoscaling"
	"github.com/aureole-cloud/aureole/awsapi/cloudtrail"
	"github.com/aureole-cloud/aureole/awsapi/cloudwatch"
	"github.com/aureole-cloud/aureole/awsapi/costexplorer"
	"github.com/aureole-cloud/aureole/awsapi/ebs"
	"github.com/aureole-cloud/aureole/awsapi/elb"
	"github.com/aureole-cloud/aureole/awsapi/elbv2"
	"github.com/aureole-cloud/aureole/awsapi/iam"
	"github.com/aureole-cloud/aureole/awsapi/instanceconnect"
	"github.com/aureole-cloud/aureole/awsapi/kms"
	"github.com/aureole-cloud/aureole/awsapi/organizations"
	"github.com/aureole-cloud/aureole/awsapi/rbin"
	"github.com/aureole-cloud/aureole/awsapi/signin"
	"github.com/aureole-cloud/aureole/awsapi/sts"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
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
	s.front.iam, err = iam.New(c)
	s.monitor.denials.Connect(s.node)
	s.monitor.tracer.Connect(s.node)
	s.tasks = adminapi.NewTasks()
	s.background("tasks of the operator", s.tasks.Run)
	s.monitor.tracer.Services = []string{"s3", "admin", "json"} // see awshttp.Event
	add, complete := s.adder(r), make(chan struct{})
	err = errors.Join(
		s.monitor.registry.Register(requests),
		add(s.front.iam, err),
		add(s.newEC2(c)),
		add(ec2api.NewBootstrap(c, s.ec2.compute.Images)),
		add(scalingapi.New(scalingapi.Config{
			Config: c, Groups: s.ec2.groups, Alarms: s.cloudWatch.alarms, Network: s.ec2.networks,
			Quotas: s.accounts.quotas, Images: s.ec2.compute.Images,
		})),
		add(cloudtrail.New(c, audit.NewSearch(s.monitor.audit, s.node))),
		add(cloudwatch.New(c, s.cloudWatch.series, s.cloudWatch.alarms)),
		add(costexplorer.New(c, s.accounts.usage)),
		add(ebs.New(c, s.ec2.compute.Snapshots, s.ec2.compute.Instances)),
		add(elbv2.New(c, s.ec2.balancers)),
		add(elb.New(c, s.ec2.balancers)),
		add(acm.New(c, s.ec2.balancers)),
		add(instanceconnect.New(c, s.ec2.policy, connect.NewService(s.ec2.compute.Instances, s.host.calls))),
		add(kms.New(c, s.identity.kms)),
		add(organizations.New(c)),
		add(rbin.New(c, s.ec2.compute.RecycleBin)),
		add(signin.New(c, s.consoleFor)),
		add(sts.New(c)),
	)
	s.startHealthChecks()
	err = errors.Join(err,
		s.openListed(c, r, complete),
		r.Add(adminapi.NewService(c, s.adminServices())),
		r.Add(awsjson.NewFallback(c)),
	)
	if err == nil {
		close(complete)
		s.openLifecycle(r)
	}
	return r, err
}

// adder returns a function like r.Add that also tells the tracer of the service.
func (s *Server) adder(r *awshttp.Router) func(awshttp.Service, error) error {
	return func(service awshttp.Service, err error) error {
		if err == nil {
			s.monitor.tracer.Services = append(s.monitor.tracer.Services, service.Route().SigningName)
		}
		return r.Add(service, err)
	}
}

func (s *Server) tables() table.Store { return table.Store{KV: s.store, Quotas: s.accounts.quotas} }

// openListed adds the services that need no wiring of their own. Their jobs wait until complete is closed.
func (s *Server) openListed(c awshttp.Config, r *awshttp.Router, complete <-chan struct{}) error {
	env := awsapi.Environment{
		Config: c, Tables: s.tables(), KMS: s.identity.kms, Images: s.ec2.compute.Images, Buckets: s.s3.objects.Buckets,
		Router: r, Tagged: append(slices.Clip(s.declared.Tagged), s.identity.kms.Tagged()), Regions: s.identity.regions,
		Egress: s.cfg.Egress(), Domains: s.cfg.Domains, WebsiteDomains: s.cfg.WebsiteDomains, PublicURL: s.publicURL(),
		GuestURL: s.guestURL(), Instances: s.ec2.compute.Instances, Hosting: s.ec2.compute.Hosting,
		IdentifyGuest: s.identifyGuest, Pauses: s.accounts.gate.Pauses, Queues: s.messaging.queues,
		Topics: s.messaging.topics, LogGroups: s.cloudWatch.logGroups, Zones: s.ec2.zones,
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
	s.openClosures(env)
	for _, service := range services.All(s.addressPool()) {
		if service.Open == nil {
			continue
		}
		if err := s.adder(r)(service.Open(env)); err != nil {
			return err
		}
	}
	return nil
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
