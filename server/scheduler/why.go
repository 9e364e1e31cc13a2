package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/scheduler/dra"
)

// miss is a filter that a node has failed, with the details needed to find the closest match.
type miss struct {
	holtapi.Refusal
	unresolvable bool
	help         []string
}

// Explain runs every filter on every node. It is a pure function of the view.
func Explain(v fsm.View, pod *corev1.Pod) holtapi.Explanation {
	e := holtapi.Explanation{Namespace: pod.Namespace, Name: pod.Name}
	known := slices.ContainsFunc(Profiles(), func(p Profile) bool { return p.Name == pod.Spec.SchedulerName })
	switch {
	case podrules.HasEnded(pod):
		e.Status = "The pod has finished: " + string(pod.Status.Phase) + "."
	case pod.Spec.NodeName != "":
		e.Status = "The pod is on node " + pod.Spec.NodeName + "."
	case pod.DeletionTimestamp != nil:
		e.Status = "The pod is being deleted, so it will not be scheduled."
	case !known:
		e.Status = "The pod is waiting for the scheduler " + pod.Spec.SchedulerName + ", which is not part of Holt."
	default:
		fillVerdicts(&e, load(v, blockingLimits), pod)
	}
	return e
}

// explainChecks begins an attempt for the pod, and prepares every filter.
func (cache *clusterCache) explainChecks(pod *corev1.Pod) []check {
	if devices := cache.begin(pod, &provisioning{}).devices; devices != nil {
		devices.Search(cache.deviceNodes(pod), new(bool))
	}
	return cache.checks(pod, anyFilter)
}

func fillVerdicts(e *holtapi.Explanation, cache *clusterCache, pod *corev1.Pod) {
	admitted := 0
	checks := cache.explainChecks(pod)
	var taken sets.Set[string]
	if devices := cache.attempt.devices; devices != nil {
		taken = devices.Taken(cache.deviceNodes(pod))
	}
	need := requests(pod)
	misses := map[string][]miss{} // by node
	for _, slot := range cache.order {
		verdict := holtapi.Verdict{Node: cache.slots[slot].obj.Name}
		refuse := func(c *check, reasons []string, unresolvable bool, help []string) {
			refusal := holtapi.Refusal{Rule: c.name, Reasons: reasons}
			verdict.Refusals = append(verdict.Refusals, refusal)
			misses[verdict.Node] = append(misses[verdict.Node], miss{refusal, unresolvable, help})
		}
		for i := range checks {
			switch c := &checks[i]; {
			case c.admits(slot):
			case c.why(slot)[0] == dra.Unsearched && len(verdict.Refusals) > 0: // another filter has ruled the node out
			case c.why(slot)[0] == dra.NoDevices && taken.Has(verdict.Node):
				refuse(c, []string{dra.NoDevices + ": the devices are taken"}, false, []string{takenHelp})
			case c.name == "NodeResourcesFit" && tooSmall(cache.slots[slot].obj, need): // preemption cannot make enough room
				refuse(c, c.why(slot), true, help(cache, c, slot, pod))
			default:
				refuse(c, c.why(slot), c.unresolvable, help(cache, c, slot, pod))
			}
		}
		if len(verdict.Refusals) == 0 {
			admitted++
		}
		e.Nodes = append(e.Nodes, verdict)
	}
	switch volumes := cache.attempt.volumes; {
	case len(pod.Spec.SchedulingGates) > 0:
		e.Status = fmt.Sprintf("The pod is waiting for its scheduling gates to be removed: %s.", gateNames(pod))
	case len(cache.order) == 0:
		e.Status = "There are no nodes."
	case admitted > 0 && volumes != nil && len(volumes.delayed) > 0:
		e.Status = fmt.Sprintf("The pod will be scheduled once its PVC %s has a volume. Apart from that, %d of %d nodes can run it.",
			volumes.delayed[0].Name, admitted, len(cache.order))
	case admitted > 0 && pod.Status.NominatedNodeName != "":
		e.Status = fmt.Sprintf("%d of %d nodes can run this pod, and room is reserved for it on %s.", admitted, len(cache.order), pod.Status.NominatedNodeName)
	case admitted > 0:
		e.Status = fmt.Sprintf("%d of %d nodes can run this pod. It is waiting for its turn in the scheduler's queue.", admitted, len(cache.order))
	default:
		e.Status = "No node can run this pod."
		fillNearest(e, cache, misses)
		if node, help := RolloutHelp(cache.view, pod); help != "" {
			e.Nearest = node
			e.Help = []string{help}
		}
		if n := pod.Status.NominatedNodeName; n != "" {
			e.Status += " The scheduler is making room for it on " + n + "."
		}
	}
}

