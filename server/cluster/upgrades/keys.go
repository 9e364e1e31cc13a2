package upgrades

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

// keysTimeout bounds the wait for a live server, which hashes its binary before its first answer. The transport notices a dead
// server by itself. holt upgrade waits longer, so it can report which server timed out.
const keysTimeout = 45 * time.Second

// requireKeys asks all servers for their keys if the request stages or runs a binary, and puts the keys into the request's
// header. It responds with an error if a server does not report its keys, because that server may be the only one with keys.
func requireKeys(w http.ResponseWriter, r *http.Request, transport http.RoundTripper, servers []consensus.Member) bool {
	required := upgrade.Required{}
	if r.Method == http.MethodPut || r.Method == http.MethodPost {
		answers := askForKeys(r.Context(), transport, servers)
		for i, s := range servers {
			if err := answers[i].err; err != nil {
				admin.WriteStatus(w, http.StatusBadGateway, fmt.Sprintf("cannot find out which signature is required by server %s: %v", s.Name, err))
				return false
			}
			required.Add("server "+s.Name, answers[i].keys)
		}
	}
	header, _ := json.Marshal(required) // it has only strings
	r.Header.Set(upgrade.RequiredHeader, string(header))
	return true
}

type keysAnswer struct {
	keys upgrade.Keys
	err  error
}

// askForKeys asks all servers at once, so that the waits for slow servers do not add up. The answers are in the servers'
// order. If a request fails, its answer holds the error.
func askForKeys(ctx context.Context, transport http.RoundTripper, servers []consensus.Member) []keysAnswer {
	answers := make([]keysAnswer, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() { answers[i].keys, answers[i].err = keysOf(ctx, transport, s.Address) })
	}
	wg.Wait()
	return answers
}

// withAdvice adds the next step to the error of a request that got no answer. Silence does not prove that a server is down,
// so only a refused connection or an unreachable host leads to advice about removal.
func withAdvice(err error) error {
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) {
		return fmt.Errorf("%w: start it or, if its machine is gone for good, remove it with holt member remove NAME", err)
	}
	return fmt.Errorf("%w: it may only be slow, so check `holt status`, and run the upgrade again once the server answers", err)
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
		return nil, withAdvice(err)
	}
	defer resp.Body.Close()
	var answer struct {
		upgrade.Status
		Message string `json:"message"`
	}
	// The body is decoded first, because an error response has its message there.
	decodeErr := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&answer)
	if resp.StatusCode != http.StatusOK {
		// An error response need not be JSON. Without a message, its status says more than decodeErr.
		return nil, errors.New(cmp.Or(answer.Message, resp.Status))
	}
	if decodeErr != nil {
		return nil, fmt.Errorf("decode the response: %w", decodeErr)
	}
	return answer.Keys, nil
}
