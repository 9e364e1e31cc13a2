package membership

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/server/consensus"
)

// onlyVoter is the Changer of a cluster with one server.
type onlyVoter struct{ Changer }

func (onlyVoter) Removable(_ context.Context, name string) error {
	return fmt.Errorf("%w: %s", consensus.ErrLastVoter, name)
}

func TestRemovingTheLastVoterIsExplained(t *testing.T) {
	group := Group{change: onlyVoter{}}
	w := httptest.NewRecorder()
	groupErrors.Write(w, group.remove(t.Context(), "server-1", true))
	const want = "cannot remove server-1 because it is the last voter: let another server join first"
	if w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), want) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