func gateNames(pod *corev1.Pod) string {
	var names []string
	for _, g := range pod.Spec.SchedulingGates {
		names = append(names, g.Name)
	}
	return strings.Join(names, ", ")
}

// The weights of what keeps a pod from a node. Data is the hardest to move, so a node that has the pod's volumes is closer
// than any node that does not.
const (
	weightFilter       = 10
	weightNotReady     = 50
	weightUnresolvable = 100 // evicting pods cannot make the node pass the filter
	weightAbsentVolume = 10_000
)

// fillNearest finds the node that is closest to running the pod, and the advice for that node.
func fillNearest(e *holtapi.Explanation, cache *clusterCache, missesByNode map[string][]miss) {
	volumes := boundVolumes(cache)
	least := -1
	for _, n := range e.Nodes {
		distance := weightAbsentVolume * len(absentFrom(n.Node, volumes))
		if slices.ContainsFunc(cache.nodes[n.Node].obj.Spec.Taints, meansNotReady) {
			distance += weightNotReady
		}
		var help []string
		for _, r := range missesByNode[n.Node] {
			if r.Rule == "TaintToleration" && len(r.help) == 0 { // the taint of a cordon, which has been counted already
				continue
			}
			help = append(help, r.help...)
			distance += weightFilter + len(r.Reasons)
			if r.unresolvable {
				distance += weightUnresolvable
			}
		}
		if least < 0 || distance < least {
			least = distance
			e.Nearest = n.Node
			e.Help = slices.Compact(help)
		}
	}
	e.Help = withVolumeHelp(cache, e.Nearest, volumes, e.Help)
}

func meansNotReady(taint corev1.Taint) bool {
	return taint.Key == corev1.TaintNodeNotReady || taint.Key == corev1.TaintNodeUnreachable || taint.Key == corev1.TaintNodeOutOfService
}

// taintHelp returns advice for each taint that the pod does not tolerate, except for the taint of a cordon. A taint that
// reflects the node's condition must be neither tolerated nor removed, because the pod would then go to a failing node.
func taintHelp(node *corev1.Node, pod *corev1.Pod) []string {
	var help []string
	for _, taint := range node.Spec.Taints {
		switch {
		case taint.Effect == corev1.TaintEffectPreferNoSchedule || nodeselector.Tolerated(pod, &taint):
		case taint.Key == corev1.TaintNodeUnschedulable && node.Spec.Unschedulable:
		case meansNotReady(taint):
			help = append(help, "The node is not ready: run holt why node/"+node.Name+", and bring the node back.")
		case slices.Contains(conditionTaints, taint.Key):
			help = append(help, fmt.Sprintf("The node has a problem (%s): run holt why node/%s, and fix it.", taint.Key, node.Name))
		default:
			help = append(help, fmt.Sprintf("Tolerate the taint %s, or remove it from the node.", taint.ToString()))
		}
	}
	return help
}

var conditionTaints = []string{corev1.TaintNodeDiskPressure, corev1.TaintNodeMemoryPressure, corev1.TaintNodePIDPressure,
	corev1.TaintNodeNetworkUnavailable}

