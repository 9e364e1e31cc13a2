package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/agent/pods/oci"
)

// Result is the result of one check.
type Result int

// The results. A Warning counts as a success.
const (
	Success Result = iota
	Warning
	Failure
)

// Outcome is the result of one check, with its output.
type Outcome struct {
	Result Result
	Output string
}

func failure(format string, args ...any) Outcome {
	return Outcome{Failure, fmt.Sprintf(format, args...)}
}

// maxOutput is how many bytes are kept of a command's output or a response body.
const maxOutput = 10 << 10

// Runner runs a command in the container.
type Runner interface {
	// Run returns the exit code and the first limit bytes of the output. It calls started once the command has started. If
	// ctx ends, the command is killed and Run returns an error.
	Run(ctx context.Context, args []string, limit int, started func()) (code int, output string, err error)
}

// Target is the container to probe.
type Target struct {
	Container *corev1.Container
	PodIP     string
	Runner    Runner
}

// Check runs the probe once, within its timeout. An error means that the check could not be run, as opposed to having
// failed.
func Check(ctx context.Context, spec *corev1.Probe, at Target) (Outcome, error) {
	if spec.Exec != nil {
		return checkExec(ctx, spec, at)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout(spec))
	defer cancel()
	switch {
	case spec.HTTPGet != nil:
		return checkHTTP(ctx, spec.HTTPGet, at)
	case spec.TCPSocket != nil:
		return checkTCP(ctx, spec.TCPSocket, at)
	case spec.GRPC != nil:
		return checkGRPC(ctx, spec, at)
	}
	return Outcome{}, errors.New("the probe has no exec, httpGet, tcpSocket or grpc action")
}

// startTimeout bounds the start of a command. The kubelet gives its runtime the same time.
const startTimeout = 2 * time.Minute

// checkExec counts the probe's timeout from the moment at which the command begins.
func checkExec(ctx context.Context, spec *corev1.Probe, at Target) (Outcome, error) {
	args, err := oci.Expand(spec.Exec.Command, staticEnv(at.Container))
	if err != nil {
		return Outcome{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(startTimeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	started := false
	code, output, err := at.Runner.Run(ctx, args, maxOutput, func() { started = timer.Reset(Timeout(spec)) })
	timedOut := err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded)
	switch {
	case timedOut && !started:
		return failure("command timed out: %q did not start within %s", strings.Join(args, " "), startTimeout), nil
	case timedOut:
		return failure("command timed out: %q timed out after %s", strings.Join(args, " "), Timeout(spec)), nil
	case err != nil:
		return Outcome{}, err
	case code != 0:
		return Outcome{Failure, output}, nil
	}
	return Outcome{Success, output}, nil
}

// staticEnv looks up the variables that have a literal value in the pod's spec. The others are empty, as with a kubelet.
func staticEnv(c *corev1.Container) func(string) (string, bool) {
	values := map[string]string{}
	for _, e := range c.Env {
		values[e.Name] = e.Value
	}
	return func(name string) (value string, ok bool) {
		value, ok = values[name]
		return value, ok
	}
}

// checkTCP reports a failed connection as a Failure. An error means that the probe could not be run at all.
func checkTCP(ctx context.Context, spec *corev1.TCPSocketAction, at Target) (Outcome, error) {
	port, err := resolvePort(spec.Port, at.Container)
	if err != nil {
		return Outcome{}, err
	}
	conn, err := dialer().DialContext(ctx, "tcp", net.JoinHostPort(hostOr(spec.Host, at.PodIP), port))
	if err != nil {
		return Outcome{Failure, err.Error()}, nil
	}
	_ = conn.Close() // the probe has already succeeded by connecting
	return Outcome{}, nil
}

func hostOr(host, otherwise string) string {
	if host == "" {
		return otherwise
	}
	return host
}

// resolvePort turns a port's name into its number.
func resolvePort(port intstr.IntOrString, c *corev1.Container) (string, error) {
	number := port.IntValue()
	if port.Type == intstr.String {
		number = 0
		for _, p := range c.Ports {
			if p.Name == port.StrVal {
				number = int(p.ContainerPort)
				break
			}
		}
		if number == 0 {
			return "", fmt.Errorf("port %q not found", port.StrVal)
		}
	}
	if number < 1 || number > 65535 {
		return "", fmt.Errorf("invalid port number: %v", number)
	}
	return strconv.Itoa(number), nil
}

// dialer returns a dialer whose connections hold their port for one second after they are closed, instead of a minute.
// Otherwise a node with many probes would run out of ports.
func dialer() *net.Dialer {
	return &net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		var failed error
		err := raw.Control(func(fd uintptr) {
			failed = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1, Linger: 1})
		})
		return errors.Join(err, failed)
	}}
}
