package overview

import (
	"context"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/diagnosis"
)

// diskImage returns a bound claim, its volume of 1 GiB, and its record.
func diskImage(name, spec string) []string {
	return []string{
		`persistentvolumeclaims ` + name + ` spec: {volumeName: ` + name + `}, status: {phase: Bound}`,
		`persistentvolumes ` + name + ` spec: {claimRef: {namespace: default, name: ` + name + `}, csi: {driver: volumes.holt.dev, volumeHandle: ` + name + `}}, status: {phase: Bound}`,
		`volumecopies.volumes.holt.dev ` + name + ` spec: {capacity: 1073741824, fsType: ext4, ` + spec + `}`,
	}
}

func volumesInput(t *testing.T, more ...string) (in Input, asked *int) {
	objects := append(more, `persistentvolumes kept spec: {csi: {driver: volumes.holt.dev, volumeHandle: kept}}, status: {phase: Released}`,
		`volumecopies.volumes.holt.dev kept spec: {copies: [{node: gone, state: Current}]}`)
	for name, spec := range map[string]string{
		"fine":  `copies: [{node: n1, state: Current}]`,
		"full":  `copies: [{node: n1, state: Current}]`,
		"half":  `mirror: {primary: n1}, copies: [{node: n1, state: Current}, {node: gone, state: Stale, size: 1}]`,
		"stale": `mirror: {primary: gone}, copies: [{node: gone, state: Current}, {node: n1, state: Stale, size: 1}]`,
	} {
		objects = append(objects, diskImage(name, spec)...)
	}
	in = input(cluster(t, objects...))
	asked = new(0)
	in.Diagnoses.Mounted = func(_ context.Context, nodes []*corev1.Node) map[string]map[nodestats.ClaimRef]nodestats.FS {
		*asked += len(nodes)
		return map[string]map[nodestats.ClaimRef]nodestats.FS{"n1": {
			{Namespace: "default", Name: "fine"}: {UsedBytes: new(uint64(10 << 20)), AvailableBytes: new(uint64(990 << 20))},
			{Namespace: "default", Name: "full"}: {UsedBytes: new(uint64(950 << 20)), AvailableBytes: new(uint64(50 << 20))}}}
	}
	return in, asked
}

func TestVolumes(t *testing.T) {
	in, asked := volumesInput(t)
	wantProblems(t, in,
		"error persistentvolumeclaim/stale: the volume is Unavailable: node gone is not Ready; the copy on node n1 is Stale $ holt volume promote stale --node n1 -n default",
		"error persistentvolume/kept: the volume is Unavailable: node gone is not in the cluster anymore; no node reports any data for it $ holt why persistentvolume/kept",
		"warning persistentvolumeclaim/full: 95% of the volume's bytes are in use $ kubectl edit pvc/full -n default",
		"warning persistentvolumeclaim/half: the volume is Degraded: node gone is not Ready, and its copy is Stale $ holt why")
	if *asked != 1 {
		t.Errorf("the node was asked %d times", *asked)
	}
	const row = "Volumes         2 Healthy, 1 Degraded, 2 Unavailable (not counting local ones); 4.0 GiB in total, 960 MiB used on mounted volumes\n"
	if text := clusterstatus.Text(&Build(t.Context(), in).Overview, false); !strings.Contains(text, row) {
		t.Error(text)
	}
}