// help returns advice that would make the node pass the filter. It never suggests deleting a pod or a claim, or replacing a
// claim, because they can hold data.
func help(cache *clusterCache, c *check, slot int, pod *corev1.Pod) []string {
	n := cache.slots[slot]
	switch c.name {
	case "NodeUnschedulable":
		if n.obj.DeletionTimestamp != nil {
			return []string{"The node is being deleted: join it again, or add another node."}
		}
		return []string{"Run kubectl uncordon " + n.obj.Name + " to allow new pods on that node."}
	case "TaintToleration":
		return taintHelp(n.obj, pod)
	case "NodeAffinity":
		return affinityHelp(n.obj, pod)
	case "NodePorts":
		return []string{"Use another hostPort, or remove it: a Service can reach the pod without one."}
	case "NodeResourcesFit":
		return lacks(cache, slot, pod)
	case "VolumeRestrictions":
		return []string{"Another pod uses the ReadWriteOncePod PVC: wait until that pod has stopped, or scale its workload down."}
	case "NodeVolumeLimits":
		if c.why(slot)[0] == reasonVolumeCount {
			return []string{"The node has reached its CSI driver's limit on attached volumes: move a pod that uses such a volume to another node, or add a node."}
		}
		return []string{"Run the driver's DaemonSet on the node (" + c.why(slot)[0] + "); kubectl describe csinode " + n.obj.Name + " lists its drivers."}
	case "VolumeBinding":
		return claimHelp(cache.attempt.volumes, c.why(slot)[0])
	case "VolumeCopies":
		return []string{"The pod can run only on a node that can open its volumes (" + c.why(slot)[0] + "); see holt volume list."}
	case "DynamicResources":
		return []string{deviceHelp(c.why(slot)[0])}
	case "PodTopologySpread":
		if c.why(slot)[0] == reasonMissingLabel {
			return []string{"Give the nodes the label that the constraint's topologyKey names, or use kubernetes.io/hostname as that key."}
		}
		return []string{"Add a node in the domain with the fewest matching pods, raise maxSkew, or set the constraint to ScheduleAnyway."}
	case "InterPodAffinity":
		return []string{"Run a pod that matches the affinity in the node's topology domain, or make the affinity preferred instead of required."}
	case "InterPodAntiAffinity", "ExistingPodAntiAffinity":
		return []string{antiAffinityHelp(pod)}
	}
	return []string{strings.Join(c.why(slot), ", ")}
}

func antiAffinityHelp(pod *corev1.Pod) string {
	const remedies = "Add a node in another topology domain, run fewer of the conflicting pods, or make the anti-affinity preferred instead of required."
	if podmove.SlotID(pod) == pod.UID {
		return remedies
	}
	return remedies + " The pod that this one replaces counts until it has stopped: if its node is lost and you know that the machine is off, " +
		"taint the node with " + corev1.TaintNodeOutOfService + ":NoExecute."
}

const takenHelp = "Other claims are using the node's devices: scale down a workload that holds such a device, or add devices. " +
	"kubectl get resourceclaims -A lists the claims."

// deviceHelp returns advice for a reason of the filter DynamicResources.
func deviceHelp(reason string) string {
	switch {
	case reason == dra.NoDevices:
		return "The node does not have the devices that the pod's claims ask for, or the claims do not tolerate their taints: " +
			"start the devices' DRA driver on the node, or fix the claims. " +
			"kubectl get resourceslices,devicetaintrules -o yaml shows the devices and their taints."
	case reason == dra.Unavailable:
		return "One of the pod's ResourceClaims is allocated on another node: make room on that node, or give the pod its own claim."
	case reason == dra.Unsearched, strings.HasPrefix(reason, "timed out"):
		return "The search for devices takes too long: use fewer constraints and simpler selectors in the ResourceClaims."
	case strings.HasPrefix(reason, "device binding"), strings.Contains(reason, "pool"):
		return "Check the logs of the device driver (" + reason + ")."
	}
	return "Fix the pod's ResourceClaims or their DeviceClasses (" + reason + ")."
}

// lacks returns advice for each resource that the node is short of, with the missing amount.
func lacks(cache *clusterCache, slot int, pod *corev1.Pod) []string {
	need := requests(pod)
	r := &cache.rooms[slot]
	n := cache.slots[slot]
	var help []string
	lack := func(name corev1.ResourceName, want, free int64) {
		switch {
		case want <= max(0, free):
		case want > allocatableOn(n.obj, name):
			help = append(help, tooLargeHelp(cache, n.obj, name, want))
		default:
			help = append(help, freeUpHelp(name, want, free))
		}
	}
	if r.pods <= 0 {
		help = append(help, "The node has reached its pod limit: run fewer pods on it, or raise the limit.")
	}
	for i, name := range basicNames {
		lack(name, need.basic[i], r.free[i])
	}
	for name, want := range need.more {
		capacity := n.obj.Status.Capacity[name]
		allocatable := n.obj.Status.Allocatable[name]
		switch {
		case want <= max(0, n.more[name]) || cache.devices.Provides(name, n.obj):
		case strings.HasPrefix(string(name), resourcev1.ResourceDeviceClassPrefix):
			help = append(help, fmt.Sprintf("The DeviceClass of %s does not exist: install its DRA driver, or fix the resource's name.", name))
		case !podrules.IsExtendedResource(name):
			lack(name, want, n.more[name])
		case capacity.IsZero():
			help = append(help, fmt.Sprintf("The node does not offer %s: run its device plugin there, create a DeviceClass for it, or fix the resource's name.", name))
		case capacity.Cmp(allocatable) > 0:
			help = append(help, fmt.Sprintf("Only %s of the node's %s %s devices are healthy: make sure that their device plugin is running, and check its logs.",
				&allocatable, &capacity, name))
			help = append(help, freeUpHelp(name, want, n.more[name]))
		default:
			lack(name, want, n.more[name])
		}
	}
	slices.Sort(help)
	return help
}

