package upgrades

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/admin"
	"github.com/holt-project/holt/server/consensus"
)

// keysTimeout bounds the wait for a live server, which hashes its binary before its first answer. The transport notices a dead
// server by itself. holt upgrade waits longer, so it gets the server's name.
const keysTimeout = 45 * time.Second

// requireKeys asks all servers for their keys if the request stages or runs a binary, and puts the keys into the request's
// header. It responds with an error if a server does not tell its keys, because that server may be the only one with keys.
func requireKeys(w http.ResponseWriter, r *http.Request, transport http.RoundTripper, servers []consensus.Member) (upgrade.Required, bool) {
	required := upgrade.Required{}
	if r.Method == http.MethodPut || r.Method == http.MethodPost {
		for _, s := range servers {
			keys, err := keysOf(r.Context(), transport, s.Address)
			if err != nil {
				admin.WriteStatus(w, http.StatusBadGateway, fmt.Sprintf("server %s must say which signature it requires: %v", s.Name, err))
				return nil, false
			}
			required.Add("server "+s.Name, keys)
		}
	}
	header, _ := json.Marshal(required) // it has only strings
	r.Header.Set(upgrade.RequiredHeader, string(header))
	return required, true
}

func keysOf(ctx context.Context, transport http.RoundTripper, address string) (upgrade.Keys, error) {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+upgrade.Path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%w: start it, or remove it with holt member remove", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound { // v0.1.0
		return nil, nil
	}
	var answer struct {
		upgrade.Status
		Message string `json:"message"`
	}
	if err = json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&answer); resp.StatusCode != http.StatusOK {
		err = errors.New(cmp.Or(answer.Message, resp.Status))
	}
	return answer.Keys, err
}
