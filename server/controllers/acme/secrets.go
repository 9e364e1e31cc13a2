package acme

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// component is the source of this package's Events.
const component = "acme"

// secrets reads and writes the leader's Secrets.
type secrets struct {
	view   func() fsm.View
	writer controllers.Writer
}

// get returns nil if the Secret is missing.
func (s secrets) get(key fsm.Key) *fsm.Object {
	o, _ := s.view().Get(key)
	return o
}

// put fails if the Secret has been changed or created since it was read.
func (s secrets) put(ctx context.Context, secret *corev1.Secret) error {
	if err := s.writer.Write(ctx, component, []controllers.Change{upsert(secret)})[0]; err != nil {
		return obstacle{"NotStored", fmt.Sprintf("The Secret %s/%s could not be written: %v.", secret.Namespace, secret.Name, err)}
	}
	return nil
}

func (s secrets) putRecord(ctx context.Context, r acmestate.Record) error {
	secret, err := recordSecret(r, s.get(acmestate.RecordKey(r.Namespace, r.Secret)))
	if err != nil {
		return err
	}
	return s.put(ctx, secret)
}

// recordSecret returns the Secret that replaces old, which may be nil.
func recordSecret(r acmestate.Record, old *fsm.Object) (*corev1.Secret, error) {
	secret, err := r.Encode()
	if old != nil {
		old.Value.(*corev1.Secret).ObjectMeta.DeepCopyInto(&secret.ObjectMeta)
	}
	return secret, err
}

func upsert(secret *corev1.Secret) controllers.Change {
	change := controllers.Change{Verb: controllers.Update, Resource: "secrets", Object: secret}
	if secret.ResourceVersion == "" {
		change.Verb = controllers.Create
	}
	return change
}

// editable returns a copy of old, or a new Secret if old is nil. Its Data is not nil.
func editable(key fsm.Key, old *fsm.Object, secretType corev1.SecretType) *corev1.Secret {
	s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}, Type: secretType}
	if old != nil {
		s = old.Value.(*corev1.Secret).DeepCopy()
	}
	if s.Data == nil {
		s.Data = map[string][]byte{}
	}
	return s
}
