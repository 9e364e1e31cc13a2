package tokens

import (
	"encoding/json"
	"net/http"

	"github.com/holt-project/holt/fsm"
)

// The paths of OpenID Connect Discovery, which lets other systems verify tokens without calling the API for each one.
const (
	PathConfiguration = "/.well-known/openid-configuration"
	PathKeys          = "/openid/v1/jwks"
)

// keysType is the media type of a set of keys.
const keysType = "application/jwk-set+json"

// cacheControl lets clients cache the documents for as long as Kubernetes does.
const cacheControl = "public, max-age=3600"

// configuration is the issuer's discovery document.
type configuration struct {
	Issuer        string   `json:"issuer"`
	Keys          string   `json:"jwks_uri"`
	ResponseTypes []string `json:"response_types_supported"`
	SubjectTypes  []string `json:"subject_types_supported"`
	Algorithms    []string `json:"id_token_signing_alg_values_supported"`
}

// Documents returns the handlers of the discovery documents, by path. view returns the current state.
func (a *Authority) Documents(view func() fsm.View) map[string]http.Handler {
	return map[string]http.Handler{
		PathConfiguration: document(PathConfiguration, "application/json", func() (any, error) {
			return configuration{Issuer: a.issuer, Keys: a.issuer + PathKeys, ResponseTypes: []string{"id_token"},
				SubjectTypes: []string{"public"}, Algorithms: []string{string(algorithm)}}, nil
		}),
		PathKeys: document(PathKeys, keysType, func() (any, error) {
			keys, err := a.keys.of(view())
			if err != nil {
				return nil, err
			}
			return keys.ring.public(), nil
		}),
	}
}

// document returns a handler for GET and HEAD requests to exactly that path.
func document(path, contentType string, content func() (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != path:
			http.NotFound(w, r)
			return
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, http.StatusText(http.StatusMethodNotAllowed), http.StatusMethodNotAllowed)
			return
		}
		value, err := content()
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		data, err := json.Marshal(value)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Cache-Control", cacheControl)
		_, _ = w.Write(data) // fails only if the client has disconnected
	})
}
