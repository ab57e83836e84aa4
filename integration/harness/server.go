package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Options are the options of a server. The zero value means one device and plain HTTP.
type Options struct {
	TLS        bool
	Standalone bool   // the test is about a single node, so AUREOLE_TEST_CLUSTER does not apply
	MayDie     bool   // the test may leave the server killed
	Devices    int    // number of data directories; 0 means one
	Replicas   int    // value of --replicas; 0 means the default
	IP         string // address to listen on; "" means 127.0.0.1
	// parent of the data directories and the log; New requires it, Start defaults to a temporary directory
	Dir  string
	Args []string // additional flags for "aureole serve"
	Env  []string // additional environment variables, NAME=value
	// command that executes the server, such as setpriv with options; it must keep the same process
	Launcher  []string
	SecretKey string        // secret key of the root; "" means the usual secret
	StartWait time.Duration // timeout for /readyz; 0 means testutil.Timeout
}

// Server is a server process under test. Its methods must not be called concurrently. The fields do not change after
// New and can always be read.
type Server struct {
	Endpoint  string // URL for clients: http://127.0.0.1:port
	Host      string // 127.0.0.1:port
	Admin     string // URL of the admin listener: http://127.0.0.1:port; "" for an external server
	AccessKey string
	SecretKey string
	Region    string
	CAFile    string   // certificate of the authority; "" for plain HTTP
	Data      []string // data directories
	LogFile   string
	External  bool // not started by the harness: cannot be stopped, killed or inspected

	opts Options
	bin  string
	args []string

	others []*Server // the other two nodes, if AUREOLE_TEST_CLUSTER is set

	mu      sync.Mutex
	cmd     *exec.Cmd
	exited  chan struct{}
	waitErr error
}

const (
	accessKey = "AKIAAUREOLETEST00001"
	secretKey = "tEsT/secret+key0123456789abcdefABCDEF123"
	region    = "us-east-1"
)

// New creates the directories and ports of a server in opts.Dir and starts it. If the server asks for "aureole
// cluster init", New runs that command; Start never does.
func New(opts Options) (*Server, error) {
	if opts.Dir == "" {
		return nil, errors.New("harness: Options.Dir is empty")
	}
	if opts.Devices == 0 {
		opts.Devices = 1
	}
	if opts.StartWait == 0 {
		opts.StartWait = testutil.Timeout
	}
	if err := os.MkdirAll(opts.Dir, 0o755); err != nil {
		return nil, err
	}
	bin, err := Build()
	if err != nil {
		return nil, err
	}
	s := &Server{
		AccessKey: accessKey,
		SecretKey: cmp.Or(opts.SecretKey, secretKey),
		Region:    region,
		LogFile:   filepath.Join(opts.Dir, "server.log"),
		opts:      opts,
		bin:       bin,
	}
	var args []string
	for i := range opts.Devices {
		dir := filepath.Join(opts.Dir, fmt.Sprintf("data%d", i+1))
		s.Data = append(s.Data, dir)
		args = append(args, "--data", dir)
	}
	if opts.Replicas > 0 {
		args = append(args, "--replicas", strconv.Itoa(opts.Replicas))
	}
	scheme := "http://"
	if opts.TLS {
		certs, err := testutil.MakeCerts(opts.Dir)
		if err != nil {
			return nil, err
		}
		scheme = "https://"
		s.CAFile = certs.CA
		args = append(args, "--tls-cert", certs.Cert, "--tls-key", certs.Key)
	}
	args = append(args, opts.Args...)
	for try := 1; ; try++ {
		port, err := testutil.FreePort()
		if err != nil {
			return nil, err
		}
		adminPort, err := testutil.FreePort()
		if err != nil {
			return nil, err
		}
		ip := cmp.Or(opts.IP, "127.0.0.1")
		admin := fmt.Sprintf("%s:%d", ip, adminPort)
		s.Host, s.Admin = fmt.Sprintf("%s:%d", ip, port), "http://"+admin
		s.Endpoint = scheme + s.Host
		s.args = append([]string{"serve", "--listen", s.Host, "--admin-listen", admin}, args...)
		if err = s.Start(); err != nil && s.asksForInit() {
			// The server is the first node of a cluster. Binaries of the first version do not have this step.
			if _, err = s.CLI("cluster", "init"); err == nil {
				err = s.Start()
			}
		}
		if err == nil {
			return s, nil
		}
		// Another process may have taken a port after FreePort returned it.
		if try == 5 || s.Running() || !strings.Contains(s.LogTail(4<<10), "address already in use") {
			return nil, err
		}
	}
}

// asksForInit reports whether the last start was refused because the directory is not initialized.
func (s *Server) asksForInit() bool {
	log := s.LogTail(4 << 10)
	// Launch writes this marker to the log before each start.
	return strings.Contains(log[max(0, strings.LastIndex(log, "--- harness:")):], "aureole cluster init")
}

