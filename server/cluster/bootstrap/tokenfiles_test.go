package bootstrap

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// tokenWorld is a cluster whose server has only the file for agents. It serves as the API too.
type tokenWorld struct {
	t           *testing.T
	cluster     *ct.Cluster
	files       *TokenFiles
	fingerprint string
}

func newTokenWorld(t *testing.T) *tokenWorld {
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	w := &tokenWorld{t: t, cluster: ct.New(t)}
	w.fingerprint, err = pki.Fingerprint(authority.CertPEM)
	testkit.Must(t, err)
	w.cluster.Put(clusterkeys.Secret(authority, make([]byte, 32)))
	w.files = &TokenFiles{Paths: map[string]string{pki.RoleAgent: filepath.Join(t.TempDir(), "agent-token")}, CreateMissing: true,
		Store: w.cluster.Store, Linearize: func(context.Context) error { return nil }, API: w}
	return w
}

func (w *tokenWorld) Create(_ context.Context, _ schema.GroupVersionResource, obj client.Object) error {
	w.cluster.Put(obj.(*corev1.Secret))
	return nil
}

func (w *tokenWorld) Delete(_ context.Context, _ schema.GroupVersionResource, namespace, name string, _ metav1.DeleteOptions) error {
	stored, _ := w.cluster.Store.View().Get(fsm.Key{Resource: "secrets", Namespace: namespace, Name: name})
	w.cluster.Remove(stored.Value)
	return nil
}

// tokenAt refreshes the file, and returns its token.
func (w *tokenWorld) tokenAt(now time.Time) pki.Token {
	w.t.Helper()
	testkit.Must(w.t, w.files.refreshAt(w.t.Context(), now))
	content, err := os.ReadFile(w.files.Paths[pki.RoleAgent])
	testkit.Must(w.t, err)
	token, err := pki.ParseToken(string(content))
	testkit.Must(w.t, err)
	return token
}

func (w *tokenWorld) storedTokens() (all []*corev1.Secret) {
	for stored := range w.cluster.Store.View().List("secrets", jointoken.Namespace) {
		if secret := stored.Value.(*corev1.Secret); jointoken.IsToken(secret) {
			all = append(all, secret)
		}
	}
	return all
}

func (w *tokenWorld) accepts(token pki.Token, now time.Time) bool {
	for _, secret := range w.storedTokens() {
		if jointoken.Matches(secret, token) {
			return token.Fingerprint == w.fingerprint && !jointoken.Expired(secret, now)
		}
	}
	return false
}

func TestACopiedTokenLastsBetweenHalfADayAndADay(t *testing.T) {
	w := newTokenWorld(t)
	now := time.Now()
	distinct := map[pki.Token]bool{}
	for range 72 {
		token := w.tokenAt(now)
		distinct[token] = true
		now = now.Add(time.Hour)
		w.tokenAt(now)
		if !w.accepts(token, now.Add(11*time.Hour)) || w.accepts(token, now.Add(23*time.Hour)) {
			t.Fatalf("a token that was copied an hour before %v has the wrong lifetime", now)
		}
	}
	if len(distinct) != 6 || len(w.storedTokens()) != 2 {
		t.Errorf("three days took %d tokens, and %d are left; want 6 and 2", len(distinct), len(w.storedTokens()))
	}

	afterDowntime := now.AddDate(1, 0, 0)
	if !w.accepts(w.tokenAt(afterDowntime), afterDowntime) || len(w.storedTokens()) != 1 {
		t.Errorf("after a year, the file has no valid token, or the cluster has others: %v", w.storedTokens())
	}
}

func TestATokenThatNeverExpiresStaysUntilItIsRevoked(t *testing.T) {
	w := newTokenWorld(t)
	now := time.Now().AddDate(1, 0, 0)
	permanent, err := pki.NewToken(pki.RoleAgent, w.fingerprint)
	testkit.Must(t, err)
	w.cluster.Put(jointoken.Secret(permanent, time.Time{}))
	testkit.Must(t, w.files.write(permanent))
	expired, err := pki.NewToken(pki.RoleAgent, w.fingerprint)
	testkit.Must(t, err)
	w.cluster.Put(jointoken.Secret(expired, time.Now()))
	if w.tokenAt(now) != permanent {
		t.Fatal("the token was replaced")
	}

	testkit.Must(t, w.files.delete(t.Context(), jointoken.Secret(permanent, time.Time{})))
	if !w.accepts(w.tokenAt(now), now) || w.accepts(permanent, now) {
		t.Error("the file has no new token, or the revoked token is back")
	}
	if len(w.storedTokens()) != 2 {
		t.Errorf("an administrator's expired token was deleted: %v", w.storedTokens())
	}
}

func TestNoTokenIsStoredWithoutItsFile(t *testing.T) {
	w := newTokenWorld(t)
	w.files.CreateMissing = false
	testkit.Must(t, w.files.refreshAt(t.Context(), time.Now()))

	w.files.CreateMissing = true
	w.files.Paths[pki.RoleAgent] = filepath.Join(t.TempDir(), "absent", "agent-token")
	if w.files.refreshAt(t.Context(), time.Now()) == nil {
		t.Error("a file that cannot be written is no error")
	}
	if tokens := w.storedTokens(); len(tokens) > 0 {
		t.Errorf("the cluster has the tokens %v", tokens)
	}
}
