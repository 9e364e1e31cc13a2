package job

import (
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// noIndex is the completion index of a pod that has none.
const noIndex = -1

// interval is the indexes from first to last, both included.
type interval struct{ first, last int }

// indexes is a set of completion indexes: intervals in order that neither overlap nor touch.
type indexes []interval

// parseIndexes parses a list such as "1,3-5,7" and keeps the indexes below limit. It skips invalid parts.
func parseIndexes(text string, limit int) indexes {
	var set indexes
	for part := range strings.SplitSeq(text, ",") {
		low, high, ranged := strings.Cut(part, "-")
		first, err := strconv.Atoi(low)
		last := first
		if err == nil && ranged {
			last, err = strconv.Atoi(high)
		}
		last = min(last, limit-1)
		if err == nil && first <= last {
			set = append(set, interval{first, last})
		}
	}
	return set.merged()
}

func single(list ...int) indexes {
	set := make(indexes, len(list))
	for i, n := range list {
		set[i] = interval{n, n}
	}
	return set.merged()
}

func (s indexes) union(other indexes) indexes { return slices.Concat(s, other).merged() }

// merged sorts the intervals and joins those that overlap or touch. It reorders s in place.
func (s indexes) merged() indexes {
	slices.SortFunc(s, func(a, b interval) int { return a.first - b.first })
	var set indexes
	for _, next := range s {
		if n := len(set); n > 0 && next.first <= set[n-1].last+1 {
			set[n-1].last = max(set[n-1].last, next.last)
		} else {
			set = append(set, next)
		}
	}
	return set
}

func (s indexes) has(index int) bool {
	_, found := slices.BinarySearchFunc(s, index, func(i interval, index int) int {
		switch {
		case i.last < index:
			return -1
		case i.first > index:
			return 1
		}
		return 0
	})
	return found
}

func (s indexes) total() int {
	n := 0
	for _, i := range s {
		n += i.last - i.first + 1
	}
	return n
}

// common counts the indexes that are in both.
func (s indexes) common(other indexes) int {
	n := 0
	for len(s) > 0 && len(other) > 0 {
		n += max(0, min(s[0].last, other[0].last)-max(s[0].first, other[0].first)+1)
		if s[0].last < other[0].last {
			s = s[1:]
		} else {
			other = other[1:]
		}
	}
	return n
}

// missing returns the lowest n indexes below limit that are not in the set.
func (s indexes) missing(n, limit int) []int {
	var free []int
	candidate := 0
	for _, taken := range append(slices.Clone(s), interval{limit, limit}) {
		for ; candidate < min(taken.first, limit) && len(free) < n; candidate++ {
			free = append(free, candidate)
		}
		candidate = max(candidate, taken.last+1)
	}
	return free
}

// String writes two indexes in a row as "1,2" and more as "1-3", as Kubernetes does.
func (s indexes) String() string {
	var parts []string
	for _, i := range s {
		first := strconv.Itoa(i.first)
		last := strconv.Itoa(i.last)
		switch i.last - i.first {
		case 0:
			parts = append(parts, first)
		case 1:
			parts = append(parts, first, last)
		default:
			parts = append(parts, first+"-"+last)
		}
	}
	return strings.Join(parts, ",")
}

// indexOf returns a pod's completion index, or noIndex.
func indexOf(pod *corev1.Pod) int {
	n, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
	if err != nil || n < 0 {
		return noIndex
	}
	return n
}

// indexesOf returns the completion indexes of the pods.
func indexesOf(list []*corev1.Pod) indexes {
	var all []int
	for _, pod := range list {
		if index := indexOf(pod); index != noIndex {
			all = append(all, index)
		}
	}
	return single(all...)
}
