//go:build linux && (amd64 || arm64)

package confine

import (
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// allowedSyscalls returns the system calls that are allowed with any arguments.
func allowedSyscalls() []uint32 {
	return append(slices.Concat(pathlessSyscalls(), legacySyscalls()),
		// Paths. Landlock checks execve.
		unix.SYS_NEWFSTATAT, unix.SYS_STATX, unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2, unix.SYS_READLINKAT,
		unix.SYS_GETCWD, unix.SYS_CHDIR, unix.SYS_EXECVE)
}

// pathlessSyscalls returns the allowed system calls that take no path.
func pathlessSyscalls() []uint32 {
	return []uint32{
		// Operations on open files.
		unix.SYS_READ, unix.SYS_READV, unix.SYS_PREAD64, unix.SYS_PREADV, unix.SYS_PREADV2, unix.SYS_LSEEK,
		unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_PWRITE64, unix.SYS_PWRITEV, unix.SYS_PWRITEV2,
		unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE, unix.SYS_FADVISE64,
		unix.SYS_FSTAT, unix.SYS_FSTATFS, unix.SYS_CLOSE, unix.SYS_DUP, unix.SYS_DUP3, unix.SYS_PIPE2,
		// Inherited sockets.
		unix.SYS_ACCEPT, unix.SYS_ACCEPT4, unix.SYS_SENDMSG, unix.SYS_RECVMSG, unix.SYS_SHUTDOWN,
		unix.SYS_GETSOCKNAME, unix.SYS_GETPEERNAME, unix.SYS_GETSOCKOPT, unix.SYS_SETSOCKOPT,
		// Memory.
		unix.SYS_BRK, unix.SYS_MMAP, unix.SYS_MUNMAP, unix.SYS_MREMAP, unix.SYS_MPROTECT, unix.SYS_MADVISE,
		// Threads and waiting.
		unix.SYS_FUTEX, unix.SYS_SET_TID_ADDRESS, unix.SYS_SET_ROBUST_LIST, unix.SYS_RSEQ, unix.SYS_MEMBARRIER,
		unix.SYS_SCHED_YIELD, unix.SYS_SCHED_GETAFFINITY, unix.SYS_NANOSLEEP, unix.SYS_CLOCK_NANOSLEEP,
		unix.SYS_PPOLL, unix.SYS_EPOLL_CREATE1, unix.SYS_EPOLL_CTL, unix.SYS_EPOLL_PWAIT, unix.SYS_EVENTFD2,
		unix.SYS_EXIT, unix.SYS_EXIT_GROUP, unix.SYS_RESTART_SYSCALL,
		// Signal handlers.
		unix.SYS_RT_SIGACTION, unix.SYS_RT_SIGPROCMASK, unix.SYS_RT_SIGRETURN, unix.SYS_RT_SIGSUSPEND,
		unix.SYS_SIGALTSTACK, unix.SYS_SIGNALFD4,
		// Facts about the process and the system.
		unix.SYS_GETPID, unix.SYS_GETPPID, unix.SYS_GETTID, unix.SYS_GETUID, unix.SYS_GETEUID, unix.SYS_GETGID,
		unix.SYS_GETEGID, unix.SYS_GETRUSAGE, unix.SYS_CLOCK_GETTIME, unix.SYS_CLOCK_GETRES, unix.SYS_GETTIMEOFDAY,
		unix.SYS_GETRANDOM, unix.SYS_UNAME, unix.SYS_SYSINFO,
	}
}

// condition matches a system call if the low 32 bits of argument arg, ANDed with mask, equal value.
type condition struct{ syscall, arg, mask, value uint32 }

const all = 0xffffffff

// conditions allows creating and naming threads, signals and resource limits for this process only, and some fcntl
// commands.
func conditions() []condition {
	list := []condition{
		{unix.SYS_CLONE, 0, unix.CLONE_THREAD | unix.CLONE_NEWNET | unix.CLONE_NEWNS, unix.CLONE_THREAD},
		{unix.SYS_TGKILL, 0, all, uint32(os.Getpid())},
		{unix.SYS_PRLIMIT64, 0, all, 0},
		{unix.SYS_PRCTL, 0, all, unix.PR_SET_NAME},
	}
	// F_SETOWN is left out, because it sends signals to other processes.
	for _, command := range []uint32{
		unix.F_DUPFD, unix.F_DUPFD_CLOEXEC, unix.F_GETFD, unix.F_SETFD, unix.F_GETFL, unix.F_SETFL,
		unix.F_OFD_GETLK, unix.F_OFD_SETLK,
	} {
		list = append(list, condition{unix.SYS_FCNTL, 1, all, command})
	}
	return list
}

// restrictSyscalls installs the seccomp filter of a program on the calling thread.
func restrictSyscalls() error {
	// Before Linux 6.2, Landlock lets a reader truncate a file.
	return installFilter(0, allowedSyscalls(), append(conditions(), condition{unix.SYS_OPENAT, 2, unix.O_TRUNC, 0}),
		nil)
}

// restrictToTCP installs the seccomp filter of ToTCP on all threads.
func restrictToTCP() error {
	return installFilter(unix.SECCOMP_FILTER_FLAG_TSYNC|unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH,
		append(pathlessSyscalls(), unix.SYS_SOCKET, unix.SYS_BIND, unix.SYS_LISTEN, unix.SYS_CONNECT), conditions(),
		[]condition{
			{unix.SYS_SOCKET, 0, all &^ (unix.AF_INET ^ unix.AF_INET6), unix.AF_INET}, // the two differ in one bit
			{unix.SYS_SOCKET, 1, 0xf, unix.SOCK_STREAM}, {unix.SYS_SOCKET, 2, all, 0},
		})
}

// installFilter installs a seccomp filter that permits the system calls in allowed and those that match any of
// conditional, unless they violate a condition in required. A system call that is not allowed fails with ENOSYS, so
// that libraries fall back from new calls, such as clone3 and io_uring_setup, to older ones.
func installFilter(flags uintptr, allowed []uint32, conditional, required []condition) error {
	const numberOffset, archOffset, argsOffset = 0, 4, 16 // in struct seccomp_data
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	skipUnless := func(value uint32, instructions uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jf: instructions}
	}
	allow := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW}
	refuse := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)}

	// Refuse calls made with another architecture's ABI, whose numbers differ.
	filter := []unix.SockFilter{
		load(archOffset), {Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: auditArch, Jt: 1}, refuse,
	}
	for _, c := range required {
		and := unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: c.mask}
		filter = append(filter, load(numberOffset), skipUnless(c.syscall, 4), load(argsOffset+8*c.arg), and,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: c.value, Jt: 1}, refuse)
	}
	filter = append(filter, load(numberOffset))
	for _, number := range allowed {
		filter = append(filter, skipUnless(number, 1), allow)
	}
	for _, c := range conditional {
		and := unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: c.mask}
		filter = append(filter,
			load(numberOffset), skipUnless(c.syscall, 4), load(argsOffset+8*c.arg), and, skipUnless(c.value, 1), allow)
	}
	filter = append(filter, refuse)

	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("the kernel refuses a seccomp filter (%w); use a kernel with CONFIG_SECCOMP_FILTER", errno)
	}
	return nil
}
