package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/console"
)

// defaultConsolePort follows the ports of the endpoint, the metrics and the cluster.
const defaultConsolePort = "9003"

// listenConsole opens the listener of the web console. With the address "auto", it falls back to a free port if the
// default is in use, so that several servers on one machine need no setting.
func (s *Server) listenConsole(ctx context.Context) (err error) {
	network := s.cfg.Machine.Network
	switch s.cfg.ConsoleListen {
	case "off":
		return nil
	case "auto":
		host, port, _ := net.SplitHostPort(s.cfg.Listen)
		// If the endpoint takes any free port, so does the console.
		if port != "0" {
			port = defaultConsolePort
		}
		s.listeners.console, err = network.Listen(ctx, "tcp", net.JoinHostPort(host, port))
		if errors.Is(err, syscall.EADDRINUSE) {
			s.listeners.console, err = network.Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
		}
	default:
		s.listeners.console, err = network.Listen(ctx, "tcp", s.cfg.ConsoleListen)
	}
	if err != nil {
		return fmt.Errorf("console-listen: %w", err)
	}
	s.onClose("console listener", s.listeners.console.Close)
	return nil
}

// openConsole serves the console's files. They depend on no other component, so a browser can say that the server is
// starting.
func (s *Server) openConsole(context.Context) error {
	if s.listeners.console == nil {
		return nil
	}
	if s.node.RequireStore("serve the console") != nil { // this node forwards its API requests to other nodes
		return s.listeners.console.Close()
	}
	origin := func(url string, l net.Listener) console.Origin {
		return console.Origin{URL: url, TLS: s.listeners.tls != nil, Port: l.Addr().(*net.TCPAddr).Port}
	}
	s.front.console = console.New(console.Config{
		Console:  origin(s.cfg.ConsoleURL, s.listeners.console),
		Endpoint: origin(s.cfg.ConsoleEndpoint, s.listeners.api), Region: s.cfg.Region, Dir: s.cfg.ConsoleDir,
	})
	s.info.Console = s.front.console.URL([]byte(s.addressByName(s.listeners.console)))
	log := s.log.With("part", "console")
	server, err := httpd.New(httpd.Config{
		Handler: s.front.console.Handle, Broken: console.Broken, Clients: s.front.clients, Logger: log,
	})
	if err != nil {
		return err
	}
	s.background("console", func(ctx context.Context) {
		var serving sync.WaitGroup
		serving.Go(func() {
			serve := server.Serve
			if s.listeners.tls != nil {
				serve = func(l net.Listener) error { return server.ServeTLS(l, s.listeners.tls) }
			}
			err := serve(s.listeners.console)
			if ctx.Err() == nil {
				log.Error("the console's listener failed", "err", err)
			}
		})
		<-ctx.Done()
		_ = server.Shutdown(ctx)        // no need to drain: browsers fetch the files again
		_ = s.listeners.console.Close() // in case Serve had only just begun
		serving.Wait()
	})
	return nil
}
