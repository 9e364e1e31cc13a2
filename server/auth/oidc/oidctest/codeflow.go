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
	authRequest := r.URL.Query()
	i.codes.Store(code, authRequest)
	http.Redirect(w, r, authRequest.Get("redirect_uri")+"?"+url.Values{"code": {code}, "state": authRequest["state"]}.Encode(), http.StatusFound)
}

func (i *Issuer) exchange(w http.ResponseWriter, r *http.Request) {
	stored, _ := i.codes.LoadAndDelete(r.PostFormValue("code"))
	authRequest, _ := stored.(url.Values)
	client, secret, _ := r.BasicAuth()
	client = cmp.Or(client, r.PostFormValue("client_id"))
	validVerifier := authRequest.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier"))
	sameRequest := authRequest.Get("redirect_uri") == r.PostFormValue("redirect_uri") && authRequest.Get("client_id") == client
	validSecret := client == "holt" || secret == Secret
	if !validVerifier || !sameRequest || !validSecret {
		http.Error(w, "error=invalid_grant", http.StatusBadRequest)
		return
	}
	claims := map[string]any{"nonce": authRequest.Get("nonce"), "aud": client}
	if more := i.Claims.Load(); more != nil {
		maps.Copy(claims, *more)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"access_token": "unused", "token_type": "Bearer", "id_token": i.Token(i.t, claims)})
}
