package harness

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Tool returns the path of a program that integration/setup.sh has installed. If the tool is missing, the test fails.
// It is not skipped, because a skipped test proves nothing.
func Tool(t testing.TB, name string) string {
	t.Helper()
	cache := testutil.MustGet(testutil.Cache())(t)
	var candidates []string
	switch name {
	case "python": // with boto3
		candidates = []string{cache + "/py/bin/python"}
	case "python-long": // also with the data engines and the Encryption SDK
		candidates = []string{cache + "/py-long/bin/python"}
	case "aws1": // current AWS CLI v1
		candidates = []string{cache + "/py/bin/aws"}
	case "aws2": // AWS CLI v2 from Debian
		candidates = []string{"/usr/bin/aws"}
	case "rclone-debian":
		candidates = []string{"/usr/bin/rclone"}
	case "tofu", "rclone", "litestream":
		candidates = []string{cache + "/conda/bin/" + name}
	default:
		candidates = []string{cache + "/bin/" + name, cache + "/js/node_modules/.bin/" + name, "/usr/bin/" + name, name}
	}
	for _, c := range candidates {
		if path, err := exec.LookPath(c); err == nil {
			return path
		}
	}
	// Size returns its second argument under the build tag long.
	t.Fatalf("%s is not at %q: run %q as root", name, candidates, testutil.Size("make setup WHAT=system", "make setup"))
	return ""
}

// AWSCLIs returns the names for Tool of the AWS CLIs that this tier tests.
func AWSCLIs() []string { return testutil.Size([]string{"aws1"}, []string{"aws1", "aws2"}) }

// QuickBoot are kernel arguments for the guests of tests. They leave out self-tests, hardening and tracing, which take
// a third of a boot without KVM.
const QuickBoot = "cryptomgr.notests mitigations=off noreplace-smp nokaslr init_on_alloc=0 " +
	"initcall_blacklist=tracer_init_tracefs,trace_eval_init,init_blk_tracer,init_kprobe_trace," +
	"ftrace_check_for_weak_functions,btf_module_init,slab_sysfs_init"

// Command describes a run of a client program.
type Command struct {
	Path    string
	Args    []string
	Env     []string // added to a minimal environment
	Dir     string
	Stdin   string
	Timeout time.Duration // 0 means 3 minutes
}

// Run runs a client program and returns its standard output. If it fails, the test fails and shows the output.
func Run(t testing.TB, c Command) string {
	t.Helper()
	stdout, stderr, err := Try(t, c)
	if err != nil {
		t.Fatalf("%s %q: %v\nstdout: %s\nstderr: %s", filepath.Base(c.Path), c.Args, err, clip(stdout), clip(stderr))
	}
	return stdout
}

// Try is like Run for programs that may fail.
func Try(t testing.TB, c Command) (stdout, stderr string, err error) {
	t.Helper()
	if c.Timeout == 0 {
		c.Timeout = 3 * time.Minute
	}
	ctx, cancel := context.WithTimeout(t.Context(), c.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.Path, c.Args...)
	cmd.Dir = c.Dir
	// Do not inherit the environment: it may contain the developer's AWS settings.
	home := t.TempDir()
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"),
		"HOME=" + home,
		"LANG=C.UTF-8",
		"LC_ALL=C.UTF-8",
		"AWS_EC2_METADATA_DISABLED=true",
		"AWS_PAGER=",
		"PYTHONWARNINGS=ignore",
	}, c.Env...)
	if c.Stdin != "" {
		cmd.Stdin = bytes.NewBufferString(c.Stdin)
	}
	cmd.WaitDelay = 5 * time.Second
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err = cmd.Run(); err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w (gave up after %v)", err, c.Timeout)
	}
	return out.String(), errOut.String(), err
}

func clip(s string) string {
	const limit = 6 << 10
	if len(s) <= limit {
		return s
	}
	return s[:limit/2] + "\n[...]\n" + s[len(s)-limit/2:]
}

// AWSEnv returns the environment variables for AWS's tools and SDKs.
func (s *Server) AWSEnv() []string {
	env := []string{
		"AWS_ACCESS_KEY_ID=" + s.AccessKey,
		"AWS_SECRET_ACCESS_KEY=" + s.SecretKey,
		"AWS_DEFAULT_REGION=" + s.Region,
		"AWS_REGION=" + s.Region,
		"AWS_ENDPOINT_URL=" + s.Endpoint,
		"AWS_ENDPOINT_URL_S3=" + s.Endpoint,
	}
	if s.CAFile != "" {
		env = append(env,
			"AWS_CA_BUNDLE="+s.CAFile,
			"REQUESTS_CA_BUNDLE="+s.CAFile,
			"NODE_EXTRA_CA_CERTS="+s.CAFile,
			"SSL_CERT_FILE="+s.CAFile,
			"CURL_CA_BUNDLE="+s.CAFile,
		)
	}
	return env
}
