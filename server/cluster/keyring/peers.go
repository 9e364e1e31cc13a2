package keyring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/consensus"
)

const (
	// peerTimeout bounds one request to another server.
	peerTimeout = 5 * time.Second
	// storesTimeout bounds a server's check of its backup stores.
	storesTimeout = 7 * time.Second
	// maxAnswer bounds another server's answer, in bytes.
	maxAnswer = 1 << 20
)

// peers asks other servers.
type peers struct{ client *http.Client }

// rings asks the other servers for the wanted keys, until it has all of them. allAnswered is false if it failed to get the
// keys of a server that it asked.
func (p peers) rings(ctx context.Context, others []consensus.Member, wanted []string) (found encryption.Ring, allAnswered bool) {
	allAnswered = true
	for _, m := range others {
		if len(found.Keys()) == len(wanted) {
			break
		}
		var theirs encryption.Ring
		if err := p.get(ctx, m, holtapi.PathKeyRing, peerTimeout, &theirs); err != nil {
			allAnswered = false
			continue
		}
		merged, err := found.With(theirs.Only(wanted...))
		if err != nil {
			allAnswered = false
			continue
		}
		found = merged
	}
	return found, allAnswered
}

// use asks a server which keys it uses.
func (p peers) use(ctx context.Context, m consensus.Member) (holtapi.KeyUse, error) {
	var answer struct {
		Keys *holtapi.KeyUse `json:"keys"`
	}
	if err := p.get(ctx, m, join.PathStatus, peerTimeout, &answer); err != nil {
		return holtapi.KeyUse{}, err
	}
	if answer.Keys == nil {
		return holtapi.KeyUse{}, errors.New("it does not report which keys it uses")
	}
	return *answer.Keys, nil
}

// backups asks a server where it retains backups. If that fails, it returns one store with the reason.
func (p peers) backups(ctx context.Context, m consensus.Member) []holtapi.BackupStore {
	var stores []holtapi.BackupStore
	err := p.get(ctx, m, holtapi.PathKeyBackups, storesTimeout+peerTimeout, &stores)
	if err != nil {
		return []holtapi.BackupStore{{Location: m.Name, Error: err.Error()}}
	}
	return stores
}

func (p peers) get(ctx context.Context, m consensus.Member, path string, timeout time.Duration, into any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+m.Address+path, nil)
	if err != nil {
		return err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, resp.Status)
	}
	return json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(into)
}
