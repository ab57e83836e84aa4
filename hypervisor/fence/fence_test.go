package fence

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "keep" {
		panic(Keep(os.Stdin))
	}
	os.Exit(m.Run())
}

func allow() error { return nil }

// guarded returns a process that is guarded for an hour.
func guarded(t *testing.T) (*Fence, int) {
	t.Parallel()
	f, victim := New(t.TempDir(), "/proc/self/exe", "keep"), exec.Command("sleep", "600")
	testutil.Must(t, victim.Start())
	t.Cleanup(func() {
		for _, c := range []*exec.Cmd{victim, f.child} {
			if c != nil {
				_, _ = c.Process.Kill(), c.Wait()
			}
		}
	})
	if err := f.Guard(t.Context(), victim.Process.Pid, allow); !errors.Is(err, ErrExpired) {
		t.Fatalf("without a lease: %v", err)
	}
	testutil.Must(t, f.Extend(t.Context(), Now()+time.Hour))
	testutil.Must(t, f.Guard(t.Context(), victim.Process.Pid, allow))
	return f, victim.Process.Pid
}

func awaitStop(t *testing.T, pid int) {
	t.Helper()
	for end := Now() + time.Minute; !Stopped(pid); time.Sleep(5 * time.Millisecond) {
		if Now() > end {
			t.Fatal("the process still runs")
		}
	}
}

func TestStopsAtTheDeadlineThoughTheKeeperHangs(t *testing.T) {
	f, pid := guarded(t)
	deadline := Now() + 4*time.Second
	testutil.Must(t, New(f.directory).Extend(t.Context(), deadline)) // as after a restart of the server
	testutil.Must(t, f.child.Process.Signal(syscall.SIGSTOP))
	awaitStop(t, pid)
	late := Now() - deadline
	t.Logf("stopped %v after the deadline", late)
	if late < 0 {
		t.Error("the process was stopped before the deadline")
	}
}

// A server may hang between its check and the signal, and get a new lease meanwhile.
func TestCheckOfAnEndedLeaseDoesNotCount(t *testing.T) {
	f, pid := guarded(t)
	moved := errors.New("it runs elsewhere")
	err := f.Guard(t.Context(), pid, func() error {
		testutil.Must(t, f.child.Process.Kill())
		_ = f.child.Wait()
		awaitStop(t, pid)
		if err := f.Guard(t.Context(), pid, func() error { return moved }); !errors.Is(err, moved) {
			t.Errorf("with a new keeper: %v", err)
		}
		return nil
	})
	if err == nil || !Stopped(pid) {
		t.Fatalf("the process was continued: %v", err)
	}
	testutil.Must(t, f.Guard(t.Context(), pid, allow))
	if Stopped(pid) {
		t.Error("the process was not continued")
	}
}
