package api

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/objects/protected"
)

// Auditor keeps the audit log. Its methods are called by any goroutine.
type Auditor interface {
	// Decide says how a request is recorded.
	Decide(a auth.Attributes) audit.Decision
	// Write records an event, which it may change. It may wait for room.
	Write(e *audit.Event)
}

const (
	// maxAgent bounds the user agents in the audit log, in bytes, as in Kubernetes.
	maxAgent = 1024
	// maxRecorded bounds the answers in the audit log, in bytes; larger ones are left out.
	maxRecorded = 4 << 20
	// annotationTruncated marks an event that lacks an object, as in Kubernetes.
	annotationTruncated = "audit.k8s.io/truncated"
)

// auditRecord collects the audit event of one request. It belongs to the request's goroutine. A nil auditRecord records
// nothing.
type auditRecord struct {
	log      Auditor
	now      func() time.Time
	decision audit.Decision
	event    audit.Event
	failed   bool // no user was found: the event is of a response that began, as in Kubernetes
	stream   bool
	keys     bool // the bodies may hold the cluster's keys
	over     bool // the last event is written
	// request is set once the URL's resource is located. It stays nil for other paths.
	request *request
	answer  bytes.Buffer
	cut     bool // answer is not all of it
}

// audited starts the request's audit record if the policy wants one. A forwarded request is recorded by the forwarding
// server.
func (s *Server) audited(x *responseWriter, r *http.Request, a auth.Attributes, forwarded bool) {
	if s.cfg.Audit == nil || forwarded {
		return
	}
	d := s.cfg.Audit.Decide(a)
	if !d.Level.Includes(audit.Metadata) {
		return
	}
	keys := mayCarryKeys(a)
	if keys {
		d.Level = audit.Metadata
	}
	x.audit = &auditRecord{log: s.cfg.Audit, now: s.cfg.Now, decision: d, stream: a.Verb == "watch", keys: keys, event: audit.Event{
		Level: d.Level, AuditID: types.UID(x.id), RequestURI: r.RequestURI, Verb: a.Verb, User: userInfo(a.User),
		UserAgent: shortened(r.UserAgent()), ObjectRef: reference(a), RequestReceivedTimestamp: metav1.NewMicroTime(s.cfg.Now()),
	}}
	for _, ip := range utilnet.SourceIPs(r) {
		x.audit.event.SourceIPs = append(x.audit.event.SourceIPs, ip.String())
	}
	x.audit.record(audit.RequestReceived)
}

// mayCarryKeys reports whether the body of a request or its response can hold a hidden object. A request without a name can.
func mayCarryKeys(a auth.Attributes) bool {
	return a.ResourceRequest && a.Group == "" && protected.MayHide(a.Resource, a.Namespace) &&
		(a.Name == "" || protected.Hidden(fsm.Key{Resource: a.Resource, Namespace: protected.Namespace, Name: a.Name}))
}

func userInfo(u auth.User) authenticationv1.UserInfo {
	info := authenticationv1.UserInfo{Username: u.Name, UID: u.UID, Groups: u.Groups}
	for k, v := range u.Extra {
		if info.Extra == nil {
			info.Extra = map[string]authenticationv1.ExtraValue{}
		}
		info.Extra[k] = v
	}
	return info
}

func shortened(agent string) string {
	if len(agent) <= maxAgent {
		return agent
	}
	return agent[:maxAgent] + "...TRUNCATED"
}

func reference(a auth.Attributes) *audit.ObjectReference {
	if !a.ResourceRequest {
		return nil
	}
	return &audit.ObjectReference{Resource: a.Resource, Namespace: a.Namespace, Name: a.Name, APIGroup: a.Group,
		APIVersion: a.Version, Subresource: a.Subresource}
}

// record writes the event of a stage, if there is one.
func (t *auditRecord) record(s audit.Stage) {
	if !t.decision.Records(s) {
		return
	}
	e := t.event
	e.Stage, e.StageTimestamp = s, metav1.NewMicroTime(t.now())
	t.log.Write(&e)
}

// unknown notes that authentication failed.
func (t *auditRecord) unknown() {
	if t != nil {
		t.failed = true
	}
}

// impersonated notes on whose behalf the request is made.
func (t *auditRecord) impersonated(u auth.User) {
	if t != nil {
		info := userInfo(u)
		t.event.ImpersonatedUser = &info
	}
}

