package server_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/rotate"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
)

func rotateKeys(t *testing.T, c server.Config, confirm bool, keys ...string) error {
	return rotate.Run(t.Context(), rotate.Options{Keys: keys, Kubeconfig: filepath.Join(c.DataDir, "admin.kubeconfig"),
		UserAgent: "test", Confirm: func() bool { return confirm }, Out: io.Discard})
}

// keysOf returns the values that a rotation may change.
func keysOf(t *testing.T, c server.Config) map[string]string {
	all := map[string]string{}
	admin := api(t, c)
	for _, name := range []string{"holt-cluster", "holt-front-proxy", "holt-service-account-keys", "robot"} {
		var s corev1.Secret
		testkit.Must(t, admin.Get(t.Context(), secrets, "kube-system", name, &s))
		for field, value := range s.Data {
			all[name+"/"+field] = string(value)
		}
	}
	return all
}

// createRobot creates the Secret kube-system/robot, and waits for its token.
func createRobot(t *testing.T, c server.Config) {
	admin := api(t, c)
	eventually(t, func() bool {
		return admin.Get(t.Context(), corev1.SchemeGroupVersion.WithResource("serviceaccounts"), "kube-system", "default", &corev1.ServiceAccount{}) == nil
	})
	testkit.Must(t, admin.Create(t.Context(), secrets, &corev1.Secret{Type: corev1.SecretTypeServiceAccountToken,
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "robot", Annotations: map[string]string{corev1.ServiceAccountNameKey: "default"}}}))
	eventually(t, func() bool { return keysOf(t, c)["robot/token"] != "" })
}

func TestEachKeyIsRotatedAlone(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	createRobot(t, c)
	for key, want := range map[string]string{
		holtapi.KeyGossip: "holt-cluster/gossip.key",
		holtapi.KeyToken:  "holt-service-account-keys/keys.pem robot/token",
		holtapi.KeyCA: "holt-cluster/ca.crt holt-cluster/ca.key holt-cluster/ca.lineage holt-front-proxy/ca.crt holt-front-proxy/ca.key " +
			"robot/ca.crt",
	} {
		before := keysOf(t, c)
		token, err := pki.NewToken(pki.RoleAgent, "")
		testkit.Must(t, err)
		stolen := jointoken.Secret(token, time.Time{})
		testkit.Must(t, api(t, c).Create(t.Context(), secrets, stolen))
		testkit.Must(t, rotateKeys(t, c, true, key))
		err = api(t, c).Get(t.Context(), secrets, stolen.Namespace, stolen.Name, &corev1.Secret{})
		if stays := err == nil; stays != (key == holtapi.KeyToken) {
			t.Errorf("after the rotation of %s, the join token stays: %t", key, stays)
		}
		for field, value := range keysOf(t, c) {
			old := before[field]
			if stays := old != "" && strings.Contains(value, old); stays == strings.Contains(want, field) {
				t.Errorf("after the rotation of %s, the old %s stays: %t", key, field, stays)
			}
		}
	}
}

// TestServersAfterRotations joins, restarts and moves servers whose folders and flags are older than the CA.
func TestServersAfterRotations(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	stopFirst := run(t, first)
	firstCA, err := api(t, first).Fetch(t.Context(), join.PathCA)
	testkit.Must(t, err)
	if err := rotateKeys(t, first, false, holtapi.KeyCA, holtapi.KeyGossip); err == nil || !strings.Contains(err.Error(), "--yes") {
		t.Fatalf("without a confirmation: %v", err)
	}
	if err := rotateKeys(t, first, true, holtapi.KeyToken); err == nil || !strings.Contains(err.Error(), "is under way") {
		t.Errorf("a second rotation: %v", err)
	}
	second := config(t, "s2")
	second.Token = readToken(t, first, "server-token")
	second.Join = api(t, first).Servers()
	stopSecond := run(t, second) // in phase 2, with a token of the old CA
	testkit.Must(t, rotateKeys(t, second, true))
	testkit.Must(t, rotateKeys(t, first, true, holtapi.RotatableKeys...))
	eventually(t, func() bool {
		return api(t, first).Get(t.Context(), secrets, "kube-system", tokenSecret(t, first), &corev1.Secret{}) == nil
	})

	stopSecond()
	second.Bind = config(t, "").Bind
	run(t, second)
	testkit.Must(t, api(t, second).Create(t.Context(), configMaps, note("moved")))
	stopFirst()
	run(t, first)

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(firstCA)
	pod, err := client.New(second.Join, &tls.Config{RootCAs: roots}, "test")
	testkit.Must(t, err)
	defer pod.Close()
	current, err := pod.Fetch(t.Context(), join.PathCA)
	if err != nil || bytes.Equal(current, firstCA) {
		t.Fatalf("a client that has only the first CA: %v", err)
	}
}

func TestBackupsAroundARotation(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	c.SnapshotInterval = time.Hour
	c.SnapshotKeep = 3
	run(t, c)
	createRobot(t, c)
	before := keysOf(t, c)
	file := filepath.Join(t.TempDir(), "state")
	_, err := backup.NewClient(api(t, c)).Save(t.Context(), file, false, false)
	testkit.Must(t, err)
	testkit.Must(t, rotateKeys(t, c, true, holtapi.RotatableKeys...))
	after := keysOf(t, c)
	admin := api(t, c)

	var cluster corev1.Secret
	testkit.Must(t, admin.Get(t.Context(), secrets, "kube-system", "holt-cluster", &cluster))
	completed, err := strconv.ParseUint(cluster.ResourceVersion, 10, 64)
	testkit.Must(t, err)
	eventually(t, func() bool {
		entries, err := (&backup.Schedule{Dir: filepath.Join(c.DataDir, "snapshots")}).List()
		testkit.Must(t, err)
		return len(entries) > 0 && entries[len(entries)-1].Revision >= completed
	})

	_, err = backup.NewClient(admin).Restore(t.Context(), file, encryption.Ring{})
	testkit.Must(t, err)
	eventually(t, func() bool { return maps.Equal(keysOf(t, c), after) })
	eventually(t, func() bool {
		var copied corev1.ConfigMap
		err := admin.Get(t.Context(), configMaps, "kube-system", "kube-root-ca.crt", &copied)
		return err == nil && copied.Data["ca.crt"] == after["holt-cluster/ca.crt"]
	})
	for token, valid := range map[string]bool{before["robot/token"]: false, after["robot/token"]: true} {
		review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token}}
		request := client.Request{Method: http.MethodPost, Path: "/apis/authentication.k8s.io/v1/tokenreviews", Body: review}
		testkit.Must(t, admin.Do(t.Context(), request, review))
		if review.Status.Authenticated != valid {
			t.Errorf("the review is %+v, want authenticated to be %t", review.Status, valid)
		}
	}
}
