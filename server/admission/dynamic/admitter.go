package dynamic

import (
	"context"
	"log/slog"
	"slices"

	registrationv1 "k8s.io/api/admissionregistration/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// Config holds the dependencies of an Admitter. All are required.
type Config struct {
	Kinds   *kinds.Registry
	View    func() fsm.View
	Clients *serviceclient.Pool
	Authz   admission.Authorizer
	Fields  *managedfields.Tracker
	Log     *slog.Logger
}

// Admitter implements admission.Dynamic.
type Admitter struct {
	cfg                  Config
	mutating, validating *phase
}

// phase holds the mutating or the validating configuration.
type phase struct {
	webhooks cache[*webhook]
	policies cache[*policy]
	bindings cache[*binding]
}

// New returns an Admitter.
func New(cfg Config) *Admitter {
	return &Admitter{cfg: cfg, mutating: newPhase("mutating"), validating: newPhase("validating")}
}

func newPhase(name string) *phase {
	const group = "." + registrationv1.GroupName
	return &phase{
		webhooks: cache[*webhook]{resource: name + "webhookconfigurations" + group, parse: parseWebhooks},
		policies: cache[*policy]{resource: name + "admissionpolicies" + group, parse: parsePolicy},
		bindings: cache[*binding]{resource: name + "admissionpolicybindings" + group, parse: parseBinding},
	}
}

func (p *phase) empty(v fsm.View) bool {
	return len(p.webhooks.load(v))+len(p.policies.load(v)) == 0
}

// Empty reports whether the cluster has no webhook and no policy.
func (d *Admitter) Empty() bool {
	v := d.cfg.View()
	return d.mutating.empty(v) && d.validating.empty(v)
}

// MayCall reports whether admitting such a write may call a webhook.
func (d *Admitter) MayCall(k *kinds.Kind, op admission.Operation, subresource string) bool {
	v := d.cfg.View()
	a := &admission.Attributes{Kind: k, Operation: op, Subresource: subresource}
	if k.Custom != nil && len(k.Custom.Versions) > 1 { // a policy may need the conversion webhook
		return true
	}
	covers := func(h *webhook) bool { return h.match.kind(d.cfg.Kinds, a) != nil }
	return slices.ContainsFunc(d.mutating.webhooks.load(v), covers) || slices.ContainsFunc(d.validating.webhooks.load(v), covers)
}

// begin prepares one phase of a write. It returns nil if the phase has no webhooks or policies, or if the object is exempt.
func (d *Admitter) begin(p *phase, a *admission.Attributes) *attempt {
	v := d.cfg.View()
	if p.empty(v) {
		return nil
	}
	exempt := a.Kind.GVK.Group == registrationv1.GroupName || protected.Locked(a.Kind.Key(a.Namespace, a.Name))
	if exempt {
		return nil
	}
	t := &attempt{
		cfg:      &d.cfg,
		a:        a,
		view:     v,
		policies: p.policies.load(v),
		bindings: p.bindings.load(v),
		versions: map[*kinds.Kind]*version{},
		reinvoke: map[any]int{},
	}
	if !reportsNodeHealth(a) {
		t.webhooks = p.webhooks.load(v)
	}
	return t
}

// reportsNodeHealth reports whether an agent writes its node's status or lease, or the state of a disk image. A broken
// webhook must not make all nodes look lost, or keep a replicated volume frozen.
func reportsNodeHealth(a *admission.Attributes) bool {
	if _, agent := a.User.NodeName(); !agent {
		return false
	}
	resource := a.Kind.StoredAs()
	nodeStatus := resource == "nodes" && a.Subresource == "status"
	return nodeStatus || resource == "leases.coordination.k8s.io" || resource == copies.Store
}

// Mutate applies the mutating policies and webhooks. After a change it runs the built-in steps again.
func (d *Admitter) Mutate(ctx context.Context, a *admission.Attributes, builtin []admission.Step) error {
	t := d.begin(d.mutating, a)
	if t == nil {
		return nil
	}
	for ; t.round < 2; t.round++ {
		before := t.changes
		if err := t.mutateByPolicies(ctx); err != nil {
			return err
		}
		if err := t.mutateByWebhooks(ctx); err != nil {
			return err
		}
		if t.changes == before {
			return nil
		}
		if err := t.trackChange(func() error { return admission.Run(ctx, builtin, a) }); err != nil {
			return err
		}
	}
	return nil
}

// Validate applies the validating policies and webhooks.
func (d *Admitter) Validate(ctx context.Context, a *admission.Attributes) error {
	t := d.begin(d.validating, a)
	if t == nil {
		return nil
	}
	if err := t.validateByPolicies(ctx); err != nil {
		return err
	}
	return t.validateByWebhooks(ctx)
}