// authorized notes the authorizer's decision.
func (t *auditRecord) authorized(allowed bool, reason string) {
	if t == nil {
		return
	}
	decision := "forbid"
	if allowed {
		decision = "allow"
	}
	t.event.Annotations = map[string]string{audit.AnnotationDecision: decision, audit.AnnotationReason: reason}
}

// admitted adds the annotations of admission. They never replace an annotation that the event has.
func (t *auditRecord) admitted(annotations map[string]string) {
	if t == nil {
		return
	}
	for key, value := range annotations {
		_, has := t.event.Annotations[key]
		if !has && (t.decision.Level.Includes(audit.Request) || !strings.HasPrefix(key, audit.AnnotationPatchPrefix)) {
			t.annotate(key, value)
		}
	}
}

func (t *auditRecord) annotate(key, value string) {
	if t.event.Annotations == nil {
		t.event.Annotations = map[string]string{}
	}
	t.event.Annotations[key] = value
}

// located notes the request. Its body and kind are needed to record the objects.
func (t *auditRecord) located(r *request) {
	if t == nil {
		return
	}
	t.request = r
	t.stream = t.stream || streams(r)
}

// started is called when the answer begins.
func (t *auditRecord) started(x *responseWriter) {
	if t == nil || !t.stream && !t.failed {
		return
	}
	t.event.ResponseStatus = &metav1.Status{Code: int32(x.code)}
	t.record(audit.ResponseStarted)
}

// answered keeps a piece of the answer if the event has it: its object, or why the request failed.
func (t *auditRecord) answered(code int, p []byte) {
	if t == nil || t.stream || t.cut || !t.decision.Level.Includes(audit.RequestResponse) && code < http.StatusBadRequest {
		return
	}
	if t.answer.Len()+len(p) > maxRecorded {
		t.cut = true
		t.answer.Reset()
		return
	}
	t.answer.Write(p)
}

// complete records the end of the request.
func (t *auditRecord) complete(x *responseWriter) {
	if t == nil || t.failed || t.over {
		return
	}
	t.conclude(x)
	t.record(audit.ResponseComplete)
}

// panicked records a request that has brought its handler down.
func (t *auditRecord) panicked() {
	if t == nil {
		return
	}
	t.event.ResponseStatus = &metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError,
		Reason: metav1.StatusReasonInternalError, Message: "APIServer panic'd"}
	t.record(audit.Panic)
	t.over = true
}

// conclude adds the request object, the response object and the status to the event.
func (t *auditRecord) conclude(x *responseWriter) {
	d := t.decision
	e := &t.event
	var sent json.RawMessage
	if t.request != nil && (d.Level.Includes(audit.Request) || t.request.info.Verb == "create") {
		sent = sentJSON(t.request)
		completeReference(e.ObjectRef, sent)
	}
	if d.Level.Includes(audit.Request) {
		e.RequestObject = t.shown(sent)
	}
	e.ResponseStatus = &metav1.Status{Code: int32(x.status())}
	if t.cut {
		t.annotate(annotationTruncated, "true")
		return
	}
	if t.request == nil && x.status() < http.StatusBadRequest { // successful answers of non-resource paths are not kept
		return
	}
	answer := answerJSON(t.request, x.Header(), t.answer.Bytes())
	var failure metav1.Status
	if x.status() >= http.StatusBadRequest && json.Unmarshal(answer, &failure) == nil {
		failure.TypeMeta = metav1.TypeMeta{}
		failure.Code = int32(x.status())
		if t.keys && failure.Code != http.StatusForbidden { // an error can quote the body of the request
			failure.Message = ""
			failure.Details = nil
		}
		e.ResponseStatus = &failure
	}
	if d.Level.Includes(audit.RequestResponse) {
		e.ResponseObject = t.shown(answer)
	}
}

// shown is an object as the policy wants it.
func (t *auditRecord) shown(object json.RawMessage) json.RawMessage {
	if !t.decision.OmitManagedFields {
		return object
	}
	return withoutManagedFields(object)
}

// completeReference fills the empty fields of ref from the metadata of the object in the body.
func completeReference(ref *audit.ObjectReference, object json.RawMessage) {
	var partial metav1.PartialObjectMetadata
	if ref == nil || len(object) == 0 || json.Unmarshal(object, &partial) != nil {
		return
	}
	for _, f := range []struct {
		to   *string
		from string
	}{{&ref.Name, partial.Name}, {&ref.Namespace, partial.Namespace}, {(*string)(&ref.UID), string(partial.UID)},
		{&ref.ResourceVersion, partial.ResourceVersion}} {
		if *f.to == "" {
			*f.to = f.from
		}
	}
}
