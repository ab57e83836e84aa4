// Package confine runs a program that parses untrusted data, so that the child process can reach only the files it is
// given.
//
// # Guarantees
//
//   - The child process has no capabilities and cannot gain any. If the caller is root, the child process runs as the
//     user nobody.
//   - The child process can open only the files that it was given, itself, the system's libraries, /dev/null and
//     /dev/urandom. It cannot create, remove or rename a file, or change the attributes of a file. It can still learn
//     whether a path exists, and the size and owner of the file.
//   - The child process cannot create a socket. It can use only the Unix sockets that it was given.
//   - The child process cannot start, signal or trace another process. It has a memory limit and none of the caller's
//     environment, and it is killed when its context is done or the caller's process ends.
//   - If any of this cannot be enforced, the child process is not started and the error wraps [ErrUnavailable].
//
// [ToTCP] confines the calling process instead, to its network namespace and to no file at all.
//
// # How it works
//
// Go runs no code between fork and exec, so [Command.Run] starts the caller's own executable again, as a launcher. The
// launcher drops its privileges, restricts itself with Landlock and a seccomp filter, and replaces itself with the
// child process. Neither mechanism needs a privilege or a namespace, so both work for any user and in containers. The
// filter lists the system calls that are allowed, and so also covers what the first versions of Landlock leave open:
// the network, signals, truncation and file attributes.
//
// The child process inherits each file as a descriptor and opens it again as /proc/self/fd/N, so it needs no access to
// the directories above the file. The kernel still checks the permissions of the file itself. A caller that is root
// therefore grants the user nobody access to the file while the child process runs.
//
// # Dependencies
//
// Linux 5.13 or later with Landlock enabled, on amd64 or arm64, and /proc. The main function of the executable must
// begin with [Main], and so must the TestMain of tests that run a command.
//
// # Out of scope
//
// Which programs it runs, and what their files hold.
package confine
