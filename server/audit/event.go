package audit

import (
	"encoding/json"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// The types' group, version and kinds.
const (
	apiVersion = "audit.k8s.io/v1"
	kindEvent  = "Event"
	kindPolicy = "Policy"
)

// Level says how much of a request is recorded.
type Level string

// The levels, each of which includes those before it.
const (
	None            Level = "None"
	Metadata        Level = "Metadata"
	Request         Level = "Request"
	RequestResponse Level = "RequestResponse"
)

var order = map[Level]int{None: 0, Metadata: 1, Request: 2, RequestResponse: 3}

// Includes reports whether l records everything that other does.
func (l Level) Includes(other Level) bool { return order[l] >= order[other] }

// Stage is a point in the handling of a request.
type Stage string

// The stages. A stream has a ResponseStarted before its ResponseComplete.
const (
	RequestReceived  Stage = "RequestReceived"
	ResponseStarted  Stage = "ResponseStarted"
	ResponseComplete Stage = "ResponseComplete"
	Panic            Stage = "Panic"
)

var stages = map[Stage]bool{RequestReceived: true, ResponseStarted: true, ResponseComplete: true, Panic: true}

// The annotations that every event of an authorized request has.
const (
	AnnotationDecision = "authorization.k8s.io/decision"
	AnnotationReason   = "authorization.k8s.io/reason"
)

// AnnotationPatchPrefix begins the annotations with the patches of webhooks. A patch is recorded from the level Request on.
const AnnotationPatchPrefix = "patch.webhook.admission.k8s.io/"

// Event is one stage of one request (audit.k8s.io/v1).
type Event struct {
	metav1.TypeMeta `json:",inline"`

	Level      Level     `json:"level"`
	AuditID    types.UID `json:"auditID"`
	Stage      Stage     `json:"stage"`
	RequestURI string    `json:"requestURI"`
	Verb       string    `json:"verb"`

	User             authenticationv1.UserInfo  `json:"user"`
	ImpersonatedUser *authenticationv1.UserInfo `json:"impersonatedUser,omitempty"`
	SourceIPs        []string                   `json:"sourceIPs,omitempty"`
	UserAgent        string                     `json:"userAgent,omitempty"`

	ObjectRef      *ObjectReference `json:"objectRef,omitempty"`
	ResponseStatus *metav1.Status   `json:"responseStatus,omitempty"`
	// RequestObject is what the client sent and ResponseObject is what it received, both as JSON. They are nil at the
	// levels that do not record them.
	RequestObject  json.RawMessage `json:"requestObject,omitempty"`
	ResponseObject json.RawMessage `json:"responseObject,omitempty"`

	RequestReceivedTimestamp metav1.MicroTime  `json:"requestReceivedTimestamp"`
	StageTimestamp           metav1.MicroTime  `json:"stageTimestamp"`
	Annotations              map[string]string `json:"annotations,omitempty"`
}

// ObjectReference identifies the target of a request.
type ObjectReference struct {
	Resource        string    `json:"resource,omitempty"`
	Namespace       string    `json:"namespace,omitempty"`
	Name            string    `json:"name,omitempty"`
	UID             types.UID `json:"uid,omitempty"`
	APIGroup        string    `json:"apiGroup,omitempty"`
	APIVersion      string    `json:"apiVersion,omitempty"`
	ResourceVersion string    `json:"resourceVersion,omitempty"`
	Subresource     string    `json:"subresource,omitempty"`
}
