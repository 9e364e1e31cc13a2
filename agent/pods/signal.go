package pods

import (
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
)

// stopSignal returns the stop signal from the container's spec, or else from its image.
func stopSignal(c *corev1.Container, img image.Image) string {
	if c.Lifecycle != nil && c.Lifecycle.StopSignal != nil {
		return string(*c.Lifecycle.StopSignal)
	}
	return img.Config.StopSignal
}

// signalNumber parses a signal such as SIGTERM, TERM, SIGRTMIN+3 or 15. It returns SIGTERM for anything that it cannot
// parse.
func signalNumber(name string) unix.Signal {
	// The range of real-time signals, as the C library numbers them.
	const (
		rtmin = 34
		rtmax = 64
	)
	name = strings.ToUpper(name)
	if n, err := strconv.Atoi(name); err == nil && n > 0 && n <= rtmax {
		return unix.Signal(n)
	}
	if name != "" && !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	if rest, ok := strings.CutPrefix(name, "SIGRTMIN"); ok {
		if n, err := strconv.Atoi("0" + strings.TrimPrefix(rest, "+")); err == nil && rtmin+n <= rtmax {
			return unix.Signal(rtmin + n)
		}
	}
	if n := unix.SignalNum(name); n != 0 {
		return n
	}
	return unix.SIGTERM
}
