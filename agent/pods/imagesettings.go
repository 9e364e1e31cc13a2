package pods

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/holtapi"
)

// ImageSettings returns the settings of the image that a pod with the request's pull secrets would run.
func ImageSettings(ctx context.Context, store *image.Store, request holtapi.ImageRequest, log *slog.Logger) (holtapi.ImageSettings, error) {
	pod := &corev1.Pod{}
	for _, secret := range request.PullSecrets {
		pod.Spec.ImagePullSecrets = append(pod.Spec.ImagePullSecrets, corev1.LocalObjectReference{Name: secret.Name})
	}
	logins := pullSecrets(givenSecrets{all: request.PullSecrets}, log)(ctx, pod, request.Image).all
	for _, auth := range logins {
		if img, isPresent := store.LookupFor(request.Image, auth); isPresent && !request.Latest {
			return holtapi.ImageSettingsOf(img.Config, store.CompleteHealthCheck(ctx, img, request.Image, auth)), nil
		}
	}
	var img image.Image
	var err error
	for _, auth := range logins {
		img, err = store.Inspect(ctx, request.Image, auth)
		if !errors.Is(err, image.ErrUnauthorized) {
			break
		}
	}
	settings := holtapi.ImageSettingsOf(img.Config, img.HealthCheck)
	settings.Digest = img.Digest
	return settings, err
}

// givenSecrets is a source that has only some Secrets, and is asked only for those.
type givenSecrets struct {
	oci.Source
	all []corev1.Secret
}

func (g givenSecrets) Secret(_ context.Context, _ *corev1.Pod, name string) (*corev1.Secret, error) {
	return &g.all[slices.IndexFunc(g.all, func(s corev1.Secret) bool { return s.Name == name })], nil
}
