package nodelifecycle_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/admission"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
)

// trait gives a new pod, or its cluster, something that decides about failover.
type trait func(*ct.Cluster, *corev1.Pod)

func of(apiVersion, kind string) trait {
	return func(_ *ct.Cluster, p *corev1.Pod) { p.OwnerReferences = controlledBy(apiVersion, kind) }
}

func selecting(key, value string) trait {
	return func(_ *ct.Cluster, p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{key: value} }
}

func claiming(spec corev1.PersistentVolumeSpec) trait {
	return func(c *ct.Cluster, p *corev1.Pod) {
		c.Put(&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}, Spec: spec})
		c.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data", Namespace: "default"},
			Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"}})
		p.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	}
}

func attached(mode corev1.PersistentVolumeAccessMode) trait {
	return func(c *ct.Cluster, p *corev1.Pod) {
		source := &corev1.CSIPersistentVolumeSource{Driver: "d", VolumeHandle: "h"}
		claiming(corev1.PersistentVolumeSpec{AccessModes: []corev1.PersistentVolumeAccessMode{mode},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: source}})(c, p)
		c.Put(&storagev1.VolumeAttachment{ObjectMeta: metav1.ObjectMeta{Name: attachment.Name(source, "n1")}})
	}
}

// diskImage gives the pod a volume with a Current copy on n1. With the state of a copy on n2, the volume is replicated.
func diskImage(peer copies.State) trait {
	return func(c *ct.Cluster, p *corev1.Pod) {
		claiming(corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{
			CSI: &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: "pv"}}})(c, p)
		spec := copies.Spec{Copies: []copies.Copy{{Node: "n1", State: copies.Current}}}
		if peer != "" {
			spec.Mirror = &copies.Mirror{Primary: "n1"}
			spec.Copies = append(spec.Copies, copies.Copy{Node: "n2", State: peer})
		}
		c.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "pv"}, Spec: spec})
	}
}

func tolerating(seconds int64) trait {
	return func(_ *ct.Cluster, p *corev1.Pod) {
		p.Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists,
			Effect: corev1.TaintEffectNoExecute, TolerationSeconds: &seconds}}
	}
}

func mounting(source corev1.VolumeSource, readOnly bool) trait {
	return func(_ *ct.Cluster, p *corev1.Pod) {
		p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: "files", VolumeSource: source})
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "files", MountPath: "/files", ReadOnly: readOnly}}
	}
}

// ofDeployment makes the pod a replica of a Deployment, in a cluster whose servers do not all know stand-ins.
func ofDeployment(strategy appsv1.DeploymentStrategyType) trait {
	return func(c *ct.Cluster, p *corev1.Pod) {
		d := web(1)
		d.Spec.Strategy.Type = strategy
		c.Create(d)
		c.Settle(nil, c.Loop(deployment.New()))
		set := ct.List[*appsv1.ReplicaSet](c)[0]
		p.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))}
	}
}

func withoutGrace(_ *ct.Cluster, p *corev1.Pod) { p.Spec.TerminationGracePeriodSeconds = new(int64(0)) }

func silentWitness(c *ct.Cluster, _ *corev1.Pod) {
	ct.Edit(c, "n1", func(n *corev1.Node) { n.Annotations[fence.WitnessesAnnotation] = fence.Witnesses{"n2"}.Value(c.Now) })
}

func admitted(_ *ct.Cluster, p *corev1.Pod) {
	_ = admission.DefaultTolerations(2)(context.Background(), &admission.Attributes{Operation: admission.Create, Object: p})
}

func namedInTemplate(c *ct.Cluster, _ *corev1.Pod) {
	set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: "db", Namespace: "default"}}
	set.Spec.Replicas = new(int32(1))
	set.Spec.Template.Spec.NodeName = "n1"
	c.Put(set)
}

var (
	replica        = of("apps/v1", "ReplicaSet")
	stateful       = of("apps/v1", "StatefulSet")
	rolling        = ofDeployment(appsv1.RollingUpdateDeploymentStrategyType)
	recreating     = ofDeployment(appsv1.RecreateDeploymentStrategyType)
	emptyDir       = mounting(corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}, false)
	hostDirectory  = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}}
	sharedVolume   = claiming(corev1.PersistentVolumeSpec{})
	hostPathVolume = claiming(corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{
		HostPath: &corev1.HostPathVolumeSource{Path: "/data"}}})
	localVolume = claiming(corev1.PersistentVolumeSpec{NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{
			{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{"n1"}}}}}}}})
)