// Start starts the process again after Kill or Stop, with the same ports and data, and waits until it is ready.
func (s *Server) Start() error {
	if err := s.Launch(); err != nil {
		return err
	}
	return s.WaitReady()
}

// Launch starts the process without waiting until it is ready. Tests use it to kill a server during its start.
func (s *Server) Launch() error {
	log, err := os.OpenFile(s.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintf(log, "--- harness: %s %s\n", s.bin, strings.Join(s.args, " "))
	line := append(append(slices.Clone(s.opts.Launcher), s.bin), s.args...)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(os.Environ(),
		"AUREOLE_ROOT_ACCESS_KEY_ID="+s.AccessKey,
		"AUREOLE_ROOT_SECRET_ACCESS_KEY="+s.SecretKey,
		// Many test guests have no operating system that could react to the power button.
		"AUREOLE_GUEST_SHUTDOWN_TIMEOUT=30s",
		"AUREOLE_HOST_FIREWALL=off", // a killed server would leave its rules in the firewalls of this machine
		"GORACE=halt_on_error=0 exitcode=66 atexit_sleep_ms=0",
	)
	if s.opts.IP != "" { // the test is a client on another machine; older releases would refuse a flag
		cmd.Env = append(cmd.Env, "AUREOLE_TRUST_PLAIN_HTTP=true")
	}
	cmd.Env = append(cmd.Env, s.opts.Env...)
	// The kernel kills the server if the test process dies, even if a timeout killed it. The signal is sent when the
	// thread that started the process exits. The runtime keeps its threads unless a goroutine exits while it is locked
	// to one.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", s.bin, err)
	}
	exited := make(chan struct{})
	s.mu.Lock()
	s.cmd, s.exited = cmd, exited
	s.mu.Unlock()
	go func() {
		err := cmd.Wait()
		s.mu.Lock()
		s.waitErr = err
		s.mu.Unlock()
		close(exited)
	}()
	return nil
}

// WaitReady waits until the process is ready.
func (s *Server) WaitReady() error {
	s.mu.Lock()
	exited := s.exited
	s.mu.Unlock()
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	deadline := time.Now().Add(s.opts.StartWait)
	for {
		resp, err := client.Get(s.Admin + "/readyz")
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
			err = fmt.Errorf("/readyz says %s", resp.Status)
		}
		select {
		case <-exited:
			return fmt.Errorf("server exited before it was ready: %v\n%s", s.exitErr(), s.LogTail(4<<10))
		case <-time.After(10 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			s.Kill()
			return fmt.Errorf("server not ready after %v: %w\n%s", s.opts.StartWait, err, s.LogTail(4<<10))
		}
	}
}

func (s *Server) exitErr() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waitErr
}

// PID returns the ID of the most recently started process, or 0 if none was started.
func (s *Server) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil || s.cmd.Process == nil {
		return 0
	}
	return s.cmd.Process.Pid
}

// Running reports whether the process is running.
func (s *Server) Running() bool {
	s.mu.Lock()
	exited := s.exited
	s.mu.Unlock()
	if exited == nil {
		return false
	}
	select {
	case <-exited:
		return false
	default:
		return true
	}
}

// Signal sends sig to the process.
func (s *Server) Signal(sig os.Signal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return os.ErrProcessDone
	}
	return s.cmd.Process.Signal(sig)
}

// Kill kills the process with SIGKILL and waits until it has ended.
func (s *Server) Kill() {
	if s.Signal(os.Kill) == nil {
		s.mu.Lock()
		exited := s.exited
		s.mu.Unlock()
		<-exited
	}
}

// Stop sends SIGTERM to the process and waits until it exits. It returns an error if the status is not 0.
func (s *Server) Stop(ctx context.Context) error {
	if !s.Running() {
		return fmt.Errorf("server was not running when it should be stopped: %v", s.exitErr())
	}
	if err := s.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	s.mu.Lock()
	exited := s.exited
	s.mu.Unlock()
	select {
	case <-exited:
		if err := s.exitErr(); err != nil {
			return fmt.Errorf("server did not exit cleanly on SIGTERM: %w", err)
		}
		return nil
	case <-ctx.Done():
		_ = s.Signal(syscall.SIGQUIT) // prints the stacks of its goroutines to the log
		time.Sleep(500 * time.Millisecond)
		s.Kill()
		return fmt.Errorf("server did not exit after SIGTERM: %w", ctx.Err())
	}
}

// SetData changes the data directories for the next Start.
func (s *Server) SetData(dirs ...string) {
	var args []string
	for i := 0; i < len(s.args); i++ {
		if s.args[i] == "--data" {
			i++
			continue
		}
		args = append(args, s.args[i])
	}
	for _, dir := range dirs {
		args = append(args, "--data", dir)
	}
	s.args, s.Data = args, dirs
	// A join token applies only to an empty data directory.
	s.opts.Env = slices.DeleteFunc(s.opts.Env, func(v string) bool { return strings.HasPrefix(v, "AUREOLE_JOIN=") })
}
