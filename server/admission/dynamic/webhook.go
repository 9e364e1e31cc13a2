package dynamic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	admissionv1 "k8s.io/api/admission/v1"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/kinds/expression"
	"github.com/holt-project/holt/server/transport/fairness"
)

// webhook is one webhook of a configuration.
type webhook struct {
	spec          registrationv1.MutatingWebhook
	configuration string
	mutating      bool
	match         matcher
	programs      func() *programs
	gate          *fairness.Gate
}

func parseWebhooks(configuration fsm.Value) []*webhook {
	_, mutating := configuration.(*registrationv1.MutatingWebhookConfiguration)
	var hooks []*webhook
	for _, s := range kinds.AdmissionWebhooks(configuration) {
		m := registrationv1.MatchResources{MatchPolicy: s.MatchPolicy, NamespaceSelector: s.NamespaceSelector, ObjectSelector: s.ObjectSelector}
		for _, r := range s.Rules {
			m.ResourceRules = append(m.ResourceRules, rule{RuleWithOperations: r})
		}
		hooks = append(hooks, &webhook{
			spec:          s,
			configuration: configuration.GetName(),
			mutating:      mutating,
			match:         newMatcher(&m),
			gate:          fairness.New(callLimits),
			programs:      sync.OnceValue(func() *programs { return compile(expression.Scope{}, s.MatchConditions, nil) }),
		})
	}
	return hooks
}

func (h *webhook) failsOpen() bool { return pointsTo(h.spec.FailurePolicy, registrationv1.Ignore) }

// call is one call of a webhook.
type call struct {
	hook    *webhook
	index   int // in the keys of audit annotations
	version *version
	// send sets either response or err.
	response *admissionv1.AdmissionResponse
	err      error
}

// newCall returns nil if the webhook does not apply.
func (t *attempt) newCall(ctx context.Context, index int) (*call, error) {
	h := t.webhooks[index]
	k := h.match.selects(t)
	if k == nil || !t.shouldInvoke(h) {
		return nil, nil
	}
	v, err := t.inVersion(ctx, k)
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}
	if len(h.spec.MatchConditions) > 0 {
		// With failurePolicy Ignore, an error leaves holds false, so the webhook is skipped unless the request was canceled.
		holds, err := h.programs().conditionsHold(ctx, t.inputs(v, nil))
		if err != nil && !h.failsOpen() {
			return nil, t.a.Forbid(fmt.Errorf("a match condition of webhook %q failed: %w", h.spec.Name, err))
		}
		if !holds {
			return nil, ctx.Err()
		}
	}
	return &call{hook: h, index: index, version: v}, nil
}

func (t *attempt) mutateByWebhooks(ctx context.Context) error {
	for i, h := range t.webhooks {
		c, err := t.newCall(ctx, i)
		if err != nil {
			return err
		}
		if c == nil {
			continue
		}
		before := t.changes
		// send stores a failed call's error in c.err. If the failure policy ignores it, result returns nil, but there is no
		// patch to apply. The audit annotation is recorded even if the write is rejected.
		t.send(ctx, c)
		err = c.result(ctx, t)
		if err == nil && c.err == nil {
			err = c.patch(ctx, t)
		}
		c.annotate(t, "mutation.webhook.admission.k8s.io/", map[string]any{"mutated": t.changes != before})
		if err != nil {
			return err
		}
		if pointsTo(h.spec.ReinvocationPolicy, registrationv1.IfNeededReinvocationPolicy) {
			t.reinvoke[h] = t.changes
		}
	}
	return nil
}

