package image

import (
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// toolMemory is the memory limit of qemu's tools, because a malicious image can make them allocate any amount.
const toolMemory = 2 << 30

// tool returns the command for one of qemu's tools, with a memory limit. A key reaches it through a pipe, as the secret
// "key". The first argument must stand for itself, as a subcommand does.
func tool(ctx context.Context, key hypervisor.Key, name string, args ...string) *exec.Cmd {
	if key != "" {
		args = slices.Insert(args, 1, "--object", "secret,id=key,file=/dev/stdin")
	}
	cmd := exec.CommandContext(ctx, "prlimit", append([]string{"--as=" + strconv.Itoa(toolMemory), "--core=0", "--", name}, args...)...)
	cmd.Env = append(cmd.Environ(), "LC_ALL=C", "MALLOC_ARENA_MAX=2") // each arena takes 64 MiB of the limit
	cmd.Stdin = strings.NewReader(string(key))
	cmd.WaitDelay = 5 * time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // it must not write on beside the next server
	return cmd
}

// headBuffer keeps the first 4 KiB that are written to it.
type headBuffer []byte

func (b *headBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), 4096-len(*b))]...)
	return len(p), nil
}

// run runs a tool. Its error has what the tool said.
func run(ctx context.Context, cmd *exec.Cmd) error {
	runtime.LockOSThread() // Pdeathsig is sent when the thread ends that started the process
	defer runtime.UnlockOSThread()
	var out headBuffer
	cmd.Stderr = &out
	err := cmd.Run()
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	said := strings.TrimSpace(string(out))
	if strings.Contains(said, "No space left on device") {
		err = fmt.Errorf("%w: %w", syscall.ENOSPC, err)
	}
	return fmt.Errorf("%w: %.1000s", err, said)
}

func qemuImg(ctx context.Context, args ...string) error {
	return run(ctx, tool(ctx, "", "qemu-img", args...))
}
