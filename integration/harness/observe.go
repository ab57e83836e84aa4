package harness

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// clockTick is USER_HZ. On Linux it is 100 for all architectures that Go supports.
const clockTick = 100

// LogTail returns the last n bytes of the server's log.
func (s *Server) LogTail(n int64) string {
	f, err := os.Open(s.LogFile)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if size, err := f.Seek(0, io.SeekEnd); err == nil && size > n {
		_, _ = f.Seek(-n, io.SeekEnd)
	} else {
		_, _ = f.Seek(0, io.SeekStart)
	}
	b, _ := io.ReadAll(f)
	return string(b)
}

// CheckLog returns an error if the log contains a panic, a fatal error of the runtime, or a data race.
func (s *Server) CheckLog() error {
	b, err := os.ReadFile(s.LogFile)
	if err != nil {
		return nil
	}
	for _, sign := range []string{
		"\npanic: ", "\nfatal error: ", "WARNING: DATA RACE", "[recovered]", "panic recovered",
	} {
		if i := bytes.Index(b, []byte(sign)); i >= 0 {
			end := min(len(b), i+6<<10)
			return fmt.Errorf("the server's log shows %q:\n%s", strings.TrimSpace(sign), b[i:end])
		}
	}
	return nil
}

// Metrics reads the metrics from the admin listener. The keys are the full names with labels.
func (s *Server) Metrics() (map[string]float64, error) {
	return ReadMetrics(&http.Client{Timeout: 10 * time.Second}, s.Admin)
}

// ReadMetrics is like [Server.Metrics], for the URL of any admin listener.
func ReadMetrics(client *http.Client, admin string) (map[string]float64, error) {
	req, err := http.NewRequest(http.MethodGet, admin+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // some tests poll, and compression only costs CPU time here
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("/metrics says %s", resp.Status)
	}
	samples := map[string]float64{}
	scan := bufio.NewScanner(resp.Body)
	scan.Buffer(nil, 1<<20)
	for scan.Scan() {
		line := scan.Text()
		if line == "" || line[0] == '#' {
			continue
		}
		cut := strings.LastIndexByte(line, ' ')
		if cut < 0 {
			continue
		}
		if v, err := strconv.ParseFloat(line[cut+1:], 64); err == nil {
			samples[line[:cut]] = v
		}
	}
	return samples, scan.Err()
}

// Metric returns the value of a metric by its full name.
func (s *Server) Metric(name string) (float64, error) {
	all, err := s.Metrics()
	if err != nil {
		return 0, err
	}
	v, ok := all[name]
	if !ok {
		return 0, fmt.Errorf("no metric %s", name)
	}
	return v, nil
}

// SumMetric returns the sum of all metrics whose names begin with prefix.
func (s *Server) SumMetric(prefix string) (sum float64, found bool, err error) {
	all, err := s.Metrics()
	if err != nil {
		return 0, false, err
	}
	for name, v := range all {
		if strings.HasPrefix(name, prefix) {
			sum += v
			found = true
		}
	}
	return sum, found, nil
}

// Goroutines returns the number of goroutines in the server.
func (s *Server) Goroutines() (int, error) {
	v, err := s.Metric("go_goroutines")
	return int(v), err
}

// Usage is the CPU time and the memory of a process.
type Usage struct {
	CPU       time.Duration // user and system time of all threads and finished child processes
	RSS       int64         // current resident memory in bytes
	Anonymous int64         // the part of RSS that is not a page of a file, such as the binary
	PeakRSS   int64         // the maximum of RSS, VmHWM
	Threads   int
}

// ProcUsage returns the usage of a process and its descendants.
func ProcUsage(pid int) (Usage, error) {
	u, err := procUsage(pid)
	if err != nil {
		return u, err
	}
	children, err := childrenOf(pid)
	if err != nil {
		return u, err
	}
	for _, child := range children {
		// Ignore errors: the child may have ended. Then its usage is included in that of its parent.
		if c, err := ProcUsage(child); err == nil {
			u.CPU += c.CPU
			u.RSS += c.RSS
			u.Anonymous += c.Anonymous
			u.PeakRSS += c.PeakRSS
			u.Threads += c.Threads
		}
	}
	return u, nil
}

func procUsage(pid int) (Usage, error) {
	var u Usage
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return u, err
	}
	// The name in parentheses can contain any character, so count the fields after the last parenthesis.
	i := bytes.LastIndexByte(stat, ')')
	if i < 0 {
		return u, fmt.Errorf("cannot read /proc/%d/stat", pid)
	}
	f := strings.Fields(string(stat[i+1:]))
	if len(f) < 18 {
		return u, fmt.Errorf("cannot read /proc/%d/stat", pid)
	}
	for _, n := range []int{11, 12, 13, 14} { // utime, stime, cutime, cstime
		ticks, err := strconv.ParseInt(f[n], 10, 64)
		if err != nil {
			return u, err
		}
		u.CPU += time.Duration(ticks) * time.Second / clockTick
	}
	u.Threads, _ = strconv.Atoi(f[17])
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return u, err
	}
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		kb, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
		switch name {
		case "RssAnon":
			u.Anonymous = kb << 10
		case "VmRSS":
			u.RSS = kb << 10
		case "VmHWM":
			u.PeakRSS = kb << 10
		}
	}
	return u, nil
}

func childrenOf(pid int) ([]int, error) {
	var pids []int
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	if err != nil {
		return nil, err
	}
	for _, name := range tasks {
		b, err := os.ReadFile(name)
		if err != nil {
			continue // the thread has ended
		}
		for field := range strings.FieldsSeq(string(b)) {
			if n, err := strconv.Atoi(field); err == nil {
				pids = append(pids, n)
			}
		}
	}
	return pids, nil
}

// Usage returns the usage of the server process.
func (s *Server) Usage() (Usage, error) {
	return ProcUsage(s.PID())
}

// DiskUsage returns the size of the allocated blocks of all files in dirs, not the lengths of the files.
func DiskUsage(dirs ...string) (int64, error) {
	var total int64
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // deleted by a compaction meanwhile
			}
			if err != nil || d.IsDir() {
				return err
			}
			info, err := d.Info()
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				total += st.Blocks * 512
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return total, nil
}
