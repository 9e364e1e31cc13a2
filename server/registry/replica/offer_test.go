package replica_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

// slowNetwork delivers each request to the server that its host names, after a second.
type slowNetwork map[string]*replica.Replica

func (n slowNetwork) RoundTrip(request *http.Request) (*http.Response, error) {
	time.Sleep(time.Second)
	if err := request.Context().Err(); err != nil {
		return nil, err
	}
	response := httptest.NewRecorder()
	n[request.URL.Host].ServePeer(response, request, auth.User{})
	return response.Result(), nil
}

func TestAPushSpreadsBeforeGossipKnowsTheServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := slowNetwork{}
		servers := func() []replica.Server {
			return []replica.Server{{Name: "a", URL: "https://a", Voter: true}, {Name: "b", URL: "https://b", Voter: true}}
		}
		for _, s := range servers() {
			files, err := blobs.Open(blobs.Config{Dir: t.TempDir(), Quota: 3 * blobSize,
				Space: func(string) (uint64, uint64, error) { return 1 << 40, 0, nil }})
			testkit.Must(t, err)
			network[s.Name] = replica.New(replica.Config{Name: s.Name, Blobs: files, Servers: servers, Transport: network,
				Log: slog.New(slog.DiscardHandler)})
		}
		w, err := network["a"].Create(blobs.Owner{Space: "uid"})
		testkit.Must(t, err)
		defer w.Close()
		testkit.Must(t, w.Append(strings.NewReader(strings.Repeat("x", blobSize)), -1))
		testkit.Must(t, w.Commit(key("x")))

		testkit.Must(t, network["a"].Spread(t.Context(), "uid", manifest("x").Spec.Blobs...))
	})
}