func (t *attempt) validateByWebhooks(ctx context.Context) error {
	var calls []*call
	for i := range t.webhooks {
		c, err := t.newCall(ctx, i)
		if err != nil {
			return err
		}
		if c != nil {
			calls = append(calls, c)
		}
	}
	// send stores each error in its call, and result applies the failure policy to it.
	t.send(ctx, calls...)

	// Process every response, even after a denial, so that the warnings and audit annotations are complete.
	var firstErr error
	for _, c := range calls {
		err := c.result(ctx, t)
		if firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
}

// result records the response's warnings and annotations, and returns an error if the webhook rejects the write.
func (c *call) result(ctx context.Context, t *attempt) error {
	if c.err != nil {
		return c.failure(ctx, t, c.err)
	}
	for _, text := range c.response.Warnings {
		warn(t.a, text)
	}
	for key, value := range c.response.AuditAnnotations {
		t.a.Annotations.Add(c.hook.spec.Name+"/"+key, value)
	}
	if c.response.Allowed {
		return nil
	}
	status := *cmp.Or(c.response.Result, &metav1.Status{})
	if status.Code < http.StatusBadRequest || status.Code > 599 {
		status.Code = http.StatusBadRequest
	}
	explanation := " without explanation"
	if text := cmp.Or(status.Message, string(status.Reason)); text != "" {
		explanation = ": " + plaintext.Truncate(text, maxDenial)
	}
	status.Status = metav1.StatusFailure
	status.Message = fmt.Sprintf("admission webhook %q %s%s", c.hook.spec.Name, problem.TextWebhookDenied, explanation)
	return &apierrors.StatusError{ErrStatus: status}
}

// failure applies the failure policy. A client cannot skip a webhook by flooding it, or by a short timeout.
func (c *call) failure(ctx context.Context, t *attempt, err error) error {
	name := c.hook.spec.Name
	switch {
	case errors.Is(err, fairness.ErrBusy):
		return apierrors.NewTooManyRequests(fmt.Sprintf("too many requests are waiting for admission webhook %q: try again later", name), 1)
	case !c.hook.failsOpen() || ctx.Err() != nil:
		return apierrors.NewInternalError(fmt.Errorf("%s %q: %w", problem.TextWebhookFailed, name, err))
	}
	t.cfg.Log.Warn("ignoring a failed webhook because its failure policy is Ignore", "webhook", name, "error", err)
	prefix := "failed-open.validating.webhook.admission.k8s.io/"
	if c.hook.mutating {
		prefix = "failed-open.mutation.webhook.admission.k8s.io/"
	}
	t.a.Annotations.Add(c.annotationKey(t, prefix), name)
	return nil
}

// patch applies the response's patch. As in Kubernetes, a patch that cannot be applied rejects the write under either
// failure policy. A patch that cannot be decoded counts as a failed call, so the failure policy does apply to it.
func (c *call) patch(ctx context.Context, t *attempt) error {
	if len(c.response.Patch) == 0 {
		return nil
	}
	name := c.hook.spec.Name
	patch, err := decodePatch(c.response.Patch)
	switch {
	case err != nil:
		return c.failure(ctx, t, fmt.Errorf("received undecodable patch in webhook response: %w", err))
	case len(patch) == 0:
		return nil
	case c.version.object == nil:
		return apierrors.NewInternalError(fmt.Errorf("admission webhook %q attempted to modify the object, which is not supported for this operation", name))
	}
	data, err := applyPatch(c.version.object, patch)
	if err == nil {
		err = t.replace(ctx, c.version, data, false)
	}
	if err != nil {
		return apierrors.NewInternalError(fmt.Errorf("the patch from admission webhook %q cannot be applied to the object: %w", name, err))
	}
	c.annotate(t, audit.AnnotationPatchPrefix, map[string]any{"patch": json.RawMessage(c.response.Patch), "patchType": admissionv1.PatchTypeJSONPatch})
	return nil
}

func (c *call) annotationKey(t *attempt, prefix string) string {
	return fmt.Sprintf("%sround_%d_index_%d", prefix, t.round, c.index)
}

func (c *call) annotate(t *attempt, prefix string, value map[string]any) {
	value["configuration"] = c.hook.configuration
	value["webhook"] = c.hook.spec.Name
	annotateJSON(t.a, c.annotationKey(t, prefix), value)
}
