package diagnosis_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/diagnosis"
)

func object(apiVersion, kind, name, rest string) string {
	return "{apiVersion: " + apiVersion + ", kind: " + kind + ", metadata: {name: " + name + "}, " + rest + "}"
}

func namespaced(apiVersion, kind, name, rest string) string {
	return object(apiVersion, kind, name+", namespace: default, uid: "+kind, rest)
}

func node(name, ready, more string) string {
	return object("v1", "Node", name, `status: {conditions: [{type: Ready, status: "`+ready+`"}], `+more+"}")
}

func pod(spec string) string {
	return namespaced("v1", "Pod", "p", "spec: {schedulerName: default-scheduler, "+spec+"}, status: {phase: Pending}")
}

func event(kind, reason, message string) string {
	return namespaced("v1", "Event", "e", "involvedObject: {uid: "+kind+"}, type: Warning, reason: "+reason+", message: '"+message+"'")
}

// problemEvent returns a pod's Event that carries the reason of a problem.
func problemEvent(eventReason string, reason problem.Reason, message string) string {
	return namespaced("v1", "Event", "e, annotations: {"+problem.Annotation+": "+string(reason)+"}",
		"involvedObject: {uid: Pod}, type: Warning, reason: "+eventReason+", message: '"+message+"'")
}

func storage(kind, name, rest string) string { return object("storage.k8s.io/v1", kind, name, rest) }

func attachedTo(node, status string) string {
	source := &corev1.CSIPersistentVolumeSource{Driver: "disks", VolumeHandle: "h"}
	name := attachment.Name(source, node) + ", annotations: {" + attachment.VolumeAnnotation + ": '" + string(attachment.VolumeName(source)) + "'}"
	return storage("VolumeAttachment", name, "spec: {attacher: disks, nodeName: "+node+", source: {persistentVolumeName: v}}, status: {"+status+"}")
}

func boundClaim(size, conditions string) string {
	return namespaced("v1", "PersistentVolumeClaim", "data, annotations: {pv.kubernetes.io/bind-completed: 'yes'}",
		"spec: {volumeName: v, resources: {requests: {storage: "+size+"}}}, status: {phase: Bound, capacity: {storage: 1Gi}, conditions: ["+conditions+"]}")
}

func gpuClaim(name, status string) string {
	return namespaced("resource.k8s.io/v1", "ResourceClaim", name,
		"spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 1}}]}}, status: {"+status+"}")
}

func gpus(node, devices string) string {
	return object("resource.k8s.io/v1", "ResourceSlice", node,
		"spec: {driver: gpus, nodeName: "+node+", pool: {name: pool, resourceSliceCount: 1}, devices: ["+devices+"]}")
}

type objects = []string

