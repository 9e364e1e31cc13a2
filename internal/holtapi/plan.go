package holtapi

import (
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/types"
)

// PathPlan takes a PlanRequest by POST, and answers with a PlanReport.
const PathPlan = "/holt/v1/plan"

// MaxPlanRequest is the maximum size of a PlanRequest, in bytes.
const MaxPlanRequest = 16 << 20

// PlanRequest asks for a plan.
type PlanRequest struct {
	// Objects are applied in order. Namespace is for objects that name no namespace.
	Objects   []json.RawMessage `json:"objects"`
	Namespace string            `json:"namespace"`
	// EnforceNamespace rejects objects of other namespaces, as kubectl does after --namespace.
	EnforceNamespace bool `json:"enforceNamespace,omitempty"`
	// ServerSide and ForceConflicts are the flags of kubectl apply.
	ServerSide     bool `json:"serverSide,omitempty"`
	ForceConflicts bool `json:"forceConflicts,omitempty"`
	// FieldManager is that of a server-side apply; the default is kubectl. It first takes over the updates of the managers in Adopt.
	FieldManager string   `json:"fieldManager,omitempty"`
	Adopt        []string `json:"adopt,omitempty"`
	// Replace names stored objects that a server-side apply deletes first.
	Replace []types.UID `json:"replace,omitempty"`
	// Edit comes from the console's editor.
	Edit *PlanEdit `json:"edit,omitempty"`
	// Create is the YAML of new objects from the console's editor, and is ignored if Edit is set. As in kubectl create,
	// an object that already exists is rejected.
	Create string `json:"create,omitempty"`
}

// PlanEdit is one object's YAML before and after a user has edited it. As in kubectl edit, only the difference is written.
// So the edit keeps what others have changed meanwhile.
type PlanEdit struct {
	Before string `json:"before"`
	After  string `json:"after"`
}

// PlanPatch is the request that applies a PlanEdit.
type PlanPatch struct {
	Type types.PatchType `json:"type"`
	Body string          `json:"body"`
}

// PlanPost is the request that creates an object of PlanRequest.Create.
type PlanPost struct {
	Path string `json:"path"`
	Body string `json:"body"`
}

// PlanAction is what would happen to an object.
type PlanAction string

// The actions. ActionEnd, ActionPlace and ActionWait are for pods; ActionPlace gives a node to a pod that exists.
const (
	ActionCreate    PlanAction = "create"
	ActionChange    PlanAction = "change"
	ActionUnchanged PlanAction = "unchanged"
	ActionRefused   PlanAction = "refused"
	ActionEnd       PlanAction = "end"
	ActionPlace     PlanAction = "place"
	ActionWait      PlanAction = "wait"
)

// PlanReport describes what an apply would do to the cluster at Revision.
type PlanReport struct {
	Revision uint64          `json:"revision"`
	Objects  []PlannedObject `json:"objects"`
	Pods     []PlannedPod    `json:"pods"`
	// Blocked are the objects for which admission would reject a controller's write.
	Blocked []PlannedObject `json:"blocked,omitempty"`
	Notes   []string        `json:"notes,omitempty"`
	// Incomplete describes the limit at which the plan stopped.
	Incomplete string `json:"incomplete,omitempty"`
	// SecretArguments says that all nodes obey composepod.SecretArgumentsAnnotation. A server of v0.4.0 never sets it.
	SecretArguments bool `json:"secretArguments,omitempty"`
	// ComposeRules says that all servers and nodes have what composepod.RulesSupportAnnotation stands for.
	ComposeRules bool `json:"composeRules,omitempty"`
	// Verdicts says that all servers understand guard.Automatic, and can check a project's sites.
	Verdicts bool `json:"verdicts,omitempty"`
}

// PlannedObject is the result for one object.
type PlannedObject struct {
	Kind      string         `json:"kind"`
	Namespace string         `json:"namespace,omitempty"`
	Name      string         `json:"name"`
	Action    PlanAction     `json:"action"`
	Fields    []ChangedField `json:"fields,omitempty"`
	Reason    string         `json:"reason,omitempty"`
	Warnings  []string       `json:"warnings,omitempty"`
	// Conflicts has the hosts, ports and addresses that the object would not get. Each is also one of the Warnings.
	Conflicts []PlanConflict `json:"conflicts,omitempty"`
	// Patch is set for a PlanEdit that would change the object.
	Patch *PlanPatch `json:"patch,omitempty"`
	// Post is set for an object of PlanRequest.Create that would be created.
	Post *PlanPost `json:"post,omitempty"`
}

// PlanConflict is a host, a port or an address that is not available.
type PlanConflict struct {
	Message string `json:"message"`
	// Holder is the object that has it, as "Kind namespace/name". It is empty if there is none, or if the user may not see it.
	Holder string `json:"holder,omitempty"`
}

// PlannedPod is the result for one pod. A name that is yet to be generated ends with a star.
type PlannedPod struct {
	Namespace string     `json:"namespace"`
	Name      string     `json:"name"`
	Action    PlanAction `json:"action"`
	Node      string     `json:"node,omitempty"`
	Reason    string     `json:"reason,omitempty"`
}

// Succeeds reports whether the plan is complete, nothing is refused, and every new pod has a node.
func (r *PlanReport) Succeeds() bool {
	return r.Incomplete == "" && len(r.Blocked) == 0 &&
		!slices.ContainsFunc(r.Objects, func(o PlannedObject) bool { return o.Action == ActionRefused }) &&
		!slices.ContainsFunc(r.Pods, func(p PlannedPod) bool { return p.Action == ActionWait })
}
