package imagesettings

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

const (
	agentTimeout = 12 * time.Second
	// maxNodes bounds the nodes that are asked, if some do not answer.
	maxNodes  = 2
	maxAnswer = 1 << 20
)

var limits = fairness.Limits{Seats: 16, Share: 4, Reserve: 4, Queue: 256, QueueShare: 16, Wait: 15 * time.Second}

// Agents finds the address of a node's agent.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Handler serves holtapi.PathImageSettings. Any server can answer.
type Handler struct {
	view   func() fsm.View
	authz  admission.Authorizer
	agents Agents
	gate   *fairness.Gate
}

// New returns the handler.
func New(view func() fsm.View, authz admission.Authorizer, agents Agents) *Handler {
	return &Handler{view, authz, agents, fairness.New(limits)}
}

// imageError is a node's answer that it cannot read the image. Another node would say the same.
type imageError struct{ error }

// Serve answers the request of an authenticated user. A user who may create Deployments can make nodes pull any image with the
// namespace's pull secrets anyway.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	leave, ok := admin.SeatOfGet(w, r, h.gate, user, "too many images are being looked up; try again in a moment")
	if !ok {
		return
	}
	defer leave()
	query := r.URL.Query()
	namespace := cmp.Or(query.Get("namespace"), metav1.NamespaceDefault)
	may := rights.Of(r.Context(), h.authz, user)
	if !may("create", fsm.Key{Resource: "deployments.apps", Namespace: namespace}) {
		admin.WriteStatus(w, http.StatusForbidden, fmt.Sprintf("user %q cannot create Deployments in namespace %q", user.Name, namespace))
		return
	}
	name, err := reference.ParseDockerRef(query.Get("image"))
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, "the image's name is not valid: "+err.Error())
		return
	}
	view := h.view()
	request := holtapi.ImageRequest{Image: query.Get("image"), Latest: query.Get("latest") == "true", PullSecrets: pullSecrets(view, namespace)}
	err = errors.New("no node is ready")
	for _, node := range candidates(view, name.String(), query.Get("node")) {
		var settings holtapi.ImageSettings
		settings, err = h.ask(r.Context(), node, request)
		if err == nil {
			admin.WriteJSON(w, http.StatusOK, settings)
			return
		}
		if _, isFinal := errors.AsType[imageError](err); isFinal {
			break
		}
		err = fmt.Errorf("node %s: %w", node.Name, err)
	}
	admin.WriteStatus(w, http.StatusBadGateway, err.Error())
}

// pullSecrets returns the pull secrets that a pod without any of its own gets.
func pullSecrets(view fsm.View, namespace string) (all []corev1.Secret) {
	account, exists := view.Get(fsm.Key{Resource: "serviceaccounts", Namespace: namespace, Name: "default"})
	if !exists {
		return nil
	}
	for _, ref := range account.Value.(*corev1.ServiceAccount).ImagePullSecrets {
		stored, exists := view.Get(fsm.Key{Resource: "secrets", Namespace: namespace, Name: ref.Name})
		if !exists {
			continue
		}
		secret := stored.Value.(*corev1.Secret)
		if secret.Type == corev1.SecretTypeDockerConfigJson || secret.Type == corev1.SecretTypeDockercfg {
			all = append(all, *secret)
		}
	}
	return all
}

// candidates returns the ready nodes to ask. The preferred one comes first, and then those that have the image.
func candidates(view fsm.View, image, preferredName string) []*corev1.Node {
	var preferred, holders, others []*corev1.Node
	for o := range view.List("nodes", "") {
		node := o.Value.(*corev1.Node)
		switch {
		case !podrules.NodeReady(node):
		case node.Name == preferredName:
			preferred = append(preferred, node)
		case slices.ContainsFunc(node.Status.Images, func(i corev1.ContainerImage) bool { return slices.Contains(i.Names, image) }):
			holders = append(holders, node)
		default:
			others = append(others, node)
		}
	}
	all := slices.Concat(preferred, holders, others)
	return all[:min(len(all), maxNodes)]
}

func (h *Handler) ask(ctx context.Context, node *corev1.Node, request holtapi.ImageRequest) (settings holtapi.ImageSettings, err error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	base, transport, err := h.agents.Agent(node)
	if err != nil {
		return settings, err
	}
	body, err := json.Marshal(request)
	if err != nil {
		return settings, err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, base.String()+holtapi.AgentPathImageSettings, bytes.NewReader(body))
	if err != nil {
		return settings, err
	}
	response, err := transport.RoundTrip(post)
	if err != nil {
		return settings, err
	}
	defer response.Body.Close()
	answer := json.NewDecoder(io.LimitReader(response.Body, maxAnswer))
	if response.StatusCode == http.StatusOK {
		err := answer.Decode(&settings)
		return settings, err
	}
	var status metav1.Status
	if err := answer.Decode(&status); err != nil {
		return settings, fmt.Errorf("its agent responded with %s", response.Status)
	}
	return settings, imageError{errors.New(status.Message)}
}
