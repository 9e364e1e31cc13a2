package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/registry/blobs"
)

// Spread returns once a majority of the voters holds the blobs. The other servers go on fetching.
// The error wraps blobs.ErrNoRoom if one of the servers lacks room. It fails as soon as a majority is out of reach, and
// the copies made so far stay.
func (r *Replica) Spread(ctx context.Context, space string, list ...images.Blob) error {
	voters := slices.DeleteFunc(r.Servers(), func(s Server) bool { return !s.Voter })
	results := make(chan error, len(voters))
	for _, s := range voters {
		go func() {
			err := r.holdOn(ctx, s, space, list)
			if err != nil {
				err = fmt.Errorf("server %s: %w", s.Name, err)
			}
			results <- err
		}()
	}
	majority := len(voters)/2 + 1
	failure := fmt.Errorf("the image must be stored on at least %d of the %d servers", majority, len(voters))
	held := 0
	possible := len(voters) // the servers that have not failed
	for possible >= majority {
		if err := <-results; err != nil {
			possible--
			failure = fmt.Errorf("%w; %w", failure, err)
			continue
		}
		held++
		if held == majority {
			return nil
		}
	}
	return failure
}

func (r *Replica) holdOn(ctx context.Context, s Server, space string, list []images.Blob) error {
	if s.Name == r.Name {
		return r.obtain(ctx, space, list, r.Blobs.Hold)
	}
	body, _ := json.Marshal(list) // strings and numbers cannot fail
	resp, err := r.request(ctx, http.MethodPost, s, blobs.Key{Space: space}, http.Header{headerSender: {r.Name}}, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // the status decides
	reason := strings.TrimSpace(string(text))
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusInsufficientStorage:
		// The peer's text already begins with that of ErrNoRoom, so do not repeat it.
		return fmt.Errorf("%w%s", blobs.ErrNoRoom, strings.TrimPrefix(reason, blobs.ErrNoRoom.Error()))
	default:
		return errors.New(resp.Status + ": " + reason)
	}
}

// CheckRemoval fails if only the named server has a blob of some image. A server that gossip considers dead may
// always be removed.
func (r *Replica) CheckRemoval(ctx context.Context, name string) error {
	servers := r.Servers()
	i := slices.IndexFunc(servers, func(s Server) bool { return s.Name == name && s.Alive })
	for k := range Needed(r.Store.View()) {
		// A file that cannot be examined counts as missing, so the other servers are asked.
		_, here := r.Blobs.Stat(k)
		copyStaysHere := here && name != r.Name
		if i < 0 || copyStaysHere {
			continue
		}
		if _, err := r.locate(ctx, k, name); err == nil {
			continue
		}
		// No other server is known to have the blob, so the removal is safe only if the named server lacks it too.
		// If that server does not answer, assume that it has the blob.
		if r.ask(ctx, servers[i], k).err != ErrUnknown {
			return fmt.Errorf("some pushed images are stored only on %s", name)
		}
	}
	return ctx.Err()
}
