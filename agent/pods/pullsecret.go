package pods

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/oci"
)

// credentials holds the registry logins that a pod can use for one image.
type credentials struct {
	all    []image.Auth // the most specific first; a single empty login if the pod has none
	unread []error      // the errors of Secrets that could not be used
}

// pull tries each login in turn for as long as the registry rejects them. It stops at any other error, which would be the
// same for all logins.
func (c credentials) pull(ctx context.Context, images Images, ref string) (image.Image, error) {
	var failed []error
	for _, auth := range c.all {
		img, err := images.Pull(ctx, ref, auth)
		if err == nil {
			return img, nil
		}
		failed = append(failed, err)
		if !errors.Is(err, image.ErrUnauthorized) {
			break
		}
	}
	return image.Image{}, utilerrors.NewAggregate(append(failed, c.unread...))
}

// pullSecrets finds the credentials that the pod's pull secrets hold for an image, as the kubelet does. The pull may work
// without a Secret that is missing or cannot be used.
func pullSecrets(source oci.Source, log *slog.Logger) func(context.Context, *corev1.Pod, string) credentials {
	return func(ctx context.Context, pod *corev1.Pod, ref string) credentials {
		var out credentials
		var logins []login
		for _, secret := range pod.Spec.ImagePullSecrets {
			if secret.Name == "" { // the API allows it
				continue
			}
			// Continue with the other Secrets after an error. Errors other than NotFound are kept, and shown if the pull
			// fails.
			some, err := loginsOf(ctx, source, pod, secret.Name)
			if err != nil {
				log.Warn("ignoring an image pull secret", "secret", secret.Name, "error", err)
			}
			if err != nil && !apierrors.IsNotFound(err) {
				out.unread = append(out.unread, fmt.Errorf("pull secret %q: %w", secret.Name, err))
			}
			logins = append(logins, some...)
		}
		slices.SortStableFunc(logins, func(a, b login) int {
			return strings.Compare(b.place.Host+b.place.Path, a.place.Host+a.place.Path)
		})
		for _, l := range logins {
			if l.isFor(ref) {
				out.all = append(out.all, l.auth)
			}
		}
		if len(out.all) == 0 {
			out.all = []image.Auth{{}}
		}
		return out
	}
}

// login is an entry of a pull secret.
type login struct {
	place *url.URL // the registry's host, which may contain wildcards, with its port and a path prefix
	auth  image.Auth
}

func loginsOf(ctx context.Context, source oci.Source, pod *corev1.Pod, name string) ([]login, error) {
	secret, err := source.Secret(ctx, pod, name)
	if err != nil {
		return nil, err
	}
	var file struct {
		Auths map[string]image.Auth `json:"auths"`
	}
	switch secret.Type {
	case corev1.SecretTypeDockerConfigJson:
		err = json.Unmarshal(secret.Data[corev1.DockerConfigJsonKey], &file)
	case corev1.SecretTypeDockercfg:
		err = json.Unmarshal(secret.Data[corev1.DockerConfigKey], &file.Auths)
	}
	if err != nil {
		return nil, err
	}
	var out []login
	for server, auth := range file.Auths {
		place, err := url.Parse("//" + strings.TrimPrefix(strings.TrimPrefix(server, "https://"), "http://"))
		if err != nil {
			continue // it cannot match any image
		}
		if strings.HasPrefix(place.Path, "/v1/") || strings.HasPrefix(place.Path, "/v2/") {
			place.Path = place.Path[len("/v1"):]
		}
		if place.Host == "index.docker.io" {
			place.Host = "docker.io"
		}
		auth.Secret = secret.Namespace + "/" + secret.Name + "/" + string(secret.UID)
		out = append(out, login{place, auth})
	}
	return out, nil
}

// isFor reports whether the login applies to an image. An invalid reference or host pattern matches nothing.
func (l login) isFor(ref string) bool {
	full, err := image.Normalize(ref)
	if err != nil {
		return false
	}
	img, err := url.Parse("//" + full)
	if err != nil {
		return false
	}
	// With slashes for dots, path.Match lets a * match only a single label.
	labels := func(u *url.URL) string { return strings.ReplaceAll(u.Hostname(), ".", "/") }
	matches, err := path.Match(labels(l.place), labels(img))
	return err == nil && matches && l.place.Port() == img.Port() && strings.HasPrefix(img.Path, l.place.Path)
}
