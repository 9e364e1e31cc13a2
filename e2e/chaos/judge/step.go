package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Class is a row of the table in docs/operate/outages.md.
type Class int

// The classes of pods.
const (
	// Patient pods have no controller. No fault of a run lasts for their 300 s.
	Patient Class = iota
	// Pinned pods belong to a StatefulSet, and are patient because of their volume.
	Pinned
	// Job pods are patient too, and their containers exit by themselves.
	Job
	// Replica pods belong to a Deployment. They are patient too, but get a stand-in while their node is lost.
	Replica
	// Fenced pods belong to a StatefulSet, and could run on another node.
	Fenced
	// FencedWithFiles pods are killed like Fenced pods, but are patient because of their emptyDir.
	FencedWithFiles
)

// IsFenced reports whether a node that is cut off kills such pods.
func (c Class) IsFenced() bool { return c == Fenced || c == FencedWithFiles }

// Effect is what a fault does to its hosts.
type Effect int

// The effects of faults.
const (
	// Harmless faults excuse nothing.
	Harmless Effect = iota
	// Partition keeps servers from each other. The worker still hears them all.
	Partition
	// Silence keeps a host from answering anybody.
	Silence
	// Freeze is Silence in which the host's containers stand still too.
	Freeze
	// DiskFailure is Silence in which the server may end by itself.
	DiskFailure
	// PowerLoss is Silence that ends the host's containers.
	PowerLoss
)

// A silence outlasts its fault by a reconnection and perhaps an election. So these times are below the table's.
const (
	// replicaSilence is the shortest fault that can add up to the 3 s after which a replica gets a stand-in.
	replicaSilence = 2 * time.Second
	// fenceSilence is the shortest fault that can add up to 10 s since a node's last confirmation, which comes every 2 s.
	fenceSilence = 5 * time.Second
	// thawMoment is how long the kernel may take to kill a fenced container when its frozen host goes on.
	thawMoment = time.Second
)

const clock = "15:04:05.000"

// Fault is a fault as it happened. If it ended a host's process, it lasts until the host's agent answers again.
type Fault struct {
	Kind     string
	Effect   Effect
	Hosts    []string
	From, To time.Time
}

func (f Fault) String() string {
	return fmt.Sprintf("%s %v from %s to %s", f.Kind, f.Hosts, f.From.Format(clock), f.To.Format(clock))
}

// Pod is what the judge needs of a pod.
type Pod struct {
	Name, UID, Node string
	Class           Class
	Phase           corev1.PodPhase
	// Ready is false for a pod that is being deleted.
	Ready bool
}

// Workload is the first word of the pod's name.
func (p Pod) Workload() string {
	workload, _, _ := strings.Cut(p.Name, "-")
	return workload
}

func (p Pod) String() string { return fmt.Sprintf("%s (%s) on %q", p.Name, p.UID, p.Node) }

// Container is the life of a container's first process, as the kernel showed it.
type Container struct {
	// Pod has no Phase, and is not Ready.
	Pod Pod
	PID int
	// The process started before Started, and did work after LastRan. Ended is zero while it lives.
	Started, LastRan, Ended time.Time
}

func (c Container) String() string {
	return fmt.Sprintf("process %d of %s, started %s", c.PID, c.Pod, c.Started.Format(clock))
}

// Step is what happened between two moments at which actual was equal to desired.
type Step struct {
	Servers []string
	Faults  []Fault
	// Before and After are the pods in the API. A Replica that is not in Before is a stand-in.
	Before, After []Pod
	// Containers are all that lived at some time of the step.
	Containers []Container
	// Deleted has the UIDs of the pods that the run itself has deleted. FencedEvents has the UIDs with an Event Fenced.
	Deleted, FencedEvents map[string]bool
	// Exits has the last words of each host whose process ended by itself.
	Exits map[string]string
	// SiteFailures are requests to the site that failed. Breaches are connections that a NetworkPolicy forbids.
	SiteFailures, Breaches []string
	// FilesLost are the pods in After whose emptyDir no longer has the file that it had before the faults.
	FilesLost []Pod
}

// Violations returns what the step's faults do not excuse.
func (s Step) Violations() []string {
	out := slices.Concat(s.deletions(), s.kills(), s.failedJobs(), s.duplicates())
	for host, words := range s.Exits {
		if !s.suffered(host, DiskFailure) {
			out = append(out, fmt.Sprintf("%s ended by itself: %s", host, words))
		}
	}
	if !slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Effect != Harmless }) {
		for _, failure := range s.SiteFailures {
			out = append(out, "a request to the site failed although every host was well: "+failure)
		}
	}
	for _, p := range s.FilesLost {
		out = append(out, fmt.Sprintf("pod %s lost the files in its emptyDir", p))
	}
	for _, breach := range s.Breaches {
		out = append(out, "a NetworkPolicy did not deny "+breach)
	}
	return out
}

