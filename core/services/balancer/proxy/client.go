package proxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const (
	callTimeout = 30 * time.Second
	maxResponse = 4 << 20
)

// ErrNotRunning means that the namespace has no proxy.
var ErrNotRunning = errors.New("the proxy is not running")

// Client starts and controls the proxy of a load balancer. A call to a proxy that hangs fails with
// os.ErrDeadlineExceeded.
type Client struct {
	// Enter calls a function in the network namespace of the load balancer.
	Enter  func(func() error) error
	Logger *slog.Logger
	// Started is called with the process id of a new proxy, before the proxy gets its listeners. It may be nil.
	Started func(ctx context.Context, pid int)
}

// open sends a request to the proxy and reads the response. On success, the caller must close conn.
func (c Client) open(ctx context.Context, r request) (conn net.Conn, out response, err error) {
	if err = c.Enter(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", controlSocket)
		return either(errors.Is(err, syscall.ECONNREFUSED), ErrNotRunning, err)
	}); err != nil {
		return nil, out, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// opAwait blocks until the status changes, so it has no deadline.
	if r.Op != opAwait {
		_ = conn.SetDeadline(time.Now().Add(callTimeout))
	}
	err = cmp.Or(json.NewEncoder(conn).Encode(r), json.NewDecoder(io.LimitReader(conn, maxResponse)).Decode(&out))
	if err == nil && out.Error != "" {
		err = fmt.Errorf("%.500s", out.Error)
	}
	if err != nil {
		_ = conn.Close()
		return conn, response{}, fmt.Errorf("proxy: %s: %w", r.Op, err)
	}
	return conn, out, nil
}

func (c Client) call(ctx context.Context, r request) (response, error) {
	conn, out, err := c.open(ctx, r)
	if err == nil {
		_ = conn.Close()
	}
	return out, err
}

// Configure puts a Config in effect, and starts a proxy if none runs. A proxy that runs a different binary is replaced
// without losing a connection; lastCall is called first, to collect its metrics and logs.
func (c Client) Configure(ctx context.Context, cfg *Config, lastCall func()) error {
	running, err := c.call(ctx, request{Op: opBuild})
	if err == nil && running.Build != build() {
		lastCall()
		former, _, failed := c.open(ctx, request{Op: opRetire})
		if failed != nil {
			return failed
		}
		// The old proxy has freed the control socket, but keeps accepting clients until this connection closes.
		defer former.Close()
		err = ErrNotRunning
	}
	if errors.Is(err, ErrNotRunning) {
		var pid int
		err = c.Enter(func() (err error) {
			pid, err = c.start(cfg.Balancer.ID)
			return err
		})
		if err == nil && c.Started != nil {
			c.Started(ctx, pid)
		}
	}
	if err == nil {
		_, err = c.call(ctx, request{Op: opConfigure, Config: cfg})
	}
	return err
}

// start starts a proxy in the namespace of the calling thread. The proxy inherits its socket, so calls can follow at
// once, and two proxies cannot start together.
func (c Client) start(id string) (pid int, _ error) {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: controlSocket})
	if err != nil {
		return 0, err
	}
	defer l.Close()
	socket, err := l.File()
	if err != nil {
		return 0, err
	}
	defer socket.Close()
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{"aureole", processFlag, id}, Env: []string{}, Dir: "/",
		ExtraFiles: []*os.File{socket}, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return 0, fmt.Errorf("start the proxy: %w", err)
	}
	go func() { // ends with the proxy, which may outlive this process
		message, _ := io.ReadAll(io.LimitReader(stderr, 2<<10))
		_ = stderr.Close()
		err := cmd.Wait()
		if len(message) > 0 {
			c.Logger.Error("a load balancer proxy has exited", "balancer", id, "err", err, "output",
				string(message))
		}
	}()
	return cmd.Process.Pid, nil
}

// Status returns the proxy's health check results, and whether log files await delivery.
func (c Client) Status(ctx context.Context) (Status, error) {
	out, err := c.call(ctx, request{Op: opStatus})
	return out.Status, err
}

// Await returns nil once the status has changed since the last call of Await, and an error when the proxy ends.
func (c Client) Await(ctx context.Context) error {
	_, err := c.call(ctx, request{Op: opAwait})
	return err
}

// Lookup long-polls for the proxy's next request to an identity provider. It returns nil if none arrives within a few
// seconds.
func (c Client) Lookup(ctx context.Context) (*Lookup, error) {
	out, err := c.call(ctx, request{Op: opLookup})
	return out.Lookup, err
}

// Reply delivers the result of a lookup to the proxy.
func (c Client) Reply(ctx context.Context, a Reply) error {
	_, err := c.call(ctx, request{Op: opReply, Reply: a})
	return err
}

// Collect calls [Proxy.Collect].
func (c Client) Collect(ctx context.Context) (map[string]*Metrics, error) {
	out, err := c.call(ctx, request{Op: opCollect})
	return out.Metrics, err
}

// TakeLogs calls deliver for the finished files of the logs, the oldest first. The proxy keeps a file until
// deliver has returned nil. flush finishes the open file.
func (c Client) TakeLogs(ctx context.Context, flush bool, deliver func(*LogFile) error) error {
	r := request{Op: opLog, Flush: flush}
	// The proxy is not trusted, so take no more files than it can hold.
	for range balancer.LogKinds * (MaxFiles + 1) {
		out, err := c.call(ctx, r)
		if out.File == nil {
			return err
		}
		if out.File.Kind < 0 || out.File.Kind >= balancer.LogKinds {
			return errors.New("proxy: a log of an unknown kind")
		}
		if err := deliver(out.File); err != nil {
			return err
		}
		r = request{Op: opLog, Delivered: out.File.ID}
	}
	return nil
}