func TestWhyExplainsVolumes(t *testing.T) {
	user := func(claim, node, status string) string {
		return `pods ` + claim + ` spec: {schedulerName: default-scheduler, nodeName: "` + node + `", volumes: [{persistentVolumeClaim: {claimName: ` + claim + `}}]}, status: {` + status + `}`
	}
	in, _ := volumesInput(t, append(diskImage("busy", `mirror: {primary: n2, inUse: true}, copies: [{node: n1, state: Current}, {node: n2, state: Current}]`),
		`nodes n2 status: {`+isReady+`}`, user("busy", "n1", "phase: Pending"), user("fine", "n1", "phase: Pending"),
		user("half", "n1", isReady), user("stale", "", "phase: Pending"),
		`events e involvedObject: {uid: half}, type: Warning, reason: NoNodeForCopy, message: no third node`)...)
	for _, c := range []struct{ resource, name, want string }{
		{"persistentvolumeclaims", "fine", "is bound to the volume fine; Healthy, 1.0 GiB (10 MiB used)\n"},
		{"persistentvolumeclaims", "half", "Next: start node gone; after 10 minutes"},
		{"persistentvolumeclaims", "half", "note: the latest Event says: no third node"},
		{"persistentvolumes", "stale", "holt volume promote --accept-loss uses the copy on node n1, and discards any writes that exist only on node gone"},
		{"pods", "stale", "error: persistentvolumeclaim/stale: the volume is Unavailable"},
		{"pods", "half", "note: persistentvolumeclaim/half: the volume is Degraded"},
		{"pods", "busy", "error: persistentvolumeclaim/busy: is in use on node n2"},
		{"pods", "fine", "Next: wait for the pod to start"}, // and not for a CSI driver
	} {
		key := fsm.Key{Resource: c.resource, Namespace: "default", Name: c.name}
		if c.resource == "persistentvolumes" {
			key.Namespace = ""
		}
		o, _ := in.View.Get(key)
		d := (&diagnosis.Examiner{Config: in.Diagnoses, View: in.View, Now: now}).Examine(t.Context(), o)
		for _, f := range d.Findings {
			if f.ResolvesItself != strings.HasPrefix(f.Next, "wait") {
				t.Errorf("ResolvesItself is %t for the next step %q", f.ResolvesItself, f.Next)
			}
		}
		if !strings.Contains(display.Diagnosis(&d), c.want) {
			t.Errorf("want %q:\n%s", c.want, display.Diagnosis(&d))
		}
	}
}

func TestPendingClaimsOfDiskImages(t *testing.T) {
	node := func(name, offer string) string {
		return `nodes ` + name + ` metadata: {annotations: {` + localvolume.PathAnnotation + `: /data, volumes.holt.dev/offer: '` + offer + `'}}, status: {` + isReady + `}`
	}
	class := func(name, copies string) string {
		return `storageclasses.storage.k8s.io ` + name + ` provisioner: volumes.holt.dev, volumeBindingMode: WaitForFirstConsumer, parameters: {copies: "` + copies + `"}`
	}
	claim := func(name, class string) string {
		return `persistentvolumeclaims ` + name + ` spec: {storageClassName: ` + class + `, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}, status: {phase: Pending}`
	}
	c := cluster(t, node("a", `{"bytes":0}`), node("b", `{"bytes":9000000000,"noReplicated":"install drbd-utils"}`), class("sized", "1"), class("replicated", "2"),
		claim("fits", "sized"), claim("twice", "replicated"), claim("clone", "sized"),
		`volumecopies.volumes.holt.dev pvc-clone spec: {source: other, copies: [{node: b, state: Current, problem: the source is in use}]}`)
	var got []string
	for _, p := range Build(t.Context(), input(c)).Problems {
		if strings.HasPrefix(p.Object, "persistentvolumeclaim/") {
			got = append(got, string(p.Severity)+" "+p.Object+" "+p.Reason)
		}
	}
	if !regexp.MustCompile(`^error \S+/twice .*install drbd-utils.*\nwarning \S+/clone Copying .*the source is in use$`).MatchString(strings.Join(got, "\n")) {
		t.Errorf("%q", got)
	}
}

func TestAVolumeThatIsBeingDeletedIsNotUnavailable(t *testing.T) {
	deleted := func(name, node string) []string {
		return []string{`persistentvolumes ` + name + ` spec: {csi: {driver: volumes.holt.dev, volumeHandle: ` + name + `}}, status: {phase: Released}`,
			`volumecopies.volumes.holt.dev ` + name + ` metadata: {deletionTimestamp: "2020-01-01T00:00:00Z"}, spec: {mirror: {primary: n2}, copies: [{node: ` + node + `, state: Stale}]}`}
	}
	wantProblems(t, input(cluster(t, append(deleted("held", "away"), deleted("going", "n1")...)...)),
		"warning persistentvolume/held: is being deleted, and is waiting for node away $ holt why")
}