// examinePod examines the pod p among the objects, and expects a finding.
func examinePod(t *testing.T, x diagnosis.Examiner, all objects) holtapi.Diagnosis {
	t.Helper()
	c := ct.New(t)
	for _, text := range append(objects{node("a", "True", "allocatable: {pods: 10}")}, all...) {
		obj, _, err := scheme.Codecs.UniversalDeserializer().Decode([]byte("---\n"+text), nil, nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		c.Put(obj.(fsm.Value))
	}
	x.View = c.Store.View()
	x.Now = time.Now()
	p, _ := x.View.Get(fsm.Key{Resource: "pods", Namespace: "default", Name: "p"})
	d := x.Examine(t.Context(), p)
	if len(d.Findings) == 0 {
		t.Fatalf("no finding:\n%s", display.Diagnosis(&d))
	}
	return d
}

// wantFinding examines the pod p among the objects. The first finding, with its next step and command, must match the pattern.
func wantFinding(t *testing.T, may func(string, fsm.Key) bool, all objects, pattern string) {
	t.Helper()
	d := examinePod(t, diagnosis.Examiner{May: may}, all)
	// Users read the text, and code reads the flag, so the two must agree.
	for _, f := range d.Findings {
		if f.ResolvesItself != strings.HasPrefix(f.Next, "wait") {
			t.Errorf("ResolvesItself is %t for the next step %q", f.ResolvesItself, f.Next)
		}
	}
	if f := d.Findings[0]; !regexp.MustCompile(pattern).MatchString(f.Reason() + " => " + f.Next + " $ " + f.Command) {
		t.Errorf("want %s:\n%s", pattern, display.Diagnosis(&d))
	}
}

const usesData = "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]"

var (
	csiVolume  = object("v1", "PersistentVolume", "v", "spec: {csi: {driver: disks, volumeHandle: h}}")
	registered = storage("CSINode", "a", "spec: {drivers: [{name: disks, nodeID: a}]}")
)

func TestAPodThatWaitsForAVolume(t *testing.T) {
	unplaced := func(mode, annotations string, more ...string) objects {
		return append(objects{pod(usesData), storage("StorageClass", "csi", "provisioner: disks, volumeBindingMode: "+mode),
			namespaced("v1", "PersistentVolumeClaim", "data, annotations: {"+annotations+"}",
				"spec: {storageClassName: csi, resources: {requests: {storage: 1Gi}}}, status: {phase: Pending}")}, more...)
	}
	placed := func(more ...string) objects {
		return append(objects{pod("nodeName: a, " + usesData), boundClaim("1Gi", ""), csiVolume, registered}, more...)
	}
	mounting := func(reason, message string) objects {
		return placed(attachedTo("a", "attached: true"), event("Pod", reason, message))
	}
	resizing := func(condition string) objects {
		return placed(boundClaim("2Gi", condition),
			namespaced("v1", "Pod", "p", "spec: {nodeName: a, "+usesData+"}, status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}"))
	}
	const asked = "volume.kubernetes.io/storage-provisioner: disks"
	for pattern, all := range map[string]objects{
		"no provisioner has responded.*'disks'.* => start that provisioner": unplaced("Immediate", asked),
		"is provisioning => wait":                        unplaced("Immediate", asked, event("PersistentVolumeClaim", "Provisioning", "is provisioning")),
		"=> The CSI driver reports no capacity":          unplaced("WaitForFirstConsumer", "", storage("CSIDriver", "disks", "spec: {storageCapacity: true}")),
		"=> Run the driver's DaemonSet":                  unplaced("WaitForFirstConsumer", "", storage("CSIDriver", "disks", "spec: {preventPodSchedulingIfMissing: true}")),
		"=> The node has reached its CSI driver's limit": unplaced("WaitForFirstConsumer", "", storage("CSINode", "a", "spec: {drivers: [{name: disks, allocatable: {count: 0}}]}")),

		"persistentvolume/v: the CSI driver disks is not registered on node a => run": placed(storage("CSINode", "a", "spec: {}")),
		"^the CSI driver inline is not registered on node a":                          {pod("nodeName: a, volumes: [{name: v, csi: {driver: inline}}]")},
		"volumeattachment/csi-.*: is waiting for the attacher of disks => start":      placed(attachedTo("a", "")),
		"failed to attach to node a: no slot => check the logs":                       placed(attachedTo("a", "attachError: {message: no slot}")),
		"is still attached to node b => delete the pod":                               placed(attachedTo("b", "attached: true"), node("b", "True", "")),
		"node b, which is not ready => .* kubectl taint node/b node.kubernetes.io/out-of-service=nodeshutdown:NoExecute$": placed(
			attachedTo("b", "attached: true"), node("b", "Unknown", "")),

		"FailedMount: .* => check the logs of the CSI driver": mounting("FailedMount", "rpc error: code = NotFound desc = volume not found"),

		"deletion is blocked: FailedUnmount: .* => start the driver": {event("Pod", "FailedUnmount", "the driver is gone"),
			namespaced("v1", "Pod", "p, deletionTimestamp: '2030-01-01T00:00:00Z'", "spec: {nodeName: a}")},
		"deletion is blocked: FailedKillPod: read-only file system => fix the cause": {event("Pod", "FailedKillPod", "read-only file system"),
			namespaced("v1", "Pod", "p, deletionTimestamp: '2030-01-01T00:00:00Z'", "spec: {nodeName: a}")},

		"its resize from 1Gi to 2Gi is waiting for a resizer": resizing(""),
		"is waiting for a node to grow the file system":       resizing("{type: FileSystemResizePending, status: 'True'}"),
		"2Gi failed: too large => .* a smaller size":          resizing("{type: ControllerResizeError, status: 'True', message: too large}"),
		"2Gi has not begun: the share is used up => fix this": append(resizing(""),
			namespaced("v1", "Event", "e", "involvedObject: {uid: PersistentVolumeClaim}, reason: VolumeResizeFailed, "+
				"message: the share is used up, source: {component: "+persistentvolume.New().Name+"}")),
	} {
		t.Run(pattern, func(t *testing.T) { wantFinding(t, nil, all, pattern) })
	}
}

func TestAUserOfOneNamespaceLearnsOfAttachmentsFromEvents(t *testing.T) {
	wantFinding(t, func(_ string, k fsm.Key) bool { return k.Namespace != "" },
		objects{pod("nodeName: a, " + usesData), boundClaim("1Gi", ""), csiVolume, registered, attachedTo("secret-node", "attached: true"),
			problemEvent("FailedAttachVolume", problem.VolumeAttachedElsewhere, "Waiting for detach")},
		"^FailedAttachVolume: Waiting for detach => .*out-of-service taint")
}

func TestAPodThatWaitsForADevice(t *testing.T) {
	const claims = "resourceClaims: [{name: c, resourceClaimName: mine}]"
	user := pod(claims)
	mine := gpuClaim("mine", "")
	class := object("resource.k8s.io/v1", "DeviceClass", "gpu", "spec: {}")
	templated := pod("resourceClaims: [{name: c, resourceClaimTemplateName: one}]")
	allocated := func(more string) string {
		return "allocation: {devices: {results: [{request: r, driver: gpus, pool: pool, device: d, " + more + "}]}}"
	}
	asking := func(resource string) string {
		return pod("containers: [{resources: {requests: {" + resource + ": 1}}}]")
	}
	for pattern, all := range map[string]objects{
		"^resourceclaim/mine: does not exist => create":        {user},
		"^resourceclaimtemplate/one: does not exist => create": {templated},
		"exceeded quota: few => raise the quota": {templated, namespaced("resource.k8s.io/v1", "ResourceClaimTemplate", "one", "spec: {}"),
			event("Pod", "FailedResourceClaimCreation", "exceeded quota: few")},
		"^resourceclaim/mine: deviceclass/gpu: does not exist": {user, mine},
		"the cluster has no ResourceSlice => start":            {user, mine, class},
		"=> The node does not have the devices":                {user, mine, class, gpus("a", "")},
		"The closest match is b. => Other claims are using": {user, mine, class, node("b", "True", "allocatable: {pods: 10}"), gpus("b", "{name: d}"),
			gpuClaim("other", allocated(""))},
		"is waiting for the binding conditions": {user, gpuClaim("mine", allocated("bindingConditions: [Attached]"))},
		"FailedPrepareDynamicResources: .* => start the DRA driver": {pod("nodeName: a, " + claims), gpuClaim("mine", allocated("")),
			event("Pod", "FailedPrepareDynamicResources", "DRA driver gpus is not registered")},

		"=> The node does not offer example.com/gpu":  {asking("example.com/gpu")},
		"=> The DeviceClass of .*/gpu does not exist": {asking("deviceclass.resource.kubernetes.io/gpu")},
		"=> Only 0 of the node's 2 example.com/gpu devices are healthy": {asking("example.com/gpu"),
			node("a", "True", "capacity: {example.com/gpu: 2}, allocatable: {pods: 10, example.com/gpu: 0}")},
		"container main uses the unhealthy device d": {namespaced("v1", "Pod", "p", "spec: {nodeName: a, containers: [{name: main}]}, status: "+
			"{containerStatuses: [{name: main, allocatedResourcesStatus: [{name: gpu, resources: [{resourceID: d, health: Unhealthy}]}]}]}")},
	} {
		t.Run(strings.Trim(pattern, "^"), func(t *testing.T) { wantFinding(t, nil, all, pattern) })
	}
}
