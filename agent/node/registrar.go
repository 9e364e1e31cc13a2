package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"runtime"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sleep"
)

var nodes = corev1.SchemeGroupVersion.WithResource("nodes")

const (
	// retryDelay is the delay after a failed write.
	retryDelay = 500 * time.Millisecond
	// A node that has no subnet after subnetWarnAfter warns, and again after each subnetReminder.
	subnetWarnAfter = 5 * time.Second
	subnetReminder  = time.Minute
	// measureInterval is how often the node's capacity is measured, because disks and huge pages may grow.
	measureInterval = 10 * time.Second
)

// Config describes the node.
type Config struct {
	Name             string
	IPs, ExternalIPs []netip.Addr
	StreamPort       int32
	DataDir          string
	Version          string
	// Annotations are added to the Node's other annotations. An empty value removes its key.
	Annotations map[string]string
	// Measure returns further annotations, whose values can change. Nil means none.
	Measure func() map[string]string
	// Allocatable returns the part of a capacity that pods may use; nil means all of it.
	Allocatable func(capacity corev1.ResourceList) corev1.ResourceList
	// Health returns the node's health. Nil means that the node is always healthy.
	Health func() Health
	// Advertise sets the extended resources of device plugins in a status; nil means none.
	Advertise func(*corev1.NodeStatus)
}

// API holds the registrar's calls to the cluster. *client.Client implements it through Via.
type API interface {
	Get(ctx context.Context, name string) (*corev1.Node, error)
	Create(ctx context.Context, node *corev1.Node) error
	Update(ctx context.Context, node *corev1.Node) error
	UpdateStatus(ctx context.Context, node *corev1.Node) error
}

// Via adapts a client to API.
func Via(c *client.Client) API { return via{c} }

type via struct{ c *client.Client }

func (v via) Get(ctx context.Context, name string) (*corev1.Node, error) {
	n := &corev1.Node{}
	return n, v.c.Get(ctx, nodes, "", name, n)
}

func (v via) Create(ctx context.Context, n *corev1.Node) error { return v.c.Create(ctx, nodes, n) }

func (v via) Update(ctx context.Context, n *corev1.Node) error { return v.c.Update(ctx, nodes, n, "") }

func (v via) UpdateStatus(ctx context.Context, n *corev1.Node) error {
	return v.c.Update(ctx, nodes, n, "status")
}

// Registrar registers one Node, and keeps its status up to date.
type Registrar struct {
	cfg Config
	api API
	log *slog.Logger

	versionWithdrawn atomic.Bool
}

// New creates a Registrar.
func New(cfg Config, api API, log *slog.Logger) *Registrar {
	if cfg.Allocatable == nil {
		cfg.Allocatable = corev1.ResourceList.DeepCopy
	}
	if cfg.Health == nil {
		cfg.Health = func() Health { return Health{} }
	}
	return &Registrar{cfg: cfg, api: api, log: log}
}

// Register creates the Node or brings its labels up to date, and returns it once it has a subnet for its pods. It waits for
// servers that do not answer, until ctx ends, but fails at once if a server rejects the Node.
func (r *Registrar) Register(ctx context.Context) (*corev1.Node, error) {
	warnAt := time.Now().Add(subnetWarnAfter)
	for first := true; ; first = false {
		n, err := r.ensure(ctx, r.annotatedAtStart)
		if err == nil && n.Spec.PodCIDR != "" {
			return n, nil
		}
		if client.IsUnknownAuthority(err) {
			return nil, join.ErrMissedRotation
		}
		if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) || apierrors.IsInvalid(err) {
			return nil, fmt.Errorf("the node cannot be registered: %w", err)
		}
		if err == nil && time.Now().After(warnAt) {
			r.log.Warn("the node is waiting to be assigned a pod subnet; if all subnets are in use, "+podranges.Advice, "details", "kubectl describe node "+r.cfg.Name)
			warnAt = time.Now().Add(subnetReminder)
		}
		// Any other error is retried, and is logged only on the first attempt.
		if err != nil && first {
			r.log.Info("the node is not registered yet; will retry", "error", err)
		}
		if !sleep.For(ctx, retryDelay) {
			return nil, ctx.Err()
		}
	}
}

// ensure creates the Node if it is missing, and otherwise updates its labels and annotations.
func (r *Registrar) ensure(ctx context.Context, annotate func(*corev1.Node) map[string]string) (*corev1.Node, error) {
	n, err := r.api.Get(ctx, r.cfg.Name)
	if apierrors.IsNotFound(err) {
		n = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: r.cfg.Name, Labels: r.labels()}}
		n.Annotations = annotate(n)
		if err := r.api.Create(ctx, n); err != nil {
			return nil, err
		}
		return n, nil
	}
	if err != nil {
		return nil, err
	}
	labels := merged(n.Labels, r.labels())
	annotations := annotate(n)
	if !maps.Equal(labels, n.Labels) || !maps.Equal(annotations, n.Annotations) {
		n.Labels = labels
		n.Annotations = annotations
		return n, r.api.Update(ctx, n)
	}
	return n, nil
}

