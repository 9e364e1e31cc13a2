package oidctest

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"

	"golang.org/x/oauth2"
)

// Secret is the secret of every client except "holt", which is public.
const Secret = "client-secret"

func (i *Issuer) authorize(w http.ResponseWriter, r *http.Request) {
	code := rand.Text()
	asked := r.URL.Query()
	i.codes.Store(code, asked)
	http.Redirect(w, r, asked.Get("redirect_uri")+"?"+url.Values{"code": {code}, "state": asked["state"]}.Encode(), http.StatusFound)
}

func (i *Issuer) exchange(w http.ResponseWriter, r *http.Request) {
	stored, _ := i.codes.LoadAndDelete(r.PostFormValue("code"))
	asked, _ := stored.(url.Values)
	client, secret, _ := r.BasicAuth()
	client = cmp.Or(client, r.PostFormValue("client_id"))
	if asked.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) ||
		asked.Get("redirect_uri") != r.PostFormValue("redirect_uri") || asked.Get("client_id") != client || client != "holt" && secret != Secret {
		http.Error(w, "error=invalid_grant", http.StatusBadRequest)
		return
	}
	claims := map[string]any{"nonce": asked.Get("nonce"), "aud": client}
	if more := i.Claims.Load(); more != nil {
		maps.Copy(claims, *more)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"access_token": "unused", "token_type": "Bearer", "id_token": i.Token(i.t, claims)})
}
