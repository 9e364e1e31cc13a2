package api

import (
	"bytes"
	"cmp"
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

// Auditor keeps the audit log. It must be safe for concurrent use.
type Auditor interface {
	// Decide says how a request is recorded.
	Decide(a auth.Attributes) audit.Decision
	// Write records an event, and may modify it. It may block while its queue is full.
	Write(e *audit.Event)
}

const (
	// maxUserAgent bounds the user agents in the audit log, in bytes, as in Kubernetes.
	maxUserAgent = 1024
	// maxRecorded bounds the responses in the audit log, in bytes; larger ones are left out.
	maxRecorded = 4 << 20
	// annotationTruncated marks an event that lacks an object, as in Kubernetes.
	annotationTruncated = "audit.k8s.io/truncated"
)

// auditRecord collects the audit event of one request. It belongs to the request's goroutine. A nil auditRecord records
// nothing.
type auditRecord struct {
	log             Auditor
	now             func() time.Time
	decision        audit.Decision
	event           audit.Event
	unauthenticated bool // authentication failed, so the last stage recorded is ResponseStarted, as in Kubernetes
	stream          bool
	mayHoldKeys     bool // the bodies may hold the cluster's keys
	finished        bool // the last event has been written
	// request is set once the URL's resource is located. It stays nil for other paths.
	request   *request
	response  bytes.Buffer
	truncated bool // the response was too large to keep
}

// startAudit starts the request's audit record if the policy wants one. A forwarded request is recorded by the forwarding
// server.
func (s *Server) startAudit(x *responseWriter, r *http.Request, a auth.Attributes, forwarded bool) {
	if s.cfg.Audit == nil || forwarded {
		return
	}
	d := s.cfg.Audit.Decide(a)
	if !d.Level.Includes(audit.Metadata) {
		return
	}
	mayHoldKeys := mayCarryKeys(a)
	if mayHoldKeys {
		d.Level = audit.Metadata
	}
	x.audit = &auditRecord{
		log:         s.cfg.Audit,
		now:         s.cfg.Now,
		decision:    d,
		stream:      a.Verb == "watch",
		mayHoldKeys: mayHoldKeys,
		event: audit.Event{
			Level:                    d.Level,
			AuditID:                  types.UID(x.id),
			RequestURI:               r.RequestURI,
			Verb:                     a.Verb,
			User:                     userInfo(a.User),
			UserAgent:                truncateUserAgent(r.UserAgent()),
			ObjectRef:                objectReference(a),
			RequestReceivedTimestamp: metav1.NewMicroTime(s.cfg.Now()),
		},
	}
	for _, ip := range utilnet.SourceIPs(r) {
		x.audit.event.SourceIPs = append(x.audit.event.SourceIPs, ip.String())
	}
	x.audit.record(audit.RequestReceived)
}

// mayCarryKeys reports whether the body of a request or its response can hold a hidden object. A request without a name can.
func mayCarryKeys(a auth.Attributes) bool {
	if !a.ResourceRequest || a.Group != "" || !protected.MayHide(a.Resource, a.Namespace) {
		return false
	}
	return a.Name == "" || protected.Hidden(fsm.Key{Resource: a.Resource, Namespace: protected.Namespace, Name: a.Name})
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

func truncateUserAgent(agent string) string {
	if len(agent) <= maxUserAgent {
		return agent
	}
	return agent[:maxUserAgent] + "...TRUNCATED"
}

func objectReference(a auth.Attributes) *audit.ObjectReference {
	if !a.ResourceRequest {
		return nil
	}
	return &audit.ObjectReference{Resource: a.Resource, Namespace: a.Namespace, Name: a.Name, APIGroup: a.Group,
		APIVersion: a.Version, Subresource: a.Subresource}
}

// record writes the event of a stage, unless the policy omits that stage.
func (rec *auditRecord) record(s audit.Stage) {
	if !rec.decision.Records(s) {
		return
	}
	e := rec.event
	e.Stage = s
	e.StageTimestamp = metav1.NewMicroTime(rec.now())
	rec.log.Write(&e)
}

// authenticationFailed notes that authentication failed.
func (rec *auditRecord) authenticationFailed() {
	if rec != nil {
		rec.unauthenticated = true
	}
}

// impersonated notes on whose behalf the request is made.
func (rec *auditRecord) impersonated(u auth.User) {
	if rec != nil {
		info := userInfo(u)
		rec.event.ImpersonatedUser = &info
	}
}

// authorized notes the authorizer's decision.
func (rec *auditRecord) authorized(allowed bool, reason string) {
	if rec == nil {
		return
	}
	decision := "forbid"
	if allowed {
		decision = "allow"
	}
	rec.event.Annotations = map[string]string{audit.AnnotationDecision: decision, audit.AnnotationReason: reason}
}

// admitted adds the annotations of admission. They never replace an annotation that the event has.
func (rec *auditRecord) admitted(annotations map[string]string) {
	if rec == nil {
		return
	}
	for key, value := range annotations {
		_, has := rec.event.Annotations[key]
		allowedAtLevel := rec.decision.Level.Includes(audit.Request) || !strings.HasPrefix(key, audit.AnnotationPatchPrefix)
		if !has && allowedAtLevel {
			rec.annotate(key, value)
		}
	}
}

func (rec *auditRecord) annotate(key, value string) {
	if rec.event.Annotations == nil {
		rec.event.Annotations = map[string]string{}
	}
	rec.event.Annotations[key] = value
}

// located notes the request. Its body and kind are needed to record the objects.
func (rec *auditRecord) located(r *request) {
	if rec == nil {
		return
	}
	rec.request = r
	rec.stream = rec.stream || streams(r)
}

// started is called when the response begins.
func (rec *auditRecord) started(x *responseWriter) {
	if rec == nil || (!rec.stream && !rec.unauthenticated) {
		return
	}
	rec.event.ResponseStatus = &metav1.Status{Code: int32(x.code)}
	rec.record(audit.ResponseStarted)
}

// answered keeps a piece of the response body if the event needs it, either for the response object or for the reason why
// the request failed.
func (rec *auditRecord) answered(code int, p []byte) {
	if rec == nil || rec.stream || rec.truncated {
		return
	}
	if !rec.decision.Level.Includes(audit.RequestResponse) && code < http.StatusBadRequest {
		return
	}
	if rec.response.Len()+len(p) > maxRecorded {
		rec.truncated = true
		rec.response.Reset()
		return
	}
	rec.response.Write(p)
}

// complete records the end of the request.
func (rec *auditRecord) complete(x *responseWriter) {
	if rec == nil || rec.unauthenticated || rec.finished {
		return
	}
	rec.conclude(x)
	rec.record(audit.ResponseComplete)
}

// panicked records a request whose handler panicked.
func (rec *auditRecord) panicked() {
	if rec == nil {
		return
	}
	rec.event.ResponseStatus = &metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError,
		Reason: metav1.StatusReasonInternalError, Message: "APIServer panic'd"}
	rec.record(audit.Panic)
	rec.finished = true
}

// conclude adds the request object, the response object and the status to the event.
func (rec *auditRecord) conclude(x *responseWriter) {
	d := rec.decision
	e := &rec.event
	var sent json.RawMessage
	if rec.request != nil && (d.Level.Includes(audit.Request) || rec.request.info.Verb == "create") {
		sent = sentJSON(rec.request)
		completeReference(e.ObjectRef, sent)
	}
	if d.Level.Includes(audit.Request) {
		e.RequestObject = rec.shown(sent)
	}
	e.ResponseStatus = &metav1.Status{Code: int32(x.status())}
	if rec.truncated {
		rec.annotate(annotationTruncated, "true")
		return
	}
	if rec.request == nil && x.status() < http.StatusBadRequest { // successful responses of non-resource paths are not kept
		return
	}
	response := responseJSON(rec.request, x.Header(), rec.response.Bytes())
	var failure metav1.Status
	if x.status() >= http.StatusBadRequest && json.Unmarshal(response, &failure) == nil {
		failure.TypeMeta = metav1.TypeMeta{}
		failure.Code = int32(x.status())
		if rec.mayHoldKeys && failure.Code != http.StatusForbidden { // an error can quote the body of the request
			failure.Message = ""
			failure.Details = nil
		}
		e.ResponseStatus = &failure
	}
	if d.Level.Includes(audit.RequestResponse) {
		e.ResponseObject = rec.shown(response)
	}
}

// shown returns the object for the audit log, without managedFields if the policy omits them.
func (rec *auditRecord) shown(object json.RawMessage) json.RawMessage {
	if !rec.decision.OmitManagedFields {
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
	ref.Name = cmp.Or(ref.Name, partial.Name)
	ref.Namespace = cmp.Or(ref.Namespace, partial.Namespace)
	ref.UID = cmp.Or(ref.UID, partial.UID)
	ref.ResourceVersion = cmp.Or(ref.ResourceVersion, partial.ResourceVersion)
}
