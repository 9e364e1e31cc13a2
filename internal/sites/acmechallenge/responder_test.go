package acmechallenge

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestOnlyOpenChallengesAreAnswered(t *testing.T) {
	var r Responder
	r.Set(&corev1.Secret{Data: map[string][]byte{"damaged": []byte("[{"), "order": []byte(`[
		{"type": "http-01", "host": "a.test", "keyAuthorization": "one.print"},
		{"type": "tls-alpn-01", "host": "b.test", "keyAuthorization": "two.print"}]`)}})
	for ask, want := range map[[2]string]string{{"A.test", "one"}: "one.print", {"b.test", "one"}: "", {"b.test", "two"}: "", {"a.test", ""}: ""} {
		if got, ok := r.HTTP(ask[0], ask[1]); got != want || ok != (want != "") {
			t.Errorf("%v: got %q, %t; want %q", ask, got, ok, want)
		}
	}
	if first := r.ALPN("B.test"); first == nil || first != r.ALPN("b.test") || r.ALPN("a.test") != nil {
		t.Error("want one certificate for b.test, and no certificate for a.test")
	}
	r.Set(nil)
	if _, ok := r.HTTP("a.test", "one"); ok || r.ALPN("b.test") != nil {
		t.Error("a withdrawn challenge is answered")
	}
}
