package login_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/console/login"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// cluster applies the writes of its Logins to a store.
type cluster struct {
	login.Logins
	t *testing.T
}

func newCluster(t *testing.T, caKey string) *cluster {
	c := &cluster{t: t}
	c.Logins = login.Logins{Store: fsm.New(kinds.Builtin().Schema(), 0), Writer: c, Linearize: func(context.Context) error { return nil }}
	testkit.Must(t, c.apply(fsm.Create, keys(caKey)))
	return c
}

func keys(caKey string) *corev1.Secret {
	s := clusterkeys.Secret(&pki.Authority{}, nil)
	s.Data[clusterkeys.CAKey] = []byte(caKey)
	return s
}

func (c *cluster) apply(verb fsm.Verb, obj client.Object) error {
	obj.SetResourceVersion("")
	raw, err := obj.(*corev1.Secret).Marshal()
	testkit.Must(c.t, err)
	command, err := fsm.Command{Ops: []fsm.Op{{Verb: verb, Resource: "secrets", Namespace: obj.GetNamespace(), Name: obj.GetName(), Raw: raw}}}.Encode()
	testkit.Must(c.t, err)
	results, err := c.Store.Apply(c.Store.View().Index()+1, command)
	testkit.Must(c.t, err)
	obj.SetResourceVersion(strconv.FormatUint(c.Store.View().Revision(), 10))
	return results[0].Err
}

func (c *cluster) Create(_ context.Context, _ schema.GroupVersionResource, obj client.Object) error {
	return c.apply(fsm.Create, obj)
}

func (c *cluster) Update(_ context.Context, _ schema.GroupVersionResource, obj client.Object, _ string) error {
	return c.apply(fsm.Update, obj)
}

func (c *cluster) Delete(_ context.Context, _ schema.GroupVersionResource, namespace, name string, _ metav1.DeleteOptions) error {
	return c.apply(fsm.Delete, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}})
}

func (c *cluster) code(user string, hours time.Duration, groups ...string) string {
	code, err := c.NewCode(c.t.Context(), login.Credential{Name: user, Groups: groups, Expires: time.Now().Add(hours * time.Hour)}, "")
	testkit.Must(c.t, err)
	return code
}

func (c *cluster) redeem(code string) string {
	grant, _ := c.Redeem(c.t.Context(), gate.Redemption{Code: code})
	return grant.Token
}

func (c *cluster) expect(what, token string, valid bool) {
	c.t.Helper()
	if _, err := c.User(c.t.Context(), token); (err == nil) != valid {
		c.t.Errorf("%s: %v, want valid: %t", what, err, valid)
	}
}

func (c *cluster) lastSecret() (s *corev1.Secret) {
	for o := range c.Store.View().All() {
		s = o.Value.(*corev1.Secret).DeepCopy()
	}
	return s
}

func TestLoginsExpireAndAreCollected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		long := c.redeem(c.code("ann", 99))
		short := c.redeem(c.code("ann", 1))
		unused := c.code("ann", 99)
		written := c.Store.View().Revision()
		time.Sleep(2 * time.Minute)
		c.expect("a fresh login", short, true)
		if c.redeem(unused) != "" || c.Store.View().Revision() != written {
			t.Error("an old code works, or using a login writes")
		}
		time.Sleep(58 * time.Minute)
		c.expect("after its certificate", short, false)
		testkit.Must(t, c.apply(fsm.Create, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "holt-login-mine"}}))
		go c.Collect(t.Context(), func() bool { return true }, slog.Default())
		time.Sleep(11*time.Hour - time.Second)
		c.expect("before 12 hours", long, true)
		time.Sleep(time.Second)
		c.expect("after 12 hours", long, false)
		time.Sleep(2 * time.Minute)
		if n := c.Store.View().Len(); n != 2 {
			t.Errorf("%d Secrets are left, want the keys and the user's own", n)
		}
	})
}

func TestWritingSecretsForgesNoLogin(t *testing.T) {
	c := newCluster(t, "a")
	other := newCluster(t, "b")
	forged := other.redeem(other.code("admin", 1))
	testkit.Must(t, c.apply(fsm.Create, other.lastSecret()))
	testkit.Must(t, c.apply(fsm.Update, other.lastSecret())) // now the revision fits too
	c.expect("a planted Secret", forged, false)

	saved := other.lastSecret()
	testkit.Must(t, other.Logout(t.Context(), forged))
	testkit.Must(t, other.apply(fsm.Create, saved))
	other.expect("a Secret that is put back", forged, false)

	code := c.code("ann", 1)
	c.expect("a code as a token", "holt-login."+code, false)
	token := c.redeem(code)
	if c.redeem(code) != "" || c.redeem(strings.TrimPrefix(token, "holt-login.")) != "" {
		t.Error("a used code or a token buys a token")
	}
	c.expect("before a rotation", token, true)
	testkit.Must(t, c.apply(fsm.Update, keys("next")))
	c.expect("after a rotation", token, false)
}

// issuer takes every token for Ann's, unless err is set.
type issuer struct{ err error }

func (i issuer) User(context.Context, string) (auth.User, error) {
	return auth.User{Name: "ann"}, i.err
}

func TestAnUnreachableIssuerLogsNobodyOut(t *testing.T) {
	c := newCluster(t, "a")
	code, err := c.NewCode(t.Context(), login.Credential{Name: "ann", IDToken: "id", Expires: time.Now().Add(time.Hour)}, "")
	testkit.Must(t, err)
	token := c.redeem(code)
	for cause, wantLogout := range map[error]bool{
		oidc.ErrKeysUnavailable:                    false,
		errors.New("the signature does not match"): true,
	} {
		c.Tokens = issuer{fmt.Errorf("oidc: %w", cause)}
		if _, err := c.User(t.Context(), token); err == nil || apierrors.IsUnauthorized(err) != wantLogout {
			t.Errorf("after %q the error is %v, want a logout: %t", cause, err, wantLogout)
		}
	}
	c.Tokens = issuer{}
	c.expect("once the issuer is back", token, true)
}

func TestLoginsAreBounded(t *testing.T) {
	testkit.WithoutRace(t)
	c := newCluster(t, "a")
	var tokens []string
	for range 18 {
		tokens = append(tokens, c.redeem(c.code("ann", 1)))
	}
	for i := range 2048 - 16 {
		c.code(fmt.Sprint("user-", i), 1)
	}
	for i, token := range tokens {
		c.expect(fmt.Sprint("login ", i), token, i >= 2)
	}
	if _, err := c.NewCode(t.Context(), login.Credential{Name: "late"}, ""); !apierrors.IsTooManyRequests(err) {
		t.Errorf("in a full cluster: %v", err)
	}
	c.code("admin", 1, auth.AdminGroup)
}
