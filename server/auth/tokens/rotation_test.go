package tokens_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit"
)

func TestOutdatedTokens(t *testing.T) {
	f := newFixture(t)
	secret := &corev1.Secret{ObjectMeta: meta("default", "legacy"), Type: corev1.SecretTypeServiceAccountToken}
	sign := func(sa *corev1.ServiceAccount, secret *corev1.Secret) string {
		token, err := f.Legacy(f.store.View(), sa, secret)
		testkit.Must(t, err)
		return token
	}
	dropped := sign(f.account(), secret)
	ofOtherSecret := sign(f.account(), &corev1.Secret{ObjectMeta: meta("default", "other")})
	earlier := f.account().DeepCopy()
	earlier.UID = "earlier"
	ofEarlierAccount := sign(earlier, secret)
	retiringKey := newKey(t)
	f.put(f.ring(retiringKey))
	retiring := sign(f.account(), secret)
	f.put(f.ring(newKey(t), retiringKey))
	for name, c := range map[string]struct {
		token    string
		outdated bool
	}{
		"of a dropped key":          {dropped, true},
		"of a key that is retiring": {retiring, true},
		"of the signing key":        {sign(f.account(), secret), false},
		"of another Secret":         {ofOtherSecret, false},
		"of an earlier account":     {ofEarlierAccount, false},
		"that was overwritten":      {"disabled", false},
	} {
		secret.Data = map[string][]byte{"token": []byte(c.token)}
		outdated, err := f.Outdated(f.store.View(), f.account(), secret)
		if err != nil || outdated != c.outdated {
			t.Errorf("a token %s: outdated is %t, %v", name, outdated, err)
		}
	}
	secret.Data["token"] = []byte(dropped)
	f.put(secret)
	f.refused(dropped, "no valid signature")
	f.remove(f.ring(retiringKey))
	if _, err := f.Outdated(f.store.View(), f.account(), secret); err == nil {
		t.Error("missing keys are not reported")
	}
}