func allocatableOn(node *corev1.Node, name corev1.ResourceName) int64 {
	return amount(name, node.Status.Allocatable[name])
}

// tooSmall reports whether the node would lack CPU, memory or ephemeral storage even if it had no other pods.
func tooSmall(node *corev1.Node, need amounts) bool {
	for i, name := range basicNames {
		if need.basic[i] > allocatableOn(node, name) {
			return true
		}
	}
	return false
}

// tooLargeHelp is the advice for a request that exceeds the node's allocatable amount, where freeing resources cannot help.
func tooLargeHelp(cache *clusterCache, node *corev1.Node, name corev1.ResourceName, want int64) string {
	var largest int64
	for _, slot := range cache.order {
		other := cache.slots[slot].obj
		if allocatableOn(other, name) >= want || cache.devices.Provides(name, other) {
			return fmt.Sprintf("The pod requests %s, but the node has only %s allocatable: request less, or run the pod on a larger node.",
				describeRequest(name, want), quantity(name, roundDown(name, allocatableOn(node, name))))
		}
		largest = max(largest, allocatableOn(other, name))
	}
	return fmt.Sprintf("The pod requests %s, but no node has more than %s allocatable: request less, or add a larger node.",
		describeRequest(name, want), quantity(name, roundDown(name, largest)))
}

// freeUpHelp is the advice for a request that exceeds what other pods have left free.
func freeUpHelp(name corev1.ResourceName, want, free int64) string {
	free = roundDown(name, free)
	return fmt.Sprintf("The pod requests %s, but the node has %s free: request less, or free up %s.",
		describeRequest(name, want), quantity(name, max(0, free)), quantity(name, want-free))
}

// roundDown rounds a node's memory or storage down to Mi, because nodes report Ki or bytes, which are hard to read.
func roundDown(name corev1.ResourceName, n int64) int64 {
	if name == corev1.ResourceMemory || name == corev1.ResourceEphemeralStorage {
		return n &^ (1<<20 - 1)
	}
	return n
}

// describeRequest returns a text such as "64 CPUs" or "8Gi of memory".
func describeRequest(name corev1.ResourceName, n int64) string {
	switch {
	case name == corev1.ResourceCPU:
		return quantity(name, n)
	case name == corev1.ResourceEphemeralStorage:
		return quantity(name, n) + " of ephemeral storage"
	case !podrules.IsExtendedResource(name):
		return quantity(name, n) + " of " + string(name)
	case n == 1:
		return "1 unit of " + string(name)
	}
	return quantity(name, n) + " units of " + string(name)
}

// quantity returns a text such as "1.5 CPUs", "8Gi" or "2".
func quantity(name corev1.ResourceName, n int64) string {
	switch {
	case name == corev1.ResourceCPU && n == 1000:
		return "1 CPU"
	case name == corev1.ResourceCPU:
		return strconv.FormatFloat(float64(n)/1000, 'f', -1, 64) + " CPUs"
	case podrules.IsExtendedResource(name):
		return strconv.FormatInt(n, 10)
	}
	return resource.NewQuantity(n, resource.BinarySI).String()
}

// affinityHelp never suggests changing a node's hostname label, which must stay unique because pods are spread by it.
func affinityHelp(node *corev1.Node, pod *corev1.Pod) []string {
	if selectsHostname(pod) {
		return []string{"Change the pod's nodeSelector and node affinity so that they allow " + node.Name + ", or remove them."}
	}
	return []string{"Label the node to match the pod's nodeSelector and node affinity, or change them in the pod."}
}

func selectsHostname(pod *corev1.Pod) bool {
	if _, selects := pod.Spec.NodeSelector[corev1.LabelHostname]; selects {
		return true
	}
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.NodeAffinity == nil || affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return false
	}
	isHostname := func(r corev1.NodeSelectorRequirement) bool { return r.Key == corev1.LabelHostname }
	for _, term := range affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		if len(term.MatchFields) > 0 || slices.ContainsFunc(term.MatchExpressions, isHostname) {
			return true
		}
	}
	return false
}
