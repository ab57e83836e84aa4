package cli

import (
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// yieldToOthers gives this process the lowest priority for processors and disks, so that it does not slow down requests
// to the server on the same machine. Errors are ignored, because priorities are only hints.
func yieldToOthers() {
	const (
		lowest  = 19
		process = 1       // IOPRIO_WHO_PROCESS, which applies to a thread
		idle    = 3 << 13 // IOPRIO_CLASS_IDLE
	)
	runtime.GOMAXPROCS(max(1, runtime.GOMAXPROCS(0)/2))
	// Linux has both priorities per thread. New threads inherit them from the thread that creates them.
	threads, _ := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, lowest)
			_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, process, uintptr(id), idle)
		}
	}
}
