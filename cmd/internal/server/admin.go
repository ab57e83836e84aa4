package server

import (
	"context"
	"log/slog"
	"net"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/identity/iam/policycheck"
	"github.com/aureole-cloud/aureole/core/s3/migration"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

// openAdmin starts the servers for operators. This is done early, so that operators can distinguish a slow start from a
// dead process.
func (s *Server) openAdmin(ctx context.Context) error {
	s.monitor.registry = prometheus.NewRegistry()
	log := s.log.With("part", "admin")
	s.monitor.symptoms.Stalls, s.monitor.symptoms.Troubles = s.front.clients.Stalls, s.controllers.Troubles
	s.monitor.health.Process, s.monitor.health.Symptoms = s.process, s.monitor.symptoms.List
	s.monitor.health.Instances = func(ctx context.Context) (health.Records, error) {
		return s.adminServices().ComputeHealth(ctx)
	}
	s.monitor.health.Backups = s.backupProblems
	c := adminapi.Config{
		Readiness: s.monitor.health.Explain,
		WaitingFor: func(ctx context.Context) []string {
			_, all := s.monitor.health.Survey(ctx).Messages()
			return all
		},
		Pprof: s.cfg.Pprof, Hosts: s.cfg.AdminHosts, Logger: log,
		Metrics: promhttp.HandlerFor(s.monitor.registry, promhttp.HandlerOpts{
			ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
			// if the metadata store is damaged, serve the metrics that are still available
			ErrorHandling: promhttp.ContinueOnError,
		}),
	}
	if host, _, err := net.SplitHostPort(s.cfg.AdminListen); err == nil {
		c.Hosts = append([]string{host}, c.Hosts...)
	}
	s.admin = adminapi.NewServer(c)
	s.onClose("admin API", s.admin.Stop)
	if s.listeners.admin != nil {
		s.admin.ServeStatus(httpd.NewClients(config.AdminConnections, 0, nil).Listener(s.listeners.admin))
	}
	socket, err := s.listenAdminSocket(ctx)
	if err != nil {
		// Some file systems do not support sockets. The server still works, but local admin commands do not.
		log.Error("cannot create the admin socket: aureole admin, ring and image will not find this server", "err", err)
		return nil
	}
	s.admin.ServeAPI(socket)
	return nil
}

func (s *Server) listenAdminSocket(ctx context.Context) (net.Listener, error) {
	if network := s.cfg.Machine.Network; network.Virtual != nil {
		return network.Listen(ctx, "unix", s.dir.Path())
	}
	return s.dir.ListenAdmin(ctx)
}

// adminServices returns the components that the admin API calls. They must all be open.
func (s *Server) adminServices() adminapi.Services {
	return adminapi.Services{
		Identity: adminapi.Identity{
			Endpoint: s.info.Endpoint, Admin: s.info.Admin, Region: s.info.Region, Data: s.dir.Path(),
			Version: buildinfo.Read().Version, Console: s.info.Console,
		},
		SocketOnly: !s.cfg.RemoteAdmin, RemoteJoinTokens: s.cfg.RemoteJoinTokens, HasShare: s.hasShare(),
		IAM: s.identity.iam, Keys: s.identity.kms, Objects: s.s3.objects, Targets: s.s3.targets,
		MasterKey: s.identity.masterKey, Regions: s.identity.regions, Inventories: s.s3.inventories,
		Series: s.cloudWatch.series, Tracer: &s.monitor.tracer, Quarantine: s.accounts.gate.Quarantine,
		ResourcePolicies: s.resourcePolicies(), Compute: s.ec2.compute.Instances, Images: s.ec2.compute.Images,
		Quotas: s.accounts.quotas, Closures: s.accounts.closures, Node: s.node, Cluster: s.cluster, Store: s.store,
		Devices: s.storage.devices, Repairer: s.storage.repairer, Tasks: s.tasks, CatchUp: s.store.CatchUp,
		PerformIAM: s.front.iam.InvokeForm, Why: s.monitor.denials.Why, Audit: s.recorder(),
		Ceph:    s.ec2.compute.Ceph,
		Records: s.ec2.compute.Records, Hosting: s.ec2.compute.Hosting, Hypervisor: s.cfg.Hypervisor, Index: s.index,
		Migrations: migration.NewStore(s.store, s.s3.objects.Imports), TakeSnapshot: s.takeSnapshot,
		Backups: s.storage.backups, ColdBuckets: s.s3.coldBuckets, Zones: s.ec2.zones, Usage: s.accounts.usage,
	}
}

// process returns the state of this server, for the verdict on its health.
func (s *Server) process() health.Process {
	// server.json must exist before the server counts as ready, because a user who has waited for that may run a
	// command that reads the file.
	if !s.announced.Load() {
		return health.Process{Starting: true}
	}
	return health.Process{
		AgentStarting: s.host.supervisor.Starting(), Stopping: s.draining.Load(), Warnings: s.warnings(),
		Diverged: s.dir.Diverged(),
	}
}

// warnings returns problems that do not prevent serving requests.
func (s *Server) warnings() []string {
	ofHost, err := cluster.Within(context.Background(), &s.monitor.overdue, cluster.ReadTimeout/2,
		func(context.Context) ([]string, error) { return s.host.supervisor.Warnings(), nil })
	if err != nil {
		ofHost = []string{"instances: the disk of --instance-dir does not respond; check whether it hangs"}
	}
	return slices.Concat(s.storage.startWarnings, s.storage.files.Warnings(), s.storage.journal.Warnings(), ofHost)
}

// resourcePolicies returns the services that store resource policies.
func (s *Server) resourcePolicies() []policycheck.Source {
	// A compute-only node has only its share of the metadata, without these policies.
	if s.hasShare() {
		return nil
	}
	secrets := &secret.Service{Tables: s.tables(), Region: s.cfg.Region}
	return []policycheck.Source{
		s.s3.objects.Configs.EachPolicy, s.identity.kms.EachPolicy,
		s.messaging.queues.EachPolicy, s.messaging.topics.EachPolicy,
		s.cloudWatch.logGroups.EachPolicy, s.ec2.networks.EachPolicy, secrets.EachPolicy,
	}
}
