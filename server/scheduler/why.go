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
	"github.com/holt-project/holt/internal/contract/volumebackup"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/scheduler/dra"
)

// miss is a filter that a node has failed, with the details needed to find the closest match.
type miss struct {
	whyapi.Refusal
	unresolvable bool
	help         []string
}

// Explain runs every filter on every node. It is a pure function of the view.
func Explain(v fsm.View, pod *corev1.Pod) whyapi.Explanation {
	e := whyapi.Explanation{Namespace: pod.Namespace, Name: pod.Name}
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

func fillVerdicts(e *whyapi.Explanation, cache *clusterCache, pod *corev1.Pod) {
	admitted := 0
	var taken sets.Set[string]
	if devices := cache.begin(pod, &provisioning{}).devices; devices != nil {
		devices.Search(cache.deviceNodes(pod), new(bool))
		taken = devices.Taken(cache.deviceNodes(pod))
	}
	checks := cache.checks(pod, anyFilter)
	need := requests(pod)
	misses := map[string][]miss{} // by node
	for _, slot := range cache.order {
		verdict := whyapi.Verdict{Node: cache.slots[slot].obj.Name}
		refuse := func(c *check, reasons []string, unresolvable bool, help []string) {
			refusal := whyapi.Refusal{Rule: c.name, Reasons: reasons}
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
		fillNearest(e, misses)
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

// fillNearest finds the node that fails the fewest filters. A filter that preemption cannot resolve counts more.
func fillNearest(e *whyapi.Explanation, missesByNode map[string][]miss) {
	least := -1
	for _, n := range e.Nodes {
		misses := 0
		for _, r := range missesByNode[n.Node] {
			misses += 10 + len(r.Reasons)
			if r.unresolvable {
				misses += 100
			}
		}
		if least >= 0 && misses >= least {
			continue
		}
		least = misses
		e.Nearest = n.Node
		e.Help = nil
		for _, r := range missesByNode[n.Node] {
			e.Help = append(e.Help, r.help...)
		}
	}
}

// help returns advice that would make the node pass the filter.
func help(cache *clusterCache, c *check, slot int, pod *corev1.Pod) []string {
	n := cache.slots[slot]
	switch c.name {
	case "NodeUnschedulable":
		return []string{"Allow new pods on the node: kubectl uncordon " + n.obj.Name}
	case "TaintToleration":
		return []string{fmt.Sprintf("Tolerate the taint %s, or remove it from the node.", untolerated(n.obj, pod).ToString())}
	case "NodeAffinity":
		return []string{"Label the node to match the pod's nodeSelector and node affinity, or change them in the pod."}
	case "NodePorts":
		return []string{"Use another hostPort, or remove it: a Service can reach the pod without one."}
	case "NodeResourcesFit":
		return lacks(cache, slot, pod)
	case "VolumeRestrictions":
		return []string{"Another pod uses the ReadWriteOncePod PVC: delete that pod, or give this pod its own PVC."}
	case "NodeVolumeLimits":
		if c.why(slot)[0] == reasonVolumeCount {
			return []string{"The node has reached its CSI driver's limit on attached volumes: move a pod that uses such a volume to another node, or add a node."}
		}
		return []string{"Run the driver's DaemonSet on the node (" + c.why(slot)[0] + "); kubectl describe csinode " + n.obj.Name + " lists its drivers."}
	case "VolumeBinding":
		if why, image := strings.CutPrefix(c.why(slot)[0], cannotPrefix); image {
			return []string{"The node cannot " + why + ". Run holt volume list to see what is using its space, " +
				"and holt check on the machine to see what is missing."}
		}
		if strings.HasSuffix(c.why(slot)[0], reasonAwaitsNodes) {
			return []string{"Join the cluster's other machines, so that the restored volumes are spread over them. " +
				"To restore them to the present nodes instead, run: kubectl annotate pvc --all -A " + volumebackup.WaitForNodesAnnotation + "-"}
		}
		if c.why(slot)[0] == reasonNoSpace {
			return []string{"The CSI driver reports no capacity for the PVC on this node: request less, or add storage. " +
				"If kubectl get csistoragecapacities -A lists nothing for the class, start its provisioner with --enable-capacity."}
		}
		return []string{"Change the pod to use PVCs that are available on this node (" + strings.Join(c.why(slot), ", ") +
			"): create a matching volume, or free up the PVC or its node."}
	case "VolumeCopies":
		return []string{"The pod can run only on a node that can open its volumes (" + c.why(slot)[0] + "); see holt volume list."}
	case "DynamicResources":
		return []string{deviceHelp(c.why(slot)[0])}
	case "PodTopologySpread":
		return []string{"Add a node in the domain with the fewest matching pods, raise maxSkew, or set the constraint to ScheduleAnyway."}
	case "InterPodAffinity":
		return []string{"Run a pod that matches the affinity in the node's topology domain, or make the affinity preferred instead of required."}
	case "InterPodAntiAffinity", "ExistingPodAntiAffinity":
		return []string{"Add a node in another topology domain, remove the conflicting pods, or make the anti-affinity preferred instead of required."}
	}
	return []string{strings.Join(c.why(slot), ", ")}
}

const takenHelp = "Other claims are using the node's devices: delete a pod that holds such a device, or add devices. " +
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
		help = append(help, "The node has reached its pod limit: remove a pod, or raise the limit.")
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
