package pods_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// privateRegistry serves an image for the password "right", and has lost it for the password "lost". It tells which
// passwords it was shown, in their order.
func privateRegistry(t *testing.T) (ref string, shown func() []string) {
	t.Helper()
	open, _ := faultyRegistry(t)
	host, name, _ := strings.Cut(open, "/")
	way := &http.Transport{}
	t.Cleanup(way.CloseIdleConnections)
	inner := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: host})
	inner.Transport = way
	var mu sync.Mutex
	var passwords []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, ok := r.BasicAuth()
		if ok {
			mu.Lock()
			passwords = append(passwords, password)
			mu.Unlock()
		}
		switch password {
		case "right":
			inner.ServeHTTP(w, r)
		case "lost":
			w.WriteHeader(http.StatusNotFound)
		default:
			w.Header().Set("WWW-Authenticate", `Basic realm="x"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://") + "/" + name, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Compact(slices.Clone(passwords))
	}
}

// pullSecret makes a Secret with a password for the image's registry.
func (n *node) pullSecret(name, ref, password string) {
	host, _, _ := strings.Cut(ref, "/")
	n.secret(name, corev1.SecretTypeDockerConfigJson, corev1.DockerConfigJsonKey, `{"auths":`+logins(host, password)+`}`)
}

// logins are passwords by what they are for, as a docker configuration has them.
func logins(pairs ...string) string {
	out := map[string]map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		out[pair[0]] = map[string]string{"username": "me", "password": pair[1]}
	}
	text, _ := json.Marshal(out) // strings always can be
	return string(text)
}

func (n *node) secret(name string, kind corev1.SecretType, key, value string) {
	n.setSecret(name, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID("uid-of-" + name)},
		Type: kind, Data: map[string][]byte{key: []byte(value)}})
}

// setSecret makes one that cannot be read of nil.
func (n *node) setSecret(name string, secret *corev1.Secret) {
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	if n.api.secrets == nil {
		n.api.secrets = map[string]*corev1.Secret{}
	}
	n.api.secrets[name] = secret
}

// createPrivate makes a pod of a private image.
func (n *node) createPrivate(name, ref string, policy corev1.PullPolicy, secrets ...string) {
	main := container("main", "sleep")
	main.Image = ref
	main.ImagePullPolicy = policy
	pod := newPod(name, main)
	for _, s := range secrets {
		pod.Spec.ImagePullSecrets = append(pod.Spec.ImagePullSecrets, corev1.LocalObjectReference{Name: s})
	}
	n.api.create(pod)
}

// waitWaiting waits until the pod's container waits for this reason, and gives the message.
func (n *node) waitWaiting(name, reason string) string {
	pod := n.waitPod(name, reason, func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == reason
	})
	return pod.Status.ContainerStatuses[0].State.Waiting.Message
}

// An image that came with a pod's secret is there for pods that may have it, and for no others.
func TestAPrivateImageIsNotForEveryPod(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	ref, _ := privateRegistry(t)
	n.pullSecret("good", ref, "right")
	n.pullSecret("bad", ref, "wrong")
	n.createPrivate("owner", ref, corev1.PullIfNotPresent, "good")
	n.waitReady("owner")
	n.createPrivate("friend", ref, corev1.PullNever, "bad", "good")
	n.waitReady("friend")
	n.createPrivate("stranger", ref, corev1.PullIfNotPresent)
	n.waitWaiting("stranger", "ImagePullBackOff")
	n.createPrivate("impostor", ref, corev1.PullIfNotPresent, "bad")
	n.waitWaiting("impostor", "ImagePullBackOff")
	n.createPrivate("squatter", ref, corev1.PullNever)
	n.waitWaiting("squatter", "ErrImageNeverPull")
	n.pullSecret("bad", ref, "right") // it is looked at again
	n.waitReady("impostor")
}

// A registry is shown all credentials that are for the image, the most exact first, until it takes some.
func TestPullSecretsAreTriedInTurn(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	ref, shown := privateRegistry(t)
	host, _, _ := strings.Cut(ref, "/")
	_, port, _ := strings.Cut(host, ":")
	n.secret("new", corev1.SecretTypeDockerConfigJson, corev1.DockerConfigJsonKey, `{"auths":`+logins(
		"127.*.0.1:"+port, "right",
		"https://"+host+"/v2/", "registry",
		"http://"+host+"/inside", "repository",
		"127.0.0.1", "another port", "*.0.1:"+port, "too few labels", host+"/outside", "another path", "%", "nothing",
	)+`}`)
	n.secret("old", corev1.SecretTypeDockercfg, corev1.DockerConfigKey, logins(host+"/in", "beginning", "*.*.*.*:"+port, "too late"))
	n.createPrivate("patient", ref, corev1.PullIfNotPresent, "missing", "", "new", "old")
	n.waitReady("patient")
	if diff := cmp.Diff([]string{"repository", "beginning", "registry", "right"}, shown()); diff != "" {
		t.Errorf("passwords that the registry was shown (-want +got):\n%s", diff)
	}
}

// Other credentials do not help against what is no refusal.
func TestOnlyARefusalLeadsToTheNextPullSecret(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	ref, shown := privateRegistry(t)
	n.pullSecret("first", ref, "lost")
	n.pullSecret("second", ref, "right")
	n.createPrivate("lost", ref, corev1.PullIfNotPresent, "first", "second")
	n.waitWaiting("lost", "ImagePullBackOff")
	if diff := cmp.Diff([]string{"lost"}, shown()); diff != "" {
		t.Errorf("passwords that the registry was shown (-want +got):\n%s", diff)
	}
}

// A pod whose pull secret cannot be read says so, and not only that the registry wants one.
func TestAPodTellsWhyItsPullSecretIsNotUsed(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	ref, _ := privateRegistry(t)
	n.setSecret("unread", nil)
	n.setSecret("", nil) // the API allows a pull secret without a name
	n.secret("broken", corev1.SecretTypeDockerConfigJson, corev1.DockerConfigJsonKey, `{"auths":{"x":{"auth":"?"}}}`)
	n.createPrivate("unlucky", ref, corev1.PullIfNotPresent, "missing", "", "unread", "broken")
	message := n.waitWaiting("unlucky", "ImagePullBackOff")
	for _, want := range []string{"not authorized", `pull secret "unread": no leader`, `pull secret "broken": `} {
		if !strings.Contains(message, want) {
			t.Errorf("%q is not in the message %q", want, message)
		}
	}
	if strings.Contains(message, "missing") || strings.Contains(message, `""`) {
		t.Errorf("a secret that does not exist is told as a failure: %q", message)
	}
	n.pullSecret("unread", ref, "right")
	n.waitReady("unlucky")
}