// with returns a world of the nodes, whose agents fence. n1 alone has the label disk=ssd, and the pod p with the traits.
func with(t *testing.T, nodes []string, traits ...trait) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	for _, name := range nodes {
		n := ct.Node(name, 10, c.Now)
		n.Annotations = map[string]string{fence.Annotation: fence.Version}
		n.Labels = map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux", "disk": map[bool]string{true: "ssd"}[name == "n1"]}
		c.Create(n)
	}
	p := ct.Pod("p", nil)
	p.Spec.NodeName = "n1"
	for _, give := range traits {
		give(c, p)
	}
	c.Create(p)
	w := &world{c, t, c.Loop(newController(t)), nil}
	w.settle()
	w.Now = w.Now.Add(time.Minute)
	return w
}

var twoNodes = []string{"n1", "n2"}

// loseNode does to n1 what package nodehealth does to a lost node.
func (w *world) loseNode() {
	w.condition("n1", corev1.ConditionUnknown)
	w.addTaint(corev1.TaintNodeUnreachable)
}

func (w *world) addTaint(key string) {
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) {
		n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: key, Effect: corev1.TaintEffectNoExecute, TimeAdded: new(metav1.NewTime(w.Now))})
	})
}

// fate takes n1 away for ten minutes. It returns after how many seconds the pod was evicted, and whether its name is free.
func (w *world) fate() (seconds int, replaced bool) {
	w.loseNode()
	for range 600 {
		w.settle()
		if w.there() && !w.evicted() {
			seconds++
		}
		w.Now = w.Now.Add(time.Second)
	}
	return seconds, !w.there()
}

func (w *world) fenced() bool { return fence.Fenced(ct.Get[*corev1.Pod](w.Cluster, "p")) }

// TestFailover has the rows of the table in docs/operate/outages.md.
func TestFailover(t *testing.T) {
	for name, c := range map[string]struct {
		traits  []trait
		seconds int
		fenced  bool
	}{
		"a replica":                           {[]trait{replica, admitted}, 2, false},
		"of a ReplicationController":          {[]trait{of("v1", "ReplicationController"), admitted}, 2, false},
		"a replica with a shared volume":      {[]trait{replica, sharedVolume, admitted}, 2, false},
		"a replica that fits both nodes":      {[]trait{replica, selecting(corev1.LabelOSStable, "linux"), admitted}, 2, false},
		"a replica with a local volume":       {[]trait{replica, localVolume, admitted}, 300, false},
		"a replica with a hostPath volume":    {[]trait{replica, hostPathVolume, admitted}, 300, false},
		"a replica with a shared disk":        {[]trait{replica, attached(corev1.ReadWriteMany), admitted}, 2, false},
		"a replica with a disk of its own":    {[]trait{replica, attached(corev1.ReadWriteOnce), admitted}, 300, false},
		"of a StatefulSet, with a disk":       {[]trait{stateful, attached(corev1.ReadWriteOnce), admitted}, 12, true},
		"a replica that fits one node":        {[]trait{replica, selecting("disk", "ssd"), admitted}, 300, false},
		"a replica whose template has a node": {[]trait{replica, namedInTemplate, admitted}, 300, false},
		"a replica with a sized volume":       {[]trait{replica, diskImage(""), admitted}, 300, false},
		"a replica with two Current copies":   {[]trait{replica, diskImage(copies.Current), admitted}, 2, false},
		"a replica on the only Current copy":  {[]trait{replica, diskImage(copies.Stale), admitted}, 300, false},
		"of a StatefulSet, with two copies":   {[]trait{stateful, diskImage(copies.Current), admitted}, 12, true},
		"a replica that writes a hostPath":    {[]trait{replica, mounting(hostDirectory, false), admitted}, 300, false},
		"a replica that reads a hostPath":     {[]trait{replica, mounting(hostDirectory, true), admitted}, 2, false},
		"a replica with an emptyDir":          {[]trait{replica, emptyDir, admitted}, 300, false},
		"an emptyDir beside a shared volume":  {[]trait{replica, sharedVolume, emptyDir, admitted}, 2, false},
		"of a Deployment, during an upgrade":  {[]trait{rolling, admitted}, 2, false},
		"Recreate":                            {[]trait{recreating, admitted}, 300, false},
		"Recreate with a shared volume":       {[]trait{recreating, sharedVolume, admitted}, 300, false},
		"Recreate with two Current copies":    {[]trait{recreating, diskImage(copies.Current), admitted}, 2, false},
		"of a StatefulSet, with a hostPath":   {[]trait{stateful, mounting(hostDirectory, false), admitted}, 300, false},
		"of a StatefulSet, with an emptyDir":  {[]trait{stateful, emptyDir, admitted}, 300, true},
		"the same, tolerating":                {[]trait{stateful, emptyDir, tolerating(60), admitted}, 62, true},
		"an emptyDir beside two copies":       {[]trait{stateful, diskImage(copies.Current), emptyDir, admitted}, 12, true},
		"of a Job":                            {[]trait{of("batch/v1", "Job"), admitted}, 300, false},
		"of an operator":                      {[]trait{of("postgresql.cnpg.io/v1", "Cluster"), admitted}, 300, false},
		"of a foreign StatefulSet":            {[]trait{of("apps.kruise.io/v1beta1", "StatefulSet"), admitted}, 300, false},
		"of a StatefulSet":                    {[]trait{stateful, admitted}, 12, true},
		"of a StatefulSet, tolerating":        {[]trait{stateful, tolerating(60), admitted}, 62, true},
		"a database":                          {[]trait{stateful, localVolume, admitted}, 300, false},
		"a database, tolerating":              {[]trait{stateful, localVolume, tolerating(30), admitted}, 30, false},
		"a database without a grace period":   {[]trait{stateful, localVolume, withoutGrace, admitted}, 300, false},
		"a user's toleration of 2 s":          {[]trait{of("batch/v1", "Job"), tolerating(2), admitted}, 2, false},
		"a user's 2 s with a local volume":    {[]trait{replica, localVolume, tolerating(2), admitted}, 2, false},
		"stored with 2 s, of a Job":           {[]trait{of("batch/v1", "Job"), tolerating(2)}, 300, false},
		"stored with 2 s, a database":         {[]trait{stateful, localVolume, tolerating(2)}, 300, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := with(t, twoNodes, c.traits...)
			if w.fenced() != c.fenced {
				t.Errorf("fenced: %t", !c.fenced)
			}
			if seconds, replaced := w.fate(); seconds != c.seconds || replaced != c.fenced {
				t.Errorf("evicted after %d s, want %d; taken for dead: %t", seconds, c.seconds, replaced)
			}
		})
	}
}

