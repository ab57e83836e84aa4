package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/cmd/internal/tlscert"
	"github.com/aureole-cloud/aureole/s3api"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// listen opens the listeners before the slow parts of the start. Connections wait in the backlog until Run is called,
// unless the start takes long: see refuseClients.
func (s *Server) listen(ctx context.Context) (err error) {
	network := s.cfg.Machine.Network
	if s.listeners.api, err = network.Listen(ctx, "tcp", s.cfg.Listen); err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	s.onClose("listener", s.listeners.api.Close)
	s.info = datadir.Server{PID: pid(), Endpoint: "http://" + reachable(s.listeners.api.Addr()), Region: s.cfg.Region}
	if s.cfg.WebsiteListen != "" {
		if s.listeners.website, err = network.Listen(ctx, "tcp", s.cfg.WebsiteListen); err != nil {
			return fmt.Errorf("website-listen: %w", err)
		}
		s.onClose("website listener", s.listeners.website.Close)
	}
	if s.cfg.AdminListen == "off" {
		return nil
	}
	if s.listeners.admin, err = network.Listen(ctx, "tcp", s.cfg.AdminListen); err != nil {
		return fmt.Errorf("admin-listen: %w", err)
	}
	s.onClose("admin listener", s.listeners.admin.Close)
	s.info.Admin = "http://" + reachable(s.listeners.admin.Addr())
	if a, ok := s.listeners.admin.Addr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
		s.log.Warn("metrics can be read from other hosts without authentication: keep the admin listener on a "+
			"private network", "address", a)
	}
	return nil
}

// reachable returns an address at which local clients can connect to a listener.
func reachable(a net.Addr) string {
	t, ok := a.(*net.TCPAddr)
	if !ok || !t.IP.IsUnspecified() {
		return a.String()
	}
	return net.JoinHostPort("127.0.0.1", fmt.Sprint(t.Port))
}

func (s *Server) openTLS(context.Context) error {
	if !s.cfg.TLS() {
		return nil
	}
	log := s.log.With("part", "tls")
	if len(s.cfg.TLSACME) > 0 {
		s.openACME(log)
		return nil
	}
	var src *tlscert.Source
	var err error
	if s.cfg.TLSSelfSigned {
		names := tlscert.Names(s.cfg.Listen, s.cfg.Domains, s.certificateNames())
		if s.node.ComputeOnly() {
			src, s.listeners.startIssued = tlscert.Issued(s.identity.secrets, s.dir.TLS(), names, log)
		} else {
			src, err = tlscert.SelfSigned(s.identity.secrets, s.dir.TLS(), names, log)
		}
		s.info.CABundle = tlscert.CAFile(s.dir.TLS())
	} else {
		src, err = tlscert.FromFiles(s.cfg.TLSCert, s.cfg.TLSKey, log)
	}
	if err != nil {
		return err
	}
	s.listeners.tls = src.Config()
	s.info.Endpoint = "https" + s.info.Endpoint[len("http"):]
	return nil
}

func (s *Server) openACME(log *slog.Logger) {
	certs := tlscert.NewACME(tlscert.ACMEConfig{
		Names: s.cfg.TLSACME, Directory: s.cfg.TLSACMEDirectory, Email: s.cfg.TLSACMEEmail, Dir: s.dir.TLS(),
		Secrets: s.identity.secrets, Logger: log,
	})
	s.background("certificates", func(ctx context.Context) { certs.Run(ctx, &s.controllers) })
	s.listeners.tls = certs.Config()
	// ACME certificates cover no IP addresses, so local clients must use the host name too.
	s.info.Endpoint = "https://" + s.addressByName(s.listeners.api)
}

// addressByName returns the address at which local clients can connect to a listener and verify its certificate.
func (s *Server) addressByName(l net.Listener) string {
	if len(s.cfg.TLSACME) == 0 {
		return reachable(l.Addr())
	}
	return net.JoinHostPort(s.cfg.TLSACME[0], fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
}

// openFront opens the front ends and their common HTTP server.
func (s *Server) openFront(context.Context) (err error) {
	s.monitor.requests = observe.NewRequests("s3")
	log := s.log.With("part", "s3")
	s.front.s3, err = s3api.New(s3api.Config{
		Objects: s.s3.objects, IAM: s.identity.iam, Region: s.cfg.Region, StrictRegion: s.cfg.StrictRegion,
		DisableV2: s.cfg.SigV4Only, Domains: s.cfg.Domains, CustomerKeysNeedTLS: s.cfg.CustomerKeysTLS,
		Observer: s.observers(s.monitor.requests, log), Logger: log, WebsiteDomains: s.cfg.WebsiteDomains,
		Tally: s.cloudWatch.recorder.Usage(), ServerNames: s.ownNames(),
		Dialect: s.dialect(), Recorder: s.cloudWatch.recorder,
	})
	if err != nil {
		return err
	}
	router, err := s.openServices()
	if err != nil {
		return err
	}
	ready := func() bool { return s.monitor.health.Readiness(context.Background()).Ready() }
	handler := awshttp.WithReadiness(awshttp.RefuseMinIOAdmin(s.withWelcome(s.withKnownHost(router.Handle))),
		s.front.s3.NamesBucket, ready)
	if s.front.console != nil {
		handler = s.front.console.Allow(handler)
	}
	s.front.api, err = httpd.New(httpd.Config{
		Handler: handler, Expect: router.Expect,
		Broken: s.front.s3.Broken, Busy: s.front.s3.Busy(), ServerName: s3api.ServerName, Clients: s.front.clients,
		Logger: log,
	})
	if err != nil {
		return err
	}
	s.background("requests with revoked credentials", s.front.api.DisconnectRevoked)
	if s.listeners.website != nil {
		s.front.website, err = httpd.New(httpd.Config{
			Handler: router.WhenCaughtUp(s.front.s3.WebsiteHandler()), Broken: s.front.s3.Broken,
			Busy: s.front.s3.Busy(), ServerName: s3api.ServerName, Clients: s.front.clients, Logger: log,
		})
	}
	return err
}
