package main

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

const finalizer = "example.com/farewell"

type reconciler struct {
	client client.Client
	node   string
}

func (r reconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	g := &Greeting{}
	if err := r.client.Get(ctx, request.NamespacedName, g); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	if g.DeletionTimestamp != nil {
		return reconcile.Result{}, r.finalize(ctx, g)
	}
	return reconcile.Result{}, r.greet(ctx, g)
}

func (r reconciler) greet(ctx context.Context, g *Greeting) error {
	if controllerutil.AddFinalizer(g, finalizer) {
		if err := r.client.Update(ctx, g); err != nil {
			return err
		}
	}
	status := Status{Text: g.Spec.Salutation + ", " + g.Spec.Recipient, Node: r.node}
	card := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: g.Namespace, Name: g.Name}}
	_, err := controllerutil.CreateOrUpdate(ctx, r.client, card, func() error {
		card.Data = map[string]string{"text": status.Text}
		return controllerutil.SetControllerReference(g, card, r.client.Scheme())
	})
	if err != nil || g.Status == status {
		return err
	}
	g.Status = status
	return r.client.Status().Update(ctx, g)
}

// finalize leaves a ConfigMap without an owner, unless the namespace is being deleted. The garbage collector removes the
// Greeting's own ConfigMap.
func (r reconciler) finalize(ctx context.Context, g *Greeting) error {
	farewell := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: g.Namespace, Name: g.Name + "-farewell"}}
	err := client.IgnoreAlreadyExists(r.client.Create(ctx, farewell))
	if err != nil && !apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return err
	}
	controllerutil.RemoveFinalizer(g, finalizer)
	return client.IgnoreNotFound(r.client.Update(ctx, g))
}