func TestAPodLeavesALostNodeWhenItsOtherCopyTakesPods(t *testing.T) {
	w := with(t, twoNodes, replica, diskImage(copies.Current), admitted)
	for _, cordoned := range []bool{true, false} {
		ct.Edit(w.Cluster, "n2", func(n *corev1.Node) { n.Spec.Unschedulable = cordoned })
		if cordoned {
			w.loseNode()
			w.settle()
		}
		w.Now = w.Now.Add(20 * time.Second)
		w.settle()
		if w.evicted() == cordoned {
			t.Fatalf("evicted: %t", cordoned)
		}
	}
}

func TestAPodLeavesALostNodeForACopyThatWasToMove(t *testing.T) {
	moving := func(c *ct.Cluster, _ *corev1.Pod) {
		record := ct.Get[*copies.VolumeCopies](c, "pv")
		record.Spec.On("n2").MoveTo = "n3"
		c.Put(record)
	}
	w := with(t, twoNodes, replica, diskImage(copies.Current), moving, admitted)
	w.loseNode()
	w.settle()
	w.Now = w.Now.Add(20 * time.Second)
	w.settle()
	if !w.evicted() {
		t.Error("the pod stays")
	}
}

func TestAPodOnTheOnlyNodeIsNotFenced(t *testing.T) {
	w := with(t, []string{"n1"}, stateful)
	if reason := ct.Get[*corev1.Pod](w.Cluster, "p").Annotations[fence.UnfencedAnnotation]; reason != "OnlyNode" {
		t.Errorf("the reason for not fencing is %q", reason)
	}
}

// Only the default toleration waits for the pod's files.
func TestDeletingAFencedPodWithFilesFreesItsName(t *testing.T) {
	w := with(t, twoNodes, stateful, emptyDir, admitted)
	w.loseNode()
	w.settle()
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "p"))
	w.Now = w.Now.Add(12 * time.Second)
	w.settle()
	if w.there() {
		t.Error("the pod still exists")
	}
}

