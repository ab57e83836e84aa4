package proxy

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor/confine"
)

const (
	// processFlag is the first argument of a proxy. The ID of the load balancer follows, for the operator.
	processFlag = "--balancer-proxy"
	// controlSocket is an abstract Unix socket, visible only in the load balancer's network namespace.
	controlSocket = "@aureole/proxy"
	// retireTimeout is how long a proxy of an earlier version serves its remaining clients.
	retireTimeout = time.Hour
)

// request is a control message to the proxy. Each connection to controlSocket carries one JSON request and one
// response.
type request struct {
	Op        string
	Config    *Config `json:",omitempty"`
	Delivered uint32
	Flush     bool
	Reply     Reply `json:",omitzero"`
}

// The operations. Servers of later versions use opBuild, opCollect, opLog and opRetire on a running proxy.
const (
	opBuild     = "build"
	opConfigure = "configure"
	opStatus    = "status"
	opAwait     = "await" // responds when the status has changed
	opCollect   = "collect"
	opLog       = "log"
	opLookup    = "lookup" // responds when the proxy has a pending Lookup, or after lookupWait
	opReply     = "reply"
	opRetire    = "retire" // frees controlSocket at once, and retires when the caller closes the connection
)

type response struct {
	Error, Build string
	Status       Status
	Metrics      map[string]*Metrics
	File         *LogFile
	Lookup       *Lookup
}

// build identifies the executable of this process.
func build() string {
	info, err := os.Stat("/proc/self/exe")
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.Size(), info.ModTime().UnixNano())
}

// Main returns at once, unless a [Client] has started this process as a proxy. Then it never returns.
func Main() {
	if len(os.Args) != 3 || os.Args[1] != processFlag {
		return
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

func run() error {
	signal.Ignore(syscall.SIGPIPE) // standard error leads to a server that may have ended
	// The server passes the listening control socket as descriptor 3.
	inherited := os.NewFile(3, controlSocket)
	control, err := net.FileListener(inherited)
	if err != nil {
		return err
	}
	_ = inherited.Close()
	// Package net reads somaxconn from a file on the first Listen, so trigger that before the process is confined.
	if l, err := new(net.ListenConfig).Listen(context.Background(), "tcp4", ":0"); err == nil {
		_ = l.Close()
	}
	_ = os.WriteFile("/proc/self/comm", []byte("aureole-proxy"), 0)
	runtime.GOMAXPROCS(min((runtime.GOMAXPROCS(0)+1)/2, maxProcessors)) // a flood leaves half of the host to others
	debug.SetMemoryLimit((busyMemory + maxMemory) / 2)
	c := controller{build: build(), listener: control, replaced: make(chan struct{}, 1)}
	if err := confine.ToTCP(maxDescriptors, maxMemory); err != nil {
		return err
	}
	// GC ballast: pages that are never touched take no memory, and keep a small heap from being collected many times a
	// second.
	defer runtime.KeepAlive(make([]byte, 16<<20))
	c.Proxy = New()
	go c.accept()
	for orphaned := time.After(time.Minute); ; {
		select {
		case <-orphaned:
			// Exit if the server has sent no configuration within the first minute.
			if c.table.Load() == nil {
				return nil
			}
		case <-c.replaced:
			ctx, cancel := context.WithTimeout(c.lifetime, retireTimeout)
			c.Retire(ctx)
			cancel()
			return nil
		}
	}
}

// controller serves the calls of the server. Its goroutines end with the process.
type controller struct {
	*Proxy
	build    string
	listener net.Listener
	replaced chan struct{}
}

func (c *controller) accept() {
	for !c.retired.Load() {
		if conn, err := c.listener.Accept(); err == nil {
			go c.serve(conn)
		} else {
			sleep(c.lifetime, 50*time.Millisecond)
		}
	}
}

func (c *controller) serve(conn net.Conn) {
	defer conn.Close()
	var r request
	if json.NewDecoder(conn).Decode(&r) != nil {
		return
	}
	// left is closed when the caller disconnects.
	out, left := response{Build: c.build}, make(chan struct{})
	go func() {
		defer close(left)
		_, _ = io.Copy(io.Discard, conn)
	}()
	switch r.Op {
	case opConfigure:
		if err := c.Configure(r.Config); err != nil {
			out.Error = err.Error()
		}
	case opStatus:
		out.Status = c.Status()
	case opAwait:
		select {
		case <-c.changed:
		case <-left:
		}
	case opLookup:
		select {
		case out.Lookup = <-c.lookups:
		case <-time.After(lookupWait):
		case <-left:
		}
	case opReply:
		c.takeReply(r.Reply)
	case opCollect:
		out.Metrics = c.Collect()
	case opLog:
		c.rotateLogs(r.Flush)
		out.File = c.nextLog(r.Delivered)
	case opRetire:
		_ = c.listener.Close()
		defer func() { c.replaced <- <-left }()
	}
	_ = json.NewEncoder(conn).Encode(out) // fails if the server has ended
}
