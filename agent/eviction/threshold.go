package eviction

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Signal names a resource that a node can run out of.
type Signal string

// The signals, as Kubernetes names them.
const (
	MemoryAvailable   Signal = "memory.available"
	NodeFSAvailable   Signal = "nodefs.available"
	NodeFSInodesFree  Signal = "nodefs.inodesFree"
	ImageFSAvailable  Signal = "imagefs.available"
	ImageFSInodesFree Signal = "imagefs.inodesFree"
	PIDAvailable      Signal = "pid.available"
)

// Resources without a name in the API; the kubelet's messages have them.
const (
	inodes corev1.ResourceName = "inodes"
	pids   corev1.ResourceName = "pids"
)

// kind holds the node condition and the resource of a signal.
type kind struct {
	condition corev1.NodeConditionType
	resource  corev1.ResourceName
}

var kinds = map[Signal]kind{
	MemoryAvailable:   {corev1.NodeMemoryPressure, corev1.ResourceMemory},
	NodeFSAvailable:   {corev1.NodeDiskPressure, corev1.ResourceEphemeralStorage},
	NodeFSInodesFree:  {corev1.NodeDiskPressure, inodes},
	ImageFSAvailable:  {corev1.NodeDiskPressure, corev1.ResourceEphemeralStorage},
	ImageFSInodesFree: {corev1.NodeDiskPressure, inodes},
	PIDAvailable:      {corev1.NodePIDPressure, pids},
}

// Amount is an absolute number, or a share of the capacity.
type Amount struct {
	Number int64
	Share  float64 // 0.1 is a tenth; used if not zero
}

// Of returns the absolute amount for a given capacity.
func (a Amount) Of(capacity int64) int64 {
	if a.Share != 0 {
		return int64(a.Share * float64(capacity))
	}
	return a.Number
}

// Threshold is the amount of a signal that must stay available.
type Threshold struct {
	Signal Signal
	// Value must be available. After pods were evicted for it, Value plus Reclaim must be available.
	Value, Reclaim Amount
	// Grace is how long the node may be below before pods are evicted; zero for hard thresholds.
	Grace time.Duration
}

// Settings are thresholds in the syntax of the kubelet's flags, and times.
type Settings struct {
	// Hard and Soft have the form SIGNAL<AMOUNT, an amount being a quantity or a percentage.
	Hard, Soft []string
	// SoftGrace has the form SIGNAL=DURATION, MinimumReclaim SIGNAL=AMOUNT.
	SoftGrace, MinimumReclaim []string
	// Transition is how long a condition stays after the node has recovered.
	Transition time.Duration
	// MaxPodGrace bounds how long a pod has to terminate when a soft threshold is met.
	MaxPodGrace time.Duration
}

// DefaultHard returns the default hard thresholds, as in Kubernetes.
func DefaultHard() []string {
	return []string{"memory.available<100Mi", "nodefs.available<10%", "nodefs.inodesFree<5%", "imagefs.available<15%", "imagefs.inodesFree<5%"}
}

// Thresholds parses the settings. The error lists every invalid setting.
func (s Settings) Thresholds() ([]Threshold, error) {
	var errs []error
	graces := map[Signal]time.Duration{}
	for signal, text := range statements("--eviction-soft-grace-period", "=", s.SoftGrace, &errs) {
		d, err := time.ParseDuration(text)
		if err != nil || d <= 0 {
			errs = append(errs, fmt.Errorf("--eviction-soft-grace-period %s=%s: must be a duration such as 1m30s", signal, text))
		}
		graces[signal] = d
	}
	reclaim := amounts("--eviction-minimum-reclaim", "=", s.MinimumReclaim, &errs)
	var out []Threshold
	for signal, value := range amounts("--eviction-hard", "<", s.Hard, &errs) {
		out = append(out, Threshold{Signal: signal, Value: value, Reclaim: reclaim[signal]})
	}
	for signal, value := range amounts("--eviction-soft", "<", s.Soft, &errs) {
		if graces[signal] == 0 {
			errs = append(errs, fmt.Errorf("--eviction-soft %s: needs a grace period, such as --eviction-soft-grace-period %s=1m", signal, signal))
		}
		out = append(out, Threshold{Signal: signal, Value: value, Reclaim: reclaim[signal], Grace: graces[signal]})
	}
	slices.SortFunc(out, func(a, b Threshold) int {
		return cmp.Or(order(a.Signal)-order(b.Signal), cmp.Compare(a.Grace, b.Grace))
	})
	return out, errors.Join(errs...)
}

// statements splits each text at the operator into a signal and a value. It appends any errors to errs.
func statements(flag, operator string, texts []string, errs *[]error) map[Signal]string {
	out := map[Signal]string{}
	for _, text := range texts {
		if strings.TrimSpace(text) == "" {
			continue // an empty flag means none
		}
		name, value, ok := strings.Cut(text, operator)
		signal := Signal(strings.TrimSpace(name))
		if _, known := kinds[signal]; !ok || !known {
			*errs = append(*errs, fmt.Errorf("%s %q: must have the form SIGNAL%sVALUE; the signals are memory.available, nodefs.available, "+
				"nodefs.inodesFree, imagefs.available, imagefs.inodesFree and pid.available", flag, text, operator))
			continue
		}
		out[signal] = strings.TrimSpace(value)
	}
	return out
}

// amounts parses an amount for each signal. 0% and 100% turn the signal's threshold off. An invalid amount is skipped, and
// its error is appended to errs.
func amounts(flag, operator string, texts []string, errs *[]error) map[Signal]Amount {
	out := map[Signal]Amount{}
	for signal, text := range statements(flag, operator, texts, errs) {
		if text == "0%" || text == "100%" {
			continue
		}
		a, err := parseAmount(text)
		if err != nil {
			*errs = append(*errs, fmt.Errorf("%s %s%s%s: %w", flag, signal, operator, text, err))
			continue
		}
		out[signal] = a
	}
	return out
}

func parseAmount(text string) (Amount, error) {
	if percent, ok := strings.CutSuffix(text, "%"); ok {
		p, err := strconv.ParseFloat(percent, 64)
		if err != nil || !(p > 0 && p < 100) {
			return Amount{}, errors.New("a percentage must be above 0% and below 100%")
		}
		return Amount{Share: p / 100}, nil
	}
	q, err := resource.ParseQuantity(text)
	if err != nil || q.Sign() <= 0 {
		return Amount{}, errors.New("the amount must be a positive quantity such as 100Mi, or a percentage")
	}
	return Amount{Number: q.Value()}, nil
}

// Kept returns the memory and storage that the hard thresholds withhold from pods, so that pods within their requests are not
// evicted.
func Kept(thresholds []Threshold, capacity corev1.ResourceList) corev1.ResourceList {
	out := corev1.ResourceList{}
	for _, t := range thresholds {
		name := kinds[t.Signal].resource
		if t.Grace == 0 && (t.Signal == MemoryAvailable || t.Signal == NodeFSAvailable) {
			all := capacity[name]
			out[name] = *resource.NewQuantity(t.Value.Of(all.Value()), resource.BinarySI)
		}
	}
	return out
}

// DiskHeadroom returns the bytes that must stay available on the disk of the data directory, so that no threshold is met.
func DiskHeadroom(thresholds []Threshold, capacity int64) (bytes int64) {
	for _, t := range thresholds {
		if kinds[t.Signal].resource == corev1.ResourceEphemeralStorage {
			bytes = max(bytes, t.Value.Of(capacity)+t.Reclaim.Of(capacity))
		}
	}
	return bytes
}
