package diagnosis

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/netpolicy"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/diagnosis/protection"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

// Config holds the settings that all examinations of a server share.
type Config struct {
	// NoSites is set if the server runs with --sites=false.
	NoSites    bool
	HostClaims []ingress.HostClaims
	// PodRanges are the pod ranges that the cluster was created with. Without them, pod subnets are not examined.
	PodRanges dualstack.Prefixes
	// DNS is the address of cluster DNS.
	DNS netip.Addr
	// Listens, unless nil, connects to a pod's TCP port from the pod's node. An error means that the answer is unknown.
	Listens func(ctx context.Context, pod *corev1.Pod, port uint16) (bool, error)
	// Mounted, unless nil, asks nodes for the file systems of their mounted claims. It leaves out the nodes that do not answer.
	Mounted func(ctx context.Context, nodes []*corev1.Node) map[string]map[nodestats.ClaimRef]nodestats.FS
	// Observed, unless nil, has the symptoms that objects do not show.
	Observed *observed.Record
	// Logs, unless nil, lets a diagnosis quote logs. A survey does not.
	Logs Logs
	// Kinds, unless nil, finds the custom resources that own workloads.
	Kinds *kinds.Registry
	// ReserveIsLow, unless nil, reports whether a server's disk is so full that the cluster may refuse to create pods.
	ReserveIsLow func() bool
	// TryPod, unless nil, returns a new pod as admission would complete it, or the error with which admission would reject it. Both
	// are nil if the outcome is unknown.
	TryPod func(ctx context.Context, v fsm.View, pod *corev1.Pod) (*corev1.Pod, error)
}

// Examiner examines the objects of one view.
type Examiner struct {
	Config
	View fsm.View
	Now  time.Time
	// May reports whether the caller may get or list objects. nil allows all.
	May func(verb string, key fsm.Key) bool
	// Survey is for a caller that examines all objects, such as holt status. It skips expensive steps, objects that the
	// caller examines separately anyway, and most findings about things that may be intentional.
	Survey bool
	// OneNamespace is set for a survey that does not examine certificates and backups separately.
	OneNamespace bool
	// Live is for a caller that examines an object at each of its changes. It skips the Events of pods that have only just
	// been created or deleted, because reading Events is the most expensive part.
	Live bool
	// HasNoLeader is set if this server cannot reach a leader.
	HasNoLeader bool

	// These caches are filled on first use.
	events       map[string]map[types.UID][]*corev1.Event       // by namespace
	judges       map[string]*netpolicy.Judge                    // by namespace
	mounted      map[string]map[nodestats.ClaimRef]nodestats.FS // by node
	disks        *volumedata.Disks
	backups      *protection.Cluster
	unused       *[]volumeutil.UnusedData
	ranking      volumedata.Ranking // set along with unused
	sites        *ingress.Examiner
	siteNodes    []*corev1.Node
	placer       *scheduler.Placer
	probes       int
	failures     map[string][]observed.Failures // by namespace
	explanations int                            // the calls of the scheduler
	backends     map[fsm.Key]bool               // the Services that sites lead to
}

// visit is one step of an examination. chain is the path from the examined object to the current one, which key identifies.
// Visits are passed by value, and all visits of an examination add their findings to d.
type visit struct {
	*Examiner
	ctx   context.Context
	d     *holtapi.Diagnosis
	chain []string
	key   fsm.Key
	seen  map[fsm.Key]bool // see first
	root  fsm.Key
	// failing collects the routes and Services whose traffic fails, because their edits may be the cause.
	failing *[]fsm.Key
	// closely is set if there is a symptom to explain, so that a survey takes the expensive steps too.
	closely bool
	// isAsleep is set while the needs of a sleeping app's next pod are examined.
	isAsleep bool
	// isOfPreviousVersion is set while the visit checks a pod template that the spec no longer has.
	isOfPreviousVersion bool
}

// Examine diagnoses an object. Of a kind that it does not know, it checks only the Events. ctx bounds the connections to pods
// and nodes.
func (x *Examiner) Examine(ctx context.Context, o *fsm.Object) holtapi.Diagnosis {
	root := x.examineObject(ctx, o)
	if apps.ID(o.Key) != "" {
		root.weigh(o)
	}
	if apps.Is(o) && o.Value.GetDeletionTimestamp() == nil {
		root.symptoms(o)
	} else if pod, isPod := o.Value.(*corev1.Pod); isPod && !root.hasProblem() {
		root.oversights([]*corev1.Pod{pod})
	}
	root.conclude(o)
	if !x.Survey {
		root.quoteOutputs()
		root.quoteLogs()
	}
	return *root.d
}

// examineObject begins a new diagnosis, and finds the causes that the objects show.
func (x *Examiner) examineObject(ctx context.Context, o *fsm.Object) visit {
	root := x.newVisit(ctx, o)
	root.examine(o.Value)
	return root
}

// newVisit returns the first visit of a new diagnosis.
func (x *Examiner) newVisit(ctx context.Context, o *fsm.Object) visit {
	d := holtapi.Diagnosis{Object: label(o.Resource, o.Name), Namespace: o.Namespace}
	return visit{Examiner: x, ctx: ctx, d: &d, key: o.Key, root: o.Key, failing: new([]fsm.Key), seen: map[fsm.Key]bool{}}
}

func (x *Examiner) surveysCluster() bool { return x.Survey && !x.OneNamespace }

// mayExplain reports whether the scheduler may be asked about one more pod, which takes time in proportion to the cluster.
func (x *Examiner) mayExplain() bool {
	const maxExplanations = 50
	x.explanations++
	return x.explanations <= maxExplanations
}

