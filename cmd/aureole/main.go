// Command aureole runs an AWS region in one process: S3 and EC2 on a single machine.
//
// It is the project's only binary. Its commands are in cmd/internal/cli, and cmd/internal/server connects the parts of
// the server.
package main

import (
	"os"
	"runtime"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/hypervisor/confine"
)

func main() {
	runtime.MemProfileRate = 0 // unless --pprof asks for it: the samples cost half a megabyte
	// The server re-executes this binary for helper processes. These calls return unless this is one.
	confine.Main()
	proxy.Main()
	volumeio.Main()
	os.Exit(cli.Main(os.Args[1:], os.Environ(), os.Stdin, os.Stdout, os.Stderr))
}
