package dynamic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/google/uuid"
	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

const (
	// maxResponse has room for a patch of a whole object in base64, and for an echo of the request.
	maxResponse = 8 << 20
	// slowCall is the time after which a request that waits for a webhook gives up its seat.
	slowCall = 100 * time.Millisecond
)

// callLimits bound the calls to one webhook, and share them between users.
var callLimits = fairness.Limits{Seats: 256, Share: 128, Reserve: 32, Queue: 4096, QueueShare: 2048, Wait: 15 * time.Second}

// send makes the calls concurrently, and returns when all have finished. A call that fails keeps its error, and call.result
// applies the webhook's failure policy to it.
func (t *attempt) send(ctx context.Context, calls ...*call) {
	if len(calls) == 0 {
		return
	}
	t.a.CalledWebhook = true
	if caller := t.a.Caller; caller != nil {
		notify := sync.OnceFunc(caller.Waiting)
		slow := time.AfterFunc(slowCall, notify)
		defer func() {
			if !slow.Stop() {
				notify() // waits for the timer's call, which must not outlive the request
			}
		}()
	}
	var wg sync.WaitGroup
	for _, c := range calls {
		wg.Go(func() { c.response, c.err = c.hook.review(ctx, t.cfg.Clients, c.version) })
	}
	wg.Wait()
}

// review sends an AdmissionReview and checks the response. v1 and v1beta1 have the same fields.
func (h *webhook) review(ctx context.Context, clients *serviceclient.Pool, v *version) (*admissionv1.AdmissionResponse, error) {
	user := auth.User{Name: v.request.UserInfo.Username, Groups: v.request.UserInfo.Groups}
	seat, err := h.gate.Enter(ctx, fairness.FlowOf(ctx, user))
	if err != nil {
		return nil, err
	}
	defer seat.Leave()
	request := v.request
	request.UID = types.UID(uuid.NewString())
	request.Object.Object = v.object
	request.OldObject.Object = v.old
	sent := admissionv1.AdmissionReview{Request: &request}
	sent.APIVersion = admissionv1.GroupName + "/" + kinds.AdmissionReviewVersion(h.spec.AdmissionReviewVersions)
	sent.Kind = "AdmissionReview"
	data, err := json.Marshal(&sent)
	if err == nil {
		data, err = h.post(ctx, clients, data)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to call webhook: %w", err)
	}
	var got admissionv1.AdmissionReview
	err = json.Unmarshal(data, &got)
	if err == nil {
		err = h.verify(&sent, &got)
	}
	if err != nil {
		return nil, fmt.Errorf("received invalid webhook response: %s", plaintext.Truncate(err.Error(), maxQuoted))
	}
	return got.Response, nil
}

func (h *webhook) verify(sent, got *admissionv1.AdmissionReview) error {
	switch r := got.Response; {
	case r == nil:
		return errors.New("webhook response was absent")
	case sent.GroupVersionKind().Version == "v1beta1": // v1beta1 requires none of the checks below
	case r.UID != sent.Request.UID:
		return fmt.Errorf("expected response.uid=%q, got %q", sent.Request.UID, r.UID)
	case got.TypeMeta != sent.TypeMeta:
		return fmt.Errorf("expected webhook response of %v, got %v", sent.GroupVersionKind(), got.GroupVersionKind())
	case !h.mutating && (len(r.Patch) > 0 || r.PatchType != nil):
		return errors.New("validating webhook may not return response.patch or response.patchType")
	case len(r.Patch) > 0 && !pointsTo(r.PatchType, admissionv1.PatchTypeJSONPatch):
		return errors.New("webhook returned response.patch but not the response.patchType JSONPatch")
	case len(r.Patch) == 0 && r.PatchType != nil:
		return errors.New("webhook returned response.patchType but not response.patch")
	}
	return nil
}

func (h *webhook) post(ctx context.Context, clients *serviceclient.Pool, body []byte) ([]byte, error) {
	config := h.spec.ClientConfig
	target := serviceclient.Target{URL: ptr.Deref(config.URL, ""), CABundle: config.CABundle}
	if s := config.Service; s != nil {
		target.Service = &serviceclient.Service{Namespace: s.Namespace, Name: s.Name, Port: ptr.Deref(s.Port, 0), Path: ptr.Deref(s.Path, "")}
	}
	client, u, err := clients.Client(target)
	if err != nil {
		return nil, err
	}
	timeout := time.Duration(*h.spec.TimeoutSeconds) * time.Second
	announced := timeout
	if deadline, ok := ctx.Deadline(); ok {
		announced = min(timeout, time.Until(deadline))
	}
	u.RawQuery = fmt.Sprintf("timeout=%.0fs", math.Ceil(announced.Seconds()))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", "application/json")
	serviceclient.Idempotent(r)
	res, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(io.LimitReader(res.Body, maxResponse+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the response from %s: %w", u, err)
	case res.StatusCode/100 != 2:
		return nil, fmt.Errorf("%s responded with status %d: %q", u, res.StatusCode, data[:min(len(data), maxQuoted)])
	case len(data) > maxResponse:
		return nil, fmt.Errorf("the response from %s has more than %d bytes", u, maxResponse)
	}
	return data, nil
}
