package diagnosis

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
)

const (
	// A condition that says "not ready" is part of a normal start for conditionGrace. If its reason says that work is in
	// progress, that time is slowOperator.
	conditionGrace = time.Minute
	slowOperator   = 15 * time.Minute
	nextOperator   = "fix what the message says; if it is unclear, check the logs of the operator that manages this object"
	// maxOwnerDepth bounds the custom resources above a workload.
	maxOwnerDepth = 3
)

// Kubernetes does not define the conditions of custom resources, so these lists follow what operators commonly use.
var (
	goodConditions = []string{"Ready", "Available", "Healthy", "Synced", "Reconciled", "Succeeded"}
	badConditions  = []string{"Failed", "Failure", "Error", "Degraded", "Stalled"}
	// The following words are looked for in the lowercase reason of a condition or in a phase.
	failureWords    = []string{"fail", "error", "invalid", "degraded"}
	harmlessPhrases = []string{"failover", "failback", "failsafe", "noerror", "no error", "nofail", "no fail"}
	progressWords   = []string{"progress", "pending", "creating", "reconciling", "starting", "initializing", "provisioning", "updating", "upgrading", "issuing"}
	intendedWords   = []string{"suspend", "paused", "hibernat", "stopped", "completed", "disabled"}
)

func mentions(text string, words []string) bool {
	lower := strings.ToLower(text)
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(lower, word) })
}

// mentionsFailure reports whether a reason or a phase names a failure, which FailoverReady and NoErrors do not.
func mentionsFailure(text string) bool {
	lower := strings.ToLower(text)
	for _, phrase := range harmlessPhrases {
		lower = strings.ReplaceAll(lower, phrase, "")
	}
	return mentions(lower, failureWords)
}

// MayReportFailure tells without decoding a custom resource whether its status could report a failure.
func MayReportFailure(o *fsm.Object) bool {
	return slices.ContainsFunc([]string{`"False"`, "Fail", "fail", "Error", "error", "Degraded", "Stalled", "Invalid"},
		func(word string) bool { return bytes.Contains(o.Raw, []byte(word)) })
}

// customObject examines the status of an operator's custom resource.
func (v visit) customObject(o *kinds.CustomObject) {
	v.checked("the conditions and the phase in its status")
	v.state("reports no failure")
	status, _ := o.Content()["status"].(map[string]any)
	conditions, _ := status["conditions"].([]any)
	before := len(v.d.Findings)
	isReady := false
	for _, c := range conditions[:min(len(conditions), holtapi.MaxDiagnosisEntries)] {
		if fields, ok := c.(map[string]any); ok {
			v.customCondition(o, fields)
			isReady = isReady || text(fields, "type") == "Ready" && text(fields, "status") == string(metav1.ConditionTrue)
		}
	}
	phase := cmp.Or(text(status, "phase"), text(status, "state"), text(status, "health", "status"))
	if len(v.d.Findings) == before && !isReady && mentionsFailure(phase) {
		detail := cmp.Or(text(status, "message"), text(status, "reason"), text(status, "phaseReason"), text(status, "health", "message"))
		v.fail(holtapi.Joined("its status is "+phase, detail), nextOperator, v.kubectl("describe"))
	}
	if len(v.d.Findings) > before {
		v.state("is not ready")
	}
}

// text returns a nested string field, or "".
func text(fields map[string]any, path ...string) string {
	value, _, _ := unstructured.NestedString(fields, path...) // a field of another type counts as missing
	return value
}

func (v visit) customCondition(o *kinds.CustomObject, c map[string]any) {
	kind := text(c, "type")
	status := text(c, "status")
	reason := text(c, "reason")
	isBad := slices.Contains(badConditions, kind) && status == string(metav1.ConditionTrue)
	lacksGood := slices.Contains(goodConditions, kind) && status == string(metav1.ConditionFalse)
	if !isBad && !lacksGood {
		return
	}
	failed := isBad || mentionsFailure(reason)
	if !failed && mentions(reason, intendedWords) {
		return
	}
	f := holtapi.Finding{
		Severity: holtapi.SeverityError,
		Cause:    holtapi.Joined(fmt.Sprintf("its condition %s is %s", kind, status), reason, text(c, "message")),
		Next:     nextOperator,
		Command:  v.kubectl("describe"),
	}
	since, err := time.Parse(time.RFC3339, text(c, "lastTransitionTime"))
	if err != nil {
		since = o.GetCreationTimestamp().Time
	}
	grace := conditionGrace
	if mentions(reason, progressWords) {
		grace = slowOperator
	}
	if !failed && v.Now.Sub(since) < grace {
		f.Severity = holtapi.SeverityWarning
		f.ResolvesItself = true
		f.Next = "wait for its operator; if this persists, " + nextOperator
	}
	v.addFinding(f)
}

// owner follows a workload to the custom resources that manage it.
func (v visit) owner(obj fsm.Value) {
	at := v
	for range maxOwnerDepth {
		o := v.CustomOwner(obj)
		if o == nil || !v.mayQuietly("get", o.Key) {
			return
		}
		at = at.at(o.Resource, o.Namespace, o.Name)
		if v.related(func() { at.examine(o.Value) }) > 0 {
			return
		}
		obj = o.Value
	}
}

// CustomOwner returns the custom resource that owns an object, or nil.
func (x *Examiner) CustomOwner(obj fsm.Value) *fsm.Object {
	for _, ref := range obj.GetOwnerReferences() {
		if x.Kinds == nil {
			break
		}
		kind := x.Kinds.ByGroupKind(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind())
		if kind == nil || kind.Custom == nil {
			continue
		}
		namespace := ""
		if kind.Namespaced {
			namespace = obj.GetNamespace()
		}
		if o, exists := x.View.Get(kind.Key(namespace, ref.Name)); exists && o.Value.GetUID() == ref.UID {
			return o
		}
	}
	return nil
}
