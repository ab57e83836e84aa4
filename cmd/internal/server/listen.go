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
	if s.listener, err = network.Listen(ctx, "tcp", s.cfg.Listen); err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	s.onClose("listener", s.listener.Close)
	s.info = datadir.Server{PID: pid(), Endpoint: "http://" + reachable(s.listener.Addr()), Region: s.cfg.Region}
	if s.cfg.WebsiteListen != "" {
		if s.websiteListener, err = network.Listen(ctx, "tcp", s.cfg.WebsiteListen); err != nil {
			return fmt.Errorf("website-listen: %w", err)
		}
		s.onClose("website listener", s.websiteListener.Close)
	}
	if s.cfg.AdminListen == "off" {
		return nil
	}
	if s.adminListener, err = network.Listen(ctx, "tcp", s.cfg.AdminListen); err != nil {
		return fmt.Errorf("admin-listen: %w", err)
	}
	s.onClose("admin listener", s.adminListener.Close)
	s.info.Admin = "http://" + reachable(s.adminListener.Addr())
	if a, ok := s.adminListener.Addr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
		s.log.Warn("metrics can be read from other hosts without a key: "+
			"keep the admin listener on a private network", "address", a)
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
			src, s.startIssued = tlscert.Issued(s.secrets, s.dir.TLS(), names, log)
		} else {
			src, err = tlscert.SelfSigned(s.secrets, s.dir.TLS(), names, log)
		}
		s.info.CABundle = tlscert.CAFile(s.dir.TLS())
	} else {
		src, err = tlscert.FromFiles(s.cfg.TLSCert, s.cfg.TLSKey, log)
	}
	if err != nil {
		return err
	}
	s.tls = src.Config()
	s.info.Endpoint = "https" + s.info.Endpoint[len("http"):]
	return nil
}

func (s *Server) openACME(log *slog.Logger) {
	certs := tlscert.NewACME(tlscert.ACMEConfig{
		Names: s.cfg.TLSACME, Directory: s.cfg.TLSACMEDirectory, Email: s.cfg.TLSACMEEmail, Dir: s.dir.TLS(),
		Secrets: s.secrets, Logger: log,
	})
	s.background("certificates", func(ctx context.Context) { certs.Run(ctx, &s.controllers) })
	s.tls = certs.Config()
	// No certificate is for an address, so local clients need the name too.
	s.info.Endpoint = "https://" + s.addressByName(s.listener)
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
	s.requests = observe.NewRequests("s3")
	log := s.log.With("part", "s3")
	s.s3, err = s3api.New(s3api.Config{
		Objects: s.objects, IAM: s.iam, Region: s.cfg.Region, StrictRegion: s.cfg.StrictRegion,
		DisableV2: s.cfg.SigV4Only, Domains: s.cfg.Domains, CustomerKeysNeedTLS: s.cfg.CustomerKeysTLS,
		Observer: s.observers(s.requests, log), Logger: log, WebsiteDomains: s.cfg.WebsiteDomains,
		Tally: s.metricRecorder.Usage(), ServerNames: s.ownNames(),
		Dialect: s.dialect(), Recorder: s.metricRecorder,
	})
	if err != nil {
		return err
	}
	router, err := s.openServices()
	if err != nil {
		return err
	}
	ready := func() bool { return s.health.Readiness(context.Background()).Ready() }
	handler := awshttp.WithReadiness(awshttp.RefuseMinIOAdmin(s.withWelcome(s.withKnownHost(router.Handle))),
		s.s3.NamesBucket, ready)
	if s.console != nil {
		handler = s.console.Allow(handler)
	}
	s.front, err = httpd.New(httpd.Config{
		Handler: handler, Expect: router.Expect,
		Broken: s.s3.Broken, Busy: s.s3.Busy(), ServerName: s3api.ServerName, Clients: s.clients, Logger: log,
	})
	if err != nil {
		return err
	}
	s.background("requests with revoked credentials", s.front.CutRevoked)
	if s.websiteListener != nil {
		s.website, err = httpd.New(httpd.Config{
			Handler: router.WhenCaughtUp(s.s3.WebsiteHandler()), Broken: s.s3.Broken, Busy: s.s3.Busy(),
			ServerName: s3api.ServerName, Clients: s.clients, Logger: log,
		})
	}
	return err
}