func (s Step) deletions() (out []string) {
	known := slices.Clone(s.Before)
	for _, c := range s.Containers {
		if !has(known, c.Pod.UID) {
			known = append(known, c.Pod)
		}
	}
	for _, p := range known {
		silence := s.silence(p.Node)
		allowed := s.isStandIn(p) || p.Class == Fenced && silence >= fenceSilence
		if !has(s.After, p.UID) && !s.Deleted[p.UID] && !allowed {
			out = append(out, fmt.Sprintf("pod %s was deleted; its node was silent for %s", p, silence))
		}
	}
	return out
}

// isStandIn reports whether a replica is new, and an outage of one of its siblings explains it.
func (s Step) isStandIn(p Pod) bool {
	if p.Class != Replica || has(s.Before, p.UID) {
		return false
	}
	return slices.ContainsFunc(s.Before, func(original Pod) bool {
		return original.Workload() == p.Workload() && s.silence(original.Node) >= replicaSilence
	})
}

// kills judges the containers that ended in pods that still exist.
func (s Step) kills() (out []string) {
	for _, c := range s.Containers {
		p := c.Pod
		switch {
		case c.Ended.IsZero() || p.Class == Job || !has(s.After, p.UID) || s.suffered(p.Node, PowerLoss):
		case !p.Class.IsFenced() || !s.mayFence(p.Node):
			out = append(out, fmt.Sprintf("%s, ended at %s; its node was silent for %s", c, c.Ended.Format(clock), s.silence(p.Node)))
		case !s.FencedEvents[p.UID]:
			out = append(out, fmt.Sprintf("%s, was killed at %s without an Event Fenced", c, c.Ended.Format(clock)))
		}
	}
	return out
}

func (s Step) failedJobs() (out []string) {
	for _, p := range s.After {
		if p.Class != Job || s.suffered(p.Node, PowerLoss) {
			continue
		}
		runs := 0
		for _, c := range s.Containers {
			if c.Pod.UID == p.UID {
				runs++
			}
		}
		if p.Phase != corev1.PodSucceeded || runs > 1 {
			out = append(out, fmt.Sprintf("pod %s of a Job is %s after %d runs; its node had power", p, p.Phase, runs))
		}
	}
	return out
}

// duplicates finds containers of a StatefulSet's pod that did work after their replacement had started.
func (s Step) duplicates() (out []string) {
	for i, old := range s.Containers {
		if old.Pod.Class != Pinned && !old.Pod.Class.IsFenced() {
			continue
		}
		for j, next := range s.Containers {
			if i == j || old.Pod.Name != next.Pod.Name || next.Started.Before(old.Started) {
				continue
			}
			if old.LastRan.After(next.Started) && !s.thawing(old.Pod.Node, old.LastRan) {
				out = append(out, fmt.Sprintf("%s ran twice: %s, still worked at %s, beside %s", old.Pod.Name, old, old.LastRan.Format(clock), next))
			}
		}
	}
	return out
}

// thawing reports whether the host was frozen at a time, or had only just gone on.
func (s Step) thawing(host string, at time.Time) bool {
	return slices.ContainsFunc(s.Faults, func(f Fault) bool {
		return f.Effect == Freeze && slices.Contains(f.Hosts, host) && at.After(f.From) && at.Before(f.To.Add(thawMoment))
	})
}

func (s Step) suffered(host string, effect Effect) bool {
	return slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Effect == effect && slices.Contains(f.Hosts, host) })
}

// silence is how long a host may have been silent towards the leader.
func (s Step) silence(host string) time.Duration {
	return s.duration(func(active []Fault) bool { return strikes(active, host, Partition) })
}

// mayFence reports whether a node had neither a leader nor enough witnesses. Three of the four nodes are servers, so the
// loss of two servers takes both away.
func (s Step) mayFence(node string) bool {
	return fenceSilence <= s.duration(func(active []Fault) bool {
		// A partition hides servers from the agent of a server, and not from the worker.
		least := Silence
		if slices.Contains(s.Servers, node) {
			least = Partition
		}
		silent := 0
		for _, server := range s.Servers {
			if strikes(active, server, least) {
				silent++
			}
		}
		return strikes(active, node, Partition) || silent > len(s.Servers)/2
	})
}

// duration adds up the time in which a condition held for the active faults.
func (s Step) duration(holds func(active []Fault) bool) (sum time.Duration) {
	var changes []time.Time
	for _, f := range s.Faults {
		changes = append(changes, f.From, f.To)
	}
	slices.SortFunc(changes, time.Time.Compare)
	for i := 1; i < len(changes); i++ {
		from := changes[i-1]
		if holds(slices.DeleteFunc(slices.Clone(s.Faults), func(f Fault) bool { return f.From.After(from) || !f.To.After(from) })) {
			sum += changes[i].Sub(from)
		}
	}
	return sum.Round(time.Millisecond)
}

// strikes reports whether one of the faults has at least a given effect on the host.
func strikes(faults []Fault, host string, least Effect) bool {
	return slices.ContainsFunc(faults, func(f Fault) bool { return f.Effect >= least && slices.Contains(f.Hosts, host) })
}

func has(pods []Pod, uid string) bool {
	return slices.ContainsFunc(pods, func(p Pod) bool { return p.UID == uid })
}