// merged returns a copy of m with the entries of more added.
func merged(m, more map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, m)
	maps.Copy(all, more)
	return all
}

func (r *Registrar) labels() map[string]string {
	return map[string]string{
		corev1.LabelHostname:   r.cfg.Name,
		corev1.LabelOSStable:   runtime.GOOS,
		corev1.LabelArchStable: runtime.GOARCH,
	}
}

// Keep writes the node's status whenever the cached Node, which seen returns, is out of date. It runs until ctx ends.
// changed yields when the Node may have changed.
func (r *Registrar) Keep(ctx context.Context, changed <-chan struct{}, seen func() *corev1.Node, images func() []corev1.ContainerImage) {
	tick := time.NewTicker(measureInterval)
	defer tick.Stop()
	for {
		// If differs cannot measure the node, it logs that and returns false, so the status stays until the next check.
		if n := seen(); n == nil || r.differs(n, images()) {
			if err := r.report(ctx, images()); err != nil && ctx.Err() == nil {
				r.log.Warn("failed to write the node's status; will retry", "error", err)
				if sleep.For(ctx, retryDelay) {
					continue
				}
			}
			// If the leader disagrees about the status, the two must not overwrite each other in a tight loop.
			if !sleep.For(ctx, retryDelay) {
				return
			}
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (r *Registrar) differs(n *corev1.Node, images []corev1.ContainerImage) bool {
	next := n.DeepCopy()
	if err := r.fill(next, images); err != nil {
		r.log.Warn("failed to determine the node's status", "error", err)
		return false
	}
	return !equality.Semantic.DeepEqual(n.Status, next.Status) || !maps.Equal(n.Annotations, r.annotated(n))
}

// report writes the status. If the Node was deleted while the agent runs, it is registered again.
func (r *Registrar) report(ctx context.Context, images []corev1.ContainerImage) error {
	n, err := r.ensure(ctx, r.annotated)
	if err != nil {
		return err
	}
	was := n.Status.DeepCopy()
	if err := r.fill(n, images); err != nil {
		return err
	}
	if equality.Semantic.DeepEqual(*was, n.Status) {
		return nil // the cache is behind
	}
	return r.api.UpdateStatus(ctx, n)
}

// fill sets the agent's fields of the status. Conditions of other writers stay.
func (r *Registrar) fill(n *corev1.Node, images []corev1.ContainerImage) error {
	capacity, err := Capacity(r.cfg.DataDir)
	if err != nil {
		return err
	}
	s := &n.Status
	s.Capacity = withExtended(capacity, s.Capacity)
	s.Allocatable = withExtended(r.cfg.Allocatable(capacity), allocatableExtended(s))
	if r.cfg.Advertise != nil {
		r.cfg.Advertise(s)
	}
	s.Addresses = nil
	for _, ip := range r.cfg.IPs {
		s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ip.String()})
	}
	for _, ip := range r.cfg.ExternalIPs {
		s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeExternalIP, Address: ip.String()})
	}
	s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: r.cfg.Name})
	s.DaemonEndpoints.KubeletEndpoint.Port = r.cfg.StreamPort
	// systemInfo leaves a field empty if it cannot read it.
	s.NodeInfo = systemInfo(r.cfg.Version)
	if r.versionWithdrawn.Load() {
		s.NodeInfo.ContainerRuntimeVersion = ""
	}
	yes := true
	s.Features = &corev1.NodeFeatures{SupplementalGroupsPolicy: &yes}
	s.Images = images
	now := metav1.NewTime(time.Now().Truncate(time.Second))
	r.cfg.Health().setConditions(s, now)
	return nil
}

// set sets a condition. Its timestamps change only if its status, reason or message does.
func set(s *corev1.NodeStatus, t corev1.NodeConditionType, status corev1.ConditionStatus, reason, message string, now metav1.Time) {
	next := corev1.NodeCondition{Type: t, Status: status, Reason: reason, Message: message,
		LastTransitionTime: now, LastHeartbeatTime: now}
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if c.Type != t {
			continue
		}
		if c.Status != status || c.Reason != reason || c.Message != message {
			*c = next
		}
		return
	}
	s.Conditions = append(s.Conditions, next)
}

func (r *Registrar) annotated(n *corev1.Node) map[string]string {
	own := r.cfg.Annotations
	if r.cfg.Measure != nil {
		own = merged(own, r.cfg.Measure())
	}
	all := merged(n.Annotations, own)
	for key, value := range own {
		if value == "" {
			delete(all, key)
		}
	}
	return all
}