// The node may be cut off when one of these happens, and would go on without a deadline.
func TestAnUnfencedPodIsNeverTakenForDead(t *testing.T) {
	bound := []trait{stateful, selecting("disk", "ssd"), admitted}
	moveLabel := func(w *world) { ct.Edit(w.Cluster, "n2", func(n *corev1.Node) { n.Labels["disk"] = "ssd" }) }
	for name, c := range map[string]struct {
		traits []trait
		change func(*world)
	}{
		"the label moves": {bound, moveLabel},
		"the annotation is removed": {bound, func(w *world) {
			moveLabel(w)
			ct.Edit(w.Cluster, "p", func(p *corev1.Pod) { p.Annotations = nil })
		}},
		"a StatefulSet adopts the pod": {[]trait{admitted}, func(w *world) {
			ct.Edit(w.Cluster, "p", func(p *corev1.Pod) { stateful(w.Cluster, p) })
		}},
	} {
		w := with(t, twoNodes, c.traits...)
		c.change(w)
		if seconds, replaced := w.fate(); replaced || seconds != 300 {
			t.Errorf("%s: evicted after %d s; taken for dead: %t", name, seconds, replaced)
		}
	}
}

func TestAPodIsUnfencedWhenItsOtherNodeLosesTheLabel(t *testing.T) {
	w := with(t, twoNodes, stateful, selecting(corev1.LabelOSStable, "linux"))
	ct.Edit(w.Cluster, "n2", func(n *corev1.Node) { n.Labels = nil })
	w.settle()
	if w.fenced() {
		t.Error("the pod is still fenced")
	}
}

// Most nodes are silent, and may be on the other side of a partition.
func TestALossThatNoWitnessConfirms(t *testing.T) {
	for name, c := range map[string]struct {
		trait   trait
		seconds int
	}{"no grace period": {withoutGrace, 300}, "a short toleration": {tolerating(0), 10}} {
		synctest.Test(t, func(t *testing.T) {
			w := with(t, twoNodes, stateful, silentWitness, c.trait, admitted)
			if seconds, replaced := w.fate(); replaced || seconds != c.seconds {
				t.Errorf("%s: evicted after %d s; taken for dead: %t", name, seconds, replaced)
			}
			reasons := map[string]int32{}
			for _, e := range ct.List[*corev1.Event](w.Cluster) {
				reasons[e.Reason] += e.Count
			}
			if reasons["LossNotConfirmed"] != 1 {
				t.Errorf("%s: events: %v", name, reasons)
			}
		})
	}
}

// The node reports itself while the leader's write is on its way. Its agent may have started the pod again by then.
func TestANodeThatReturnsAtTheLastMoment(t *testing.T) {
	w := lose(t, fence.Version)
	w.Now = w.loop.Next()
	plan := w.loop.Plan(w.Store.View(), fsm.Key{Resource: "pods", Namespace: "default", Name: "p"}, w.Now)
	w.condition("n1", corev1.ConditionTrue)
	if err := errors.Join(w.Writer.Write(t.Context(), "test", plan.Changes)...); err != nil {
		t.Fatal(err)
	}
	w.settle()
	if !w.there() || !w.evicted() {
		t.Error("the pod must be evicted, and stay until its node confirms the end")
	}
}

// Package podgc frees the name of an evicted pod on a node that is out of service.
func TestOutOfServiceEvictsAFencedPodAtOnce(t *testing.T) {
	w := with(t, twoNodes, stateful, tolerating(3600), admitted)
	w.loseNode()
	w.addTaint(corev1.TaintNodeOutOfService)
	w.settle()
	if !w.evicted() {
		t.Error("the pod waits for its toleration of another taint")
	}
}

func TestAFinalizerHoldsAReplacedPodQuietly(t *testing.T) {
	w := with(t, twoNodes, stateful, admitted, func(_ *ct.Cluster, p *corev1.Pod) { p.Finalizers = []string{"example.com/hold"} })
	w.fate()
	if events := ct.List[*corev1.Event](w.Cluster); len(events) != 1 || events[0].Count != 1 {
		t.Errorf("events: %v", events)
	}
}

// An agent of v0.4.0 fences more pods unless its Node has this annotation.
func TestTheLeaderTellsAgentsThatFencingIsAgreed(t *testing.T) {
	c := ct.New(t)
	agent := ct.Node("agent", 10, c.Time())
	agent.Annotations = map[string]string{"holt.dev/fences-pods": "2"}
	c.Create(agent, ct.Node("virtual", 10, c.Time()))
	loop := c.Loop(nodelifecycle.NewFencing())
	c.Settle(nil, loop)
	c.Idle(loop)
	for name, want := range map[string]string{"agent": "2", "virtual": ""} {
		if got := ct.Get[*corev1.Node](c, name).Annotations["holt.dev/fencing-agreed"]; got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}
