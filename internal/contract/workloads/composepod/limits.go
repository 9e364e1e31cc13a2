package composepod

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// These annotations limit each container of a pod, except its init containers and ephemeral containers. A node lowers a value that
// exceeds its own limit.
const (
	// UlimitsAnnotation lists resource limits such as "nofile=1024:4096", separated by commas. The soft limit comes first, and -1
	// means unlimited.
	UlimitsAnnotation = "holt.dev/ulimits"
	// PidsLimitAnnotation has the largest number of processes and threads, or -1 for as many as the node allows.
	PidsLimitAnnotation = "holt.dev/pids-limit"
)

// Unlimited is the value of a limit that is written as -1. It equals the kernel's RLIM_INFINITY.
const Unlimited = math.MaxUint64

// ulimitNames are the names of setrlimit(2) in lower case, without RLIMIT_.
var ulimitNames = []string{"as", "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc", "rss",
	"rtprio", "rttime", "sigpending", "stack"}

// Ulimit is one item of UlimitsAnnotation.
type Ulimit struct {
	Name       string
	Soft, Hard uint64
}

// Ulimits parses the value of UlimitsAnnotation.
func Ulimits(text string) ([]Ulimit, error) {
	if text == "" {
		return nil, nil
	}
	var limits []Ulimit
	for item := range strings.SplitSeq(text, ",") {
		name, values, _ := strings.Cut(item, "=")
		softText, hardText, _ := strings.Cut(values, ":")
		soft, isSoftValid := parseLimit(softText)
		hard, isHardValid := parseLimit(hardText)
		switch {
		case !slices.Contains(ulimitNames, name):
			return nil, fmt.Errorf("unknown limit %.40q: use one of %s", name, strings.Join(ulimitNames, ", "))
		case slices.ContainsFunc(limits, func(other Ulimit) bool { return other.Name == name }):
			return nil, fmt.Errorf("%s is listed twice: remove one of them", name)
		case !isSoftValid || !isHardValid:
			return nil, fmt.Errorf("%s needs a soft and a hard limit: use numbers from 0 up, or -1 for unlimited", name)
		case soft > hard:
			return nil, fmt.Errorf("the soft limit of %s exceeds its hard limit: lower the soft limit", name)
		}
		limits = append(limits, Ulimit{Name: name, Soft: soft, Hard: hard})
	}
	return limits, nil
}

// PidsLimit parses the value of PidsLimitAnnotation. It returns 0 for an empty value.
func PidsLimit(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	limit, isValid := parseLimit(text)
	if !isValid || limit == 0 {
		return 0, fmt.Errorf("%.40q is not a valid number of processes: use a number from 1 up, or -1 for the node's limit", text)
	}
	return limit, nil
}

func parseLimit(text string) (limit uint64, isValid bool) {
	if text == "-1" {
		return Unlimited, true
	}
	limit, err := strconv.ParseUint(text, 10, 63)
	return limit, err == nil
}
