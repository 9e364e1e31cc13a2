package oci

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// Limits are what a pod's annotations ask for, as far as the node allows it.
type Limits struct {
	Rlimits []specs.POSIXRlimit
	// Pids is 0 for the default.
	Pids int64
	// Lowered explains each value that is lower than the annotation's.
	Lowered []string
}

var rlimitNumbers = map[string]int{
	"as": unix.RLIMIT_AS, "core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA, "fsize": unix.RLIMIT_FSIZE,
	"locks": unix.RLIMIT_LOCKS, "memlock": unix.RLIMIT_MEMLOCK, "msgqueue": unix.RLIMIT_MSGQUEUE, "nice": unix.RLIMIT_NICE,
	"nofile": unix.RLIMIT_NOFILE, "nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "rtprio": unix.RLIMIT_RTPRIO,
	"rttime": unix.RLIMIT_RTTIME, "sigpending": unix.RLIMIT_SIGPENDING, "stack": unix.RLIMIT_STACK,
}

// LimitsOf reads the limits in a pod's annotations. None exceeds the hard limit of this process, which a container would inherit
// anyway, so the annotations need no privilege. podPids is the node's limit for a whole pod, if it is positive.
func LimitsOf(annotations map[string]string, podPids int64) (Limits, error) {
	var out Limits
	ulimits, err := composepod.Ulimits(annotations[composepod.UlimitsAnnotation])
	if err != nil {
		return out, fmt.Errorf("annotation %s: %w", composepod.UlimitsAnnotation, err)
	}
	for _, limit := range ulimits {
		var node unix.Rlimit
		if err := unix.Getrlimit(rlimitNumbers[limit.Name], &node); err != nil {
			return out, fmt.Errorf("read the node's limit %s: %w", limit.Name, err)
		}
		name := strings.ToUpper(limit.Name)
		if limit.Hard > node.Max {
			out.Lowered = append(out.Lowered, fmt.Sprintf("The ulimit %s is %d instead of %s, because the node allows no more. "+
				"To allow more, raise Limit%s in the agent's systemd unit.", limit.Name, node.Max, formatLimit(limit.Hard), name))
		}
		out.Rlimits = append(out.Rlimits, specs.POSIXRlimit{Type: "RLIMIT_" + name, Soft: min(limit.Soft, node.Max), Hard: min(limit.Hard, node.Max)})
	}

	pids, err := composepod.PidsLimit(annotations[composepod.PidsLimitAnnotation])
	if err != nil {
		return out, fmt.Errorf("annotation %s: %w", composepod.PidsLimitAnnotation, err)
	}
	nodePids := uint64(maxPids)
	if podPids > 0 {
		nodePids = min(nodePids, uint64(podPids))
	}
	if pids > nodePids {
		out.Lowered = append(out.Lowered, fmt.Sprintf("The limit of processes is %d instead of %s, because the node allows no more.",
			nodePids, formatLimit(pids)))
	}
	out.Pids = int64(min(pids, nodePids))
	return out, nil
}

func formatLimit(limit uint64) string {
	if limit == composepod.Unlimited {
		return "unlimited"
	}
	return strconv.FormatUint(limit, 10)
}
