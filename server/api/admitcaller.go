package api

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/server/admission"
)

// headerAnnotations carries audit annotations from the leader to the server that records the request, as JSON in base64.
const headerAnnotations = "X-Holt-Audit-Annotations"

// maxWarnings bounds the warnings of a deletecollection, which admits many objects.
const maxWarnings = 256

// caller connects admission with a request's response. The attempts of a deletecollection use it concurrently.
type caller struct {
	request   *request
	w         *responseWriter
	forwarded bool
	// deletion holds the options of a delete request.
	deletion *metav1.DeleteOptions

	mu          sync.Mutex // guards the rest, the request's warnings and w's header
	waiting     bool
	annotations admission.Annotations
}

// ReadOptions implements admission.Caller.
func (c *caller) ReadOptions(into runtime.Object) {
	q := c.request.query
	switch o := into.(type) {
	case *metav1.CreateOptions:
		o.DryRun = q["dryRun"]
		o.FieldManager = q.Get("fieldManager")
		o.FieldValidation = q.Get("fieldValidation")
	case *metav1.UpdateOptions:
		o.DryRun = q["dryRun"]
		o.FieldManager = q.Get("fieldManager")
		o.FieldValidation = q.Get("fieldValidation")
	case *metav1.DeleteOptions:
		c.deletion.DeepCopyInto(o)
		if len(o.DryRun) == 0 {
			o.DryRun = q["dryRun"]
		}
	}
}

// Waiting implements admission.Caller. It frees the request's seat while admission waits for a webhook. The seat of a
// forwarded request is on the forwarding server, so that server gets an interim response and frees the seat itself.
func (c *caller) Waiting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.w.leaveSeat()
	if c.forwarded && !c.waiting {
		c.waiting = true
		// net/http may still read the header after a reset of the stream. With a Content-Length it reads a copy.
		c.w.Header().Set("Content-Length", "0")
		c.w.WriteHeader(http.StatusProcessing)
		c.w.Header().Del("Content-Length")
	}
}

// collect takes an attempt's warnings and audit annotations.
func (c *caller) collect(a *admission.Attributes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.request
	for _, text := range a.Warnings {
		if len(r.warnings) < maxWarnings && !slices.Contains(r.warnings, text) { // an earlier attempt may have added it
			r.warnings = append(r.warnings, text)
		}
	}
	for key, value := range a.Annotations.Values {
		c.annotations.Add(key, value)
	}
}

// report passes the audit annotations on, and must be called before the response begins. If sendWarnings is set, it also
// sends the warnings, which is necessary for every response that does not go through responder.send.
func (c *caller) report(sendWarnings bool) {
	if sendWarnings {
		for _, text := range c.request.warnings {
			c.w.Header().Add("Warning", warning(text))
		}
	}
	values := c.annotations.Values
	if !c.forwarded || len(values) == 0 {
		c.w.audit.admitted(values)
		return
	}
	// Encoding a map of strings cannot fail.
	if data, err := json.Marshal(values); err == nil {
		c.w.Header().Set(headerAnnotations, base64.StdEncoding.EncodeToString(data))
	}
}

// takeAnnotations moves the audit annotations from the leader's response to the audit record. A malformed header is ignored,
// because the write has already been decided and only its annotations are lost.
func (c *caller) takeAnnotations(h http.Header) {
	data, err := base64.StdEncoding.DecodeString(h.Get(headerAnnotations))
	h.Del(headerAnnotations)
	if err != nil || len(data) == 0 {
		return
	}
	var values map[string]string
	if json.Unmarshal(data, &values) == nil {
		c.w.audit.admitted(values)
	}
}
