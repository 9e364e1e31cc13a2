package tokensecret_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/tokensecret"
)

// signer signs in a recognisable way, or fails.
type signer struct{ err error }

func (s *signer) Legacy(_ fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret) (string, error) {
	return string(sa.UID) + "/" + secret.Name, s.err
}

func (s *signer) Outdated(_ fsm.View, _ *corev1.ServiceAccount, secret *corev1.Secret) (bool, error) {
	return string(secret.Data["token"]) == "outdated", s.err
}

func account(name string) *corev1.ServiceAccount {
	return &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

func secret(name, account string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name,
		Annotations: map[string]string{"kubernetes.io/service-account.name": account}}, Type: corev1.SecretTypeServiceAccountToken}
}

func TestSecretsGetTokens(t *testing.T) {
	c := ct.New(t)
	robot := account("robot")
	c.Create(robot, account("other"), secret("first", "robot"))
	plain := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "plain"}, Data: map[string][]byte{"a": []byte("b")}}
	c.Create(plain)
	c.SetCA("PEM")
	loop := c.Loop(tokensecret.New(&signer{}))
	check := func(name string) {
		t.Helper()
		c.Settle(nil, loop)
		s := ct.Get[*corev1.Secret](c, name)
		if string(s.Data["token"]) != string(robot.UID)+"/"+name || string(s.Data["ca.crt"]) != "PEM" ||
			string(s.Data["namespace"]) != "default" || s.Annotations["kubernetes.io/service-account.uid"] != string(robot.UID) {
			t.Errorf("%s: %v %q", name, s.Annotations, s.Data)
		}
	}
	check("first")
	c.Create(secret("second", "robot"))
	check("second")
	ct.Edit(c, "second", func(s *corev1.Secret) { s.Data = map[string][]byte{"ca.crt": []byte("old")} })
	check("second")
	ct.Edit(c, "second", func(s *corev1.Secret) { s.Data["token"] = []byte("outdated") })
	check("second")
	if s := ct.Get[*corev1.Secret](c, "plain"); len(s.Data) != 1 {
		t.Errorf("another Secret was changed: %v", s.Data)
	}
}

func TestSecretsGoWithTheirAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // writes get their timestamps from the clock
		c := ct.New(t)
		robot := account("robot")
		c.Now = time.Now().Truncate(time.Second)
		c.Create(secret("mine", "robot"), secret("lost", "nobody"))
		loop := c.Loop(tokensecret.New(&signer{}))
		c.Now = c.Now.Add(4 * time.Second)
		c.Idle(loop)
		c.Create(robot) // later in the same file
		c.Settle(nil, loop)
		if s := ct.Get[*corev1.Secret](c, "mine"); len(s.Data["token"]) == 0 {
			t.Fatalf("no token: %+v", s)
		}
		c.Remove(robot)
		c.Create(account("robot")) // another one of the name
		c.Settle(nil, loop)
		if all := ct.List[*corev1.Secret](c); len(all) != 1 || all[0].Name != "lost" {
			t.Fatalf("a token is not revoked at once: %+v", all)
		}
		c.Now = c.Now.Add(time.Second)
		c.Settle(nil, loop)
		if all := ct.List[*corev1.Secret](c); len(all) != 0 {
			t.Errorf("%+v", all)
		}
	})
}

// Under an older release a role could create a revocation of this type, and delete the account later.
func TestRevocationsOutliveTheirAccount(t *testing.T) {
	c := ct.New(t)
	revocation := secret("holt-revoked-0a", "nobody")
	revocation.Namespace = metav1.NamespaceSystem
	c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: revocation.Namespace}}, revocation)
	c.Settle(nil, c.Loop(tokensecret.New(&signer{})))
	if _, found := c.Store.View().Get(fsm.Key{Resource: "secrets", Namespace: revocation.Namespace, Name: revocation.Name}); !found {
		t.Error("the revocation was deleted")
	}
}

func TestFailureIsTold(t *testing.T) {
	c := ct.New(t)
	c.Create(account("robot"), secret("mine", "robot"))
	c.Settle(nil, c.Loop(tokensecret.New(&signer{errors.New("no keys")})))
	events := ct.List[*corev1.Event](c)
	if len(events) != 1 || events[0].Message != "no keys" {
		t.Errorf("%+v", events)
	}
}

func TestUnreadableKeysAreReportedForAnExistingToken(t *testing.T) {
	c := ct.New(t)
	mine := secret("mine", "robot")
	mine.Data = map[string][]byte{"token": []byte("kept")}
	c.Create(account("robot"), mine)
	c.Settle(nil, c.Loop(tokensecret.New(&signer{errors.New("no keys")})))
	events := ct.List[*corev1.Event](c)
	token := string(ct.Get[*corev1.Secret](c, "mine").Data["token"])
	if len(events) != 1 || events[0].Message != "no keys" || token != "kept" {
		t.Errorf("the token is %q, and the Events are %+v", token, events)
	}
}

func TestTheCAStaysWithoutTheClustersKeys(t *testing.T) {
	c := ct.New(t)
	mine := secret("mine", "robot")
	mine.Data = map[string][]byte{"ca.crt": []byte("PEM")}
	c.Create(account("robot"), mine)
	c.Settle(nil, c.Loop(tokensecret.New(&signer{})))
	if data := ct.Get[*corev1.Secret](c, "mine").Data; string(data["ca.crt"]) != "PEM" || len(data["token"]) == 0 {
		t.Errorf("the Secret holds %q", data)
	}
}