// IsBackend reports whether the examination of a site has already covered the Service.
func (x *Examiner) IsBackend(service fsm.Key) bool { return x.backends[service] }

func (v visit) examine(obj fsm.Value) {
	if obj.GetDeletionTimestamp() != nil {
		v.deletion(obj)
		return
	}
	before := len(v.d.Findings)
	v.examineKind(obj)
	if len(v.d.Findings) == before {
		v.repeatedWarnings(obj)
	}
}

func (v visit) examineKind(obj fsm.Value) {
	switch obj := obj.(type) {
	case *corev1.Pod:
		v.pod(obj)
	case *appsv1.Deployment:
		v.deployment(obj)
	case *appsv1.StatefulSet:
		v.statefulSet(obj)
	case *appsv1.DaemonSet:
		v.daemonSet(obj)
	case *appsv1.ReplicaSet:
		v.replicaSet(obj)
	case *corev1.ReplicationController:
		v.replicationController(obj)
	case *batchv1.Job:
		v.job(obj)
	case *batchv1.CronJob:
		v.cronJob(obj)
	case *corev1.Service:
		v.service(obj)
	case *autoscalingv2.HorizontalPodAutoscaler:
		v.autoscaler(obj)
	case *corev1.PersistentVolumeClaim:
		v.claim(obj)
		v.rateErrors(holtapi.LevelDown)
	case *corev1.PersistentVolume:
		v.persistentVolume(obj)
		v.rateErrors(holtapi.LevelDown)
	case *networkingv1.Ingress:
		v.ingress(obj)
		v.unroutedRequests()
	case *kinds.CustomObject:
		if IsKnownKind(v.key.Resource) {
			v.gatewayObject(obj)
			v.unroutedRequests()
		} else {
			v.customObject(obj)
		}
	case *corev1.Node:
		v.node(obj)
	}
}

// deletion reports what is blocking the deletion of an object.
func (v visit) deletion(obj fsm.Value) {
	v.state("is being deleted")
	before := len(v.d.Findings)
	switch obj := obj.(type) {
	case *corev1.Pod:
		if !v.lostNode(obj) {
			v.teardown(obj)
		}
	case *corev1.PersistentVolumeClaim:
		v.usersOf(obj)
	}
	switch finalizers := obj.GetFinalizers(); {
	case len(v.d.Findings) > before:
	case len(finalizers) > 0:
		v.warn("deletion is blocked by the finalizers "+strings.Join(finalizers, ", "),
			"start the controller that removes them; remove them yourself only if that controller is gone", v.kubectl("edit"))
	default:
		v.wait("is being deleted", "wait for its grace period to end", v.kubectl("describe"))
	}
}

// at continues the chain with another object.
func (v visit) at(resource, namespace, name string) visit {
	link := label(resource, name)
	if namespace != "" && namespace != v.d.Namespace {
		link += " in " + plaintext.ShortLine(namespace, holtapi.MaxDiagnosisText)
	}
	v.chain = append(slices.Clip(v.chain), link)
	v.key = fsm.Key{Resource: resource, Namespace: namespace, Name: name}
	return v
}

// first reports whether this is the examination's first visit to the object. Many ports and paths may lead to the same pods.
func (v visit) first() bool {
	before := v.seen[v.key]
	v.seen[v.key] = true
	return !before
}

func (v visit) add(s holtapi.Severity, cause, next, command string) {
	v.addFinding(holtapi.Finding{Severity: s, Cause: cause, Next: next, Command: command})
}

func (v visit) fail(cause, next, command string) { v.add(holtapi.SeverityError, cause, next, command) }
func (v visit) warn(cause, next, command string) {
	v.add(holtapi.SeverityWarning, cause, next, command)
}

// advise adds a warning about a situation that the user may well intend.
func (v visit) advise(cause, next, command string) {
	v.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Cause: cause, Next: next, Command: command, Advisory: true})
}

// wait adds a warning that resolves by itself. Its next step must begin with "wait".
func (v visit) wait(cause, next, command string) {
	v.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Cause: cause, Next: next, Command: command, ResolvesItself: true})
}

// addFinding adds a finding about the visit's object.
func (v visit) addFinding(f holtapi.Finding) {
	f.Chain = v.chain
	v.d.Add(f)
}

func errorIf(stuck bool) holtapi.Severity {
	if stuck {
		return holtapi.SeverityError
	}
	return holtapi.SeverityWarning
}

// state describes the examined object. It has no effect further down the chain.
func (v visit) state(format string, args ...any) {
	if len(v.chain) == 0 {
		v.d.State = plaintext.ShortLine(fmt.Sprintf(format, args...), holtapi.MaxDiagnosisText)
	}
}

func (v visit) note(format string, args ...any) {
	if !v.Survey {
		addOnce(&v.d.Notes, holtapi.Joined(append(slices.Clone(v.chain), fmt.Sprintf(format, args...))...))
	}
}

func (v visit) checked(what ...string) {
	for _, one := range what {
		if !v.Survey {
			addOnce(&v.d.Checked, one)
		}
	}
}

func (v visit) unchecked(format string, args ...any) {
	if !v.Survey {
		addOnce(&v.d.Unchecked, fmt.Sprintf(format, args...))
	}
}

// kubectl returns a command about the visit's object, which must exist.
func (v visit) kubectl(verb string) string {
	return holtapi.InNamespace("kubectl "+verb+" "+label(v.key.Resource, v.key.Name), v.key.Namespace)
}

// change is like kubectl, for a command that modifies the object immediately. It returns "" in a survey, which shows commands
// without the advice on when to run them.
func (v visit) change(verb string) string {
	if v.Survey {
		return ""
	}
	return v.kubectl(verb)
}
